"""Shared files: through fsspec, and through two mounts with the programs that save models."""

import errno
import io
import os
import pickle
import signal
import struct
import subprocess
import sys

import fsspec
import numpy
import pytest
import safetensors.torch
import torch
import torch.distributed.checkpoint as dcp
from fsspec.tests import abstract

import strake
from conftest import DATA, in_child, mounted
from local_cell import command, wait_until
from strake.strakefs import SharedFileSystem


@pytest.fixture(scope="module")
def runs(cell):
    command("fs", "create", "runs", "--size", "1GiB")
    return "runs"


@pytest.fixture(scope="module")
def mounts(runs):
    with mounted(runs) as a, mounted(runs) as b:
        yield a, b


@pytest.fixture
def fs():
    return SharedFileSystem(skip_instance_cache=True)


@pytest.fixture
def here(fs, runs, name):
    fs.mkdir(f"{runs}/{name}")
    return f"{runs}/{name}"


class TestFsspecsOwnSuite(
    abstract.AbstractCopyTests, abstract.AbstractGetTests, abstract.AbstractPutTests, abstract.AbstractOpenTests,
    abstract.AbstractPipeTests, abstract.AbstractFixtures,
):
    @pytest.fixture
    def fs(self):
        return SharedFileSystem(skip_instance_cache=True)

    @pytest.fixture
    def fs_path(self, here):
        return here


def state(seed=0):
    generator = torch.Generator().manual_seed(seed)
    return {f"layer{i}": torch.rand(300, 1000, generator=generator) for i in range(8)}


def assert_state(got, seed=0):
    torch.testing.assert_close(got, state(seed), rtol=0, atol=0)


def test_torch_saves_to_a_file_that_is_never_closed(here, mounts):
    torch.save(state(), fsspec.open(f"strakefs://{here}/new/a.pt", "wb").open())
    assert_state(torch.load(f"{mounts[0]}/{here.partition('/')[2]}/new/a.pt", mmap=True))
    with fsspec.open(f"strakefs://{here}/new/a.pt") as f:
        assert_state(torch.load(f))


def test_savers_write_on_one_node_and_load_on_another(mounts, name):
    a, b = (f"{mount}/{name}" for mount in mounts)
    os.mkdir(a)
    for seed in 0, 1:  # the second time replaces what the reader has cached
        torch.save(state(seed), f"{a}/m.pt")
        assert_state(torch.load(f"{b}/m.pt", mmap=True), seed)
        safetensors.torch.save_file(state(seed), f"{a}/m.safetensors")
        assert_state(safetensors.torch.load_file(f"{b}/m.safetensors"), seed)
        numpy.savez(f"{a}/m.npz", **{key: value.numpy() for key, value in state(seed).items()})
        with numpy.load(f"{b}/m.npz") as arrays:
            assert_state({key: torch.from_numpy(arrays[key]) for key in arrays}, seed)


def save_as_rank(rank, rendezvous, targets):
    torch.distributed.init_process_group("gloo", init_method=f"file://{rendezvous}", rank=rank, world_size=4)
    own = {key: value for i, (key, value) in enumerate(state().items()) if i % 4 == rank}
    for by_node in targets:
        dcp.save(own, checkpoint_id=by_node[rank % 2])
    # Not destroy_process_group: it can deadlock with a Gloo thread that waits for the GIL.
    torch.distributed.barrier()


def test_four_ranks_save_with_dcps_own_writers(mounts, here, name, tmp_path):
    targets = [[f"{mount}/{name}/files" for mount in mounts], [f"strakefs://{here}/url"] * 2]
    torch.multiprocessing.start_processes(save_as_rank, (tmp_path / "rendezvous", targets), 4, start_method="fork")
    for source in f"{mounts[1]}/{name}/files", f"{mounts[0]}/{name}/url", f"strakefs://{here}/files":
        loaded = state(1)
        dcp.load(loaded, checkpoint_id=source)
        assert_state(loaded)
    assert len(os.listdir(f"{mounts[0]}/{name}/files")) == 5


def test_modes_seeking_and_text(fs, here):
    path = f"{here}/f"
    with fs.open(path, "w+b") as f:
        f.write(DATA)
        f.seek(5)
        f.write(b"new")
        f.seek(0)
        assert f.read(9) == DATA[:5] + b"new" + DATA[8:9]
        assert f.truncate(7) == 7 and f.seek(0, os.SEEK_END) == 7
    with fs.open(path, "ab") as f:
        f.write(b"end")
        assert f.tell() == 10
    with fs.open(path, "r+b") as f:
        assert f.read() == DATA[:5] + b"neend"
    with fs.open(f"{here}/log", "a", encoding="utf-8") as f:
        print("größe", file=f, flush=True)
        assert fs.read_text(f"{here}/log", encoding="utf-8") == "größe\n"
    with fs.open(f"{here}/a.npz", "wb") as f:
        numpy.savez(f, a=numpy.arange(5))
    assert list(numpy.load(fs.open(f"{here}/a.npz"))["a"]) == [0, 1, 2, 3, 4]
    odd = f"{here}/epoch=1[best] \udcff\n#?.ckpt"
    fs.touch(odd)
    assert odd in fs.ls(here, detail=False)
    fs.rm(odd)
    assert not fs.exists(odd)


def test_a_transaction_replaces_a_file_or_leaves_it(fs, here):
    fs.pipe(f"{here}/f", b"old")
    with pytest.raises(KeyError), fs.transaction, fs.open(f"{here}/f", "wb") as f:
        f.write(b"half")
        raise KeyError
    assert fs.cat(f"{here}/*") == {f"{here}/f": b"old"}
    with fs.transaction, fs.open(f"{here}/f", "wb") as f:
        f.write(b"new")
    assert fs.cat(f"{here}/*") == {f"{here}/f": b"new"}


def test_a_directory_is_renamed_and_removed_without_following_links(fs, here, mounts, name):
    fs.pipe({f"{here}/tmp/f": b"1", f"{here}/kept/g": b"2"})
    os.symlink("../../kept", f"{mounts[0]}/{name}/tmp/link")
    os.symlink("f", f"{mounts[0]}/{name}/tmp/last")
    inode = fs.info(f"{here}/tmp/f")["ino"]
    fs.mv(f"{here}/tmp", f"{here}/step/1", recursive=True)
    assert fs.info(f"{here}/step/1/last")["ino"] == inode and fs.cat(f"{here}/step/1/link/g") == b"2"
    fs.rm(f"{here}/step", recursive=True)
    assert fs.find(here) == [f"{here}/kept/g"]


def test_links_that_lead_to_no_file_stop_no_copy_and_are_named(fs, here, mounts, name, tmp_path):
    fs.pipe(f"{here}/run/step1/weights", b"w")
    run = f"{mounts[0]}/{name}/run"
    links = {"absolute": f"{run}/step1", "circle": "circle", "dangling": "nothing", "directory": "step1"}
    for link, target in {**links, "file": "step1/weights"}.items():
        os.symlink(target, f"{run}/{link}")
    assert [link for link in links if fs.exists(f"{here}/run/{link}")] == ["directory"]

    for copy, target, local in [
        (fs.get, str(tmp_path / "got"), tmp_path / "got"),
        (fs.copy, f"{here}/copied", f"{mounts[1]}/{name}/copied"),
    ]:
        with pytest.warns(UserWarning) as warned:
            copy(f"{here}/run", target, recursive=True)
        assert [str(w.message).split(":")[0] for w in warned] == [f"leaving out {here}/run/{link}" for link in links]
        assert sorted(os.listdir(local)) == ["file", "step1"] and os.listdir(f"{local}/step1") == ["weights"]

    os.mkdir(f"{run}/../best")
    os.symlink("../run/step1", f"{run}/../best/model")
    with pytest.raises(strake.InvalidArgumentError, match="files would be left out"):
        fs.get(f"{here}/best", str(tmp_path / "best"), recursive=True)

    with pytest.raises(strake.InvalidArgumentError, match="link that would be lost"):
        fs.mv(f"{here}/run", "another/run", recursive=True)
    assert len(os.listdir(run)) == len(links) + 2


def test_a_file_that_is_only_written_is_not_taken_for_one_with_a_descriptor(fs, here):
    with fs.open(f"{here}/array.npy", "wb") as file:
        assert not isinstance(file, (io.FileIO, io.BufferedReader, io.BufferedWriter))  # the check of numpy 1.24
        assert not file.readable()
        with pytest.raises(io.UnsupportedOperation):
            file.read()
        numpy.save(file, numpy.arange(3))
    with fs.open(f"{here}/array.npy") as file:
        assert numpy.load(file).tolist() == [0, 1, 2]


@pytest.mark.parametrize("ending", ["file.close()", "pass"])
def test_a_file_object_that_is_alive_at_exit_is_complete_and_prints_nothing(fs, here, ending):
    program = f"""
import sys, fsspec, strake.strakefs
file = sys.kept = fsspec.filesystem("strakefs").open("{here}/f", "wb")
file.write(b"data")
{ending}"""
    ended = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True)
    assert (ended.returncode, ended.stderr, fs.cat(f"{here}/f")) == (0, "", b"data")


def test_mistakes_have_their_errno(fs, here, mounts, name):
    fs.pipe(f"{here}/d/f", b"data")
    command("snapshot", "create", f"runs@{name}")
    for number, kind, call in [
        (errno.ENOENT, FileNotFoundError, lambda: fs.cat_file(f"{here}/none")),
        (errno.ENOENT, FileNotFoundError, lambda: fs.open("nofs/f", "wb")),
        (errno.EEXIST, FileExistsError, lambda: fs.open(f"{here}/d/f", "xb")),
        (errno.EISDIR, IsADirectoryError, lambda: fs.open(f"{here}/d", "wb")),
        (errno.EISDIR, IsADirectoryError, lambda: fs.rm(f"{here}/d")),
        (errno.ENOTDIR, NotADirectoryError, lambda: fs.open(f"{here}/d/f/g", "wb")),
        (errno.ENOTEMPTY, OSError, lambda: fs.rmdir(f"{here}/d")),
        (errno.EINVAL, ValueError, lambda: fs.rm("runs", recursive=True)),
        (errno.EROFS, OSError, lambda: fs.open(f"runs@{name}/{name}/d/f", "wb")),
    ]:
        with pytest.raises(kind) as raised:
            call()
        assert raised.value.errno == number and isinstance(raised.value, strake.Error)
    with open(f"{mounts[0]}/{name}/d/f", "ab"):  # An open file keeps no other node out.
        with fs.open(f"{here}/d/f", "wb") as f:
            f.write(b"data")
    assert fs.cat(f"runs@{name}/{name}/d/f") == fs.cat(f"{here}/d/f") == b"data"
    assert "runs" in fs.ls("", detail=False)


def test_a_full_file_system_fails_the_save_and_a_new_one_takes_its_name(fs, name):
    command("fs", "create", name, "--size", "1MiB")
    with pytest.raises(strake.NoSpaceError), fs.open(f"{name}/f", "wb") as f:
        f.write(DATA)
    command("fs", "rm", name, "--force", "--now", "--yes")
    command("fs", "create", name, "--size", "8MiB")
    fs.pipe(f"{name}/g", DATA)
    assert fs.ls(name, detail=False) == [f"{name}/g"]


def test_written_files_share_a_few_connections(fs, here, monkeypatch):
    dials, dial = [], strake._agent.dial
    monkeypatch.setattr(strake._agent, "dial", lambda *args: dials.append(1) or dial(*args))
    fs.pipe({f"{here}/{i}/f": b"data" for i in range(10)})
    assert len(dials) <= 1


def check_read(file):
    assert file.read() == DATA


def test_a_reader_survives_forks_and_restarts_and_a_writer_reports_them(agent, here):
    fs = SharedFileSystem(cell=agent.cell, skip_instance_cache=True)
    fs.pipe(f"{here}/f", DATA)
    reader, replaced, writer = fs.open(f"{here}/f"), fs.open(f"{here}/f"), fs.open(f"{here}/w", "wb")
    in_child(check_read, reader)
    check_read(pickle.loads(pickle.dumps(reader)))
    writer.write(b"lost")
    agent.restart(signal.SIGKILL)
    check_read(reader)
    with pytest.raises(strake.LeaseLostError):
        writer.close()
    fs.pipe(f"{here}/new", DATA[::-1])
    fs.mv(f"{here}/new", f"{here}/f")
    with pytest.raises(strake.ConflictError):
        replaced.read()


@pytest.mark.parametrize("opener", ["open(sys.argv[1] + '/half', 'wb')", "fs.open(sys.argv[2] + '/half', 'wb')"])
def test_a_cache_drops_the_file_of_a_killed_process(fs, name, opener):
    command("fs", "create", name, "--size", "64MiB", "--cache")
    script = (
        "import os, sys, strake.strakefs; fs = strake.strakefs.SharedFileSystem(); "
        f"f = {opener}; f.write(bytes(2 << 20)); f.flush(); os.kill(os.getpid(), 9)"
    )
    with mounted(name) as directory:
        assert subprocess.run([sys.executable, "-c", script, directory, name]).returncode == -9
        wait_until(lambda: not fs.ls(name) and not os.listdir(directory), "the file is gone")
        fs.pipe(f"{name}/half", b"whole")
        assert fs.cat(f"{name}/half") == b"whole"


OWNER, GROUP, NAMED_GROUP, MASK, OTHERS = 0x01, 0x04, 0x08, 0x10, 0x20


def encode_acl(*entries):
    """Encode entries of a tag, rights and an ID as Linux does."""
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)


def test_a_default_acl_takes_the_place_of_the_umask(fs, here, mounts, name):
    directory = f"{mounts[0]}/{name}"
    former = os.umask(0o077)
    try:
        fs.pipe(f"{here}/private", b"")
        os.setxattr(directory, "system.posix_acl_default", encode_acl(
            (OWNER, 7, -1), (GROUP, 0, -1), (NAMED_GROUP, 7, 0), (MASK, 7, -1), (OTHERS, 0, -1)))
        fs.pipe(f"{here}/sub/shared", b"")
    finally:
        os.umask(former)
    modes = {path: os.stat(f"{directory}/{path}").st_mode & 0o777 for path in ("private", "sub", "sub/shared")}
    assert modes == {"private": 0o600, "sub": 0o770, "sub/shared": 0o660}
    assert os.listxattr(f"{directory}/sub/shared") == ["system.posix_acl_access"]


def test_mv_copies_across_the_border_of_a_quota(fs, runs, here, name):
    fs.pipe({f"{here}/tree/sub/file": b"data", f"{here}/single": b"one"})
    fs.mkdir(f"{here}/team")
    command("fs", "quota", "set", runs, "--dir", f"{name}/team", "--names", "4")
    fs.mv(f"{here}/tree", f"{here}/team")
    fs.mv(f"{here}/single", f"{here}/team/renamed")
    assert fs.cat(fs.find(here)) == {f"{here}/team/tree/sub/file": b"data", f"{here}/team/renamed": b"one"}
    fs.pipe(f"{here}/excess", b"kept")
    with pytest.raises(OSError) as refusal:
        fs.mv(f"{here}/excess", f"{here}/team")
    assert refusal.value.errno == errno.EDQUOT and fs.cat(f"{here}/excess") == b"kept"


@pytest.mark.parametrize("way", ["across a quota", "by a pattern"])
def test_a_move_that_copies_opens_no_file_to_others(fs, runs, here, mounts, name, way):
    directory = f"{mounts[0]}/{name}"
    modes = {"sub": 0o700, "sub/private": 0o600, "program": 0o755, "with-acl": 0o640}
    fs.pipe({f"{here}/from/tree/{path}": b"data" for path in list(modes)[1:]} | {f"{here}/to/tree/program": b"old"})
    os.setxattr(f"{directory}/from/tree/with-acl", "system.posix_acl_access", encode_acl(
        (OWNER, 6, -1), (GROUP, 0, -1), (NAMED_GROUP, 4, 0), (MASK, 4, -1), (OTHERS, 0, -1)))
    for path, mode in modes.items():
        os.chmod(f"{directory}/from/tree/{path}", mode)
    if way == "across a quota":
        command("fs", "quota", "set", runs, "--dir", f"{name}/to", "--names", "9")
        fs.mv(f"{here}/from/tree", f"{here}/to")
    else:
        fs.mv(f"{here}/from/tree/*", f"{here}/to/tree/", recursive=True)
    moved = {path: os.stat(f"{directory}/to/tree/{path}").st_mode & 0o777 for path in modes}
    assert moved == modes | {"with-acl": 0o600}
