import os
import subprocess
import sys
import unittest.mock
from pathlib import Path

import fsspec
import numpy
import pytest

import strake.fsspec
from conftest import DATA, FILES

CONTENTS = list(FILES.values())


def test_a_dataset_is_a_sequence_of_its_files(pets):
    with strake.Dataset(pets) as ds:
        assert len(ds) == len(FILES)
        assert list(ds) == [ds[i] for i in range(len(ds))] == [ds.read(path) for path in FILES] == CONTENTS
        assert list(ds.names()) == [ds.name(i) for i in range(len(ds))] == list(FILES)
        assert (ds[-1], ds[numpy.int64(1)], ds[2:9:3]) == (CONTENTS[-1], b"", CONTENTS[2:9:3])
        assert ds.read("link") == FILES["README"]
        assert ds.stat("link", follow_symlinks=False).target == "README"
        assert {entry.path for entry in ds.scandir()} == {"README", "empty", "link", "shards", "train"}
    with pytest.raises(strake.ClosedError):
        ds[0]


@pytest.mark.parametrize("make", [lambda n: None, bytearray, strake.Buffer])
def test_batches_of_any_size(pets, make):
    indices = [9, 1, 9, 0, 8] + [2] * 17_000
    want = [CONTENTS[i] for i in indices]
    assert [bytes(s) for s in strake.Dataset(pets).read_batch(indices, make(sum(map(len, want))))] == want


def test_samples_larger_than_the_scratch_buffer(pets, monkeypatch):
    monkeypatch.setattr("strake._dataset.SCRATCH_BYTES", 80_000)
    assert strake.Dataset(pets)[:] == strake.Dataset(pets).read_views(range(len(FILES))) == CONTENTS


@pytest.mark.parametrize("room", [64 << 20, 200_000])  # with less, some pieces do not fit
def test_a_large_batch_is_read_in_pieces(pets, monkeypatch, room):
    monkeypatch.setattr("strake._dataset._PIECE_BYTES", 100_000)
    monkeypatch.setattr("strake._dataset.SCRATCH_BYTES", room)
    pipeline, calls = strake._connection.Connection.pipeline, []
    monkeypatch.setattr("strake._connection.Connection.pipeline", lambda *args: calls.append(pipeline(*args)))
    ds, indices = strake.Dataset(pets), [*range(len(FILES)), 8, 8, 10] * 9
    for stall in False, True:
        assert ds.read_batch(indices, stall=stall) == [CONTENTS[i] for i in indices]
    assert len(calls) == (2 if room > 200_000 else 0)


@pytest.mark.parametrize("error", [KeyboardInterrupt(), strake.Error("failed")])
def test_an_interrupted_batch_leaves_no_reply_for_the_next(pets, monkeypatch, error):
    monkeypatch.setattr("strake._dataset._PIECE_BYTES", 250_000)
    ds = strake.Dataset(pets)
    assert ds[8] == CONTENTS[8]
    with monkeypatch.context() as patch, pytest.raises(type(error)):
        patch.setattr("strake._dataset._lengths", unittest.mock.Mock(side_effect=error))
        ds.read_batch([8] * 10)
    assert ds[:] == CONTENTS
    assert not ds._handle._open[0]._replies


def address(view):
    return numpy.frombuffer(view, "uint8").ctypes.data


def test_the_memory_of_views_is_reused_only_after_the_last_of_them(pets):
    ds = strake.Dataset(pets)
    first = ds.read_views([8, 1, 9])
    assert first == [CONTENTS[8], b"", CONTENTS[9]]
    at, kept = address(first[0]), numpy.frombuffer(first[2], "uint8")[10:]
    del first
    assert ds.read_batch([10, 10]) == ds.read_views([10, 10]) == [CONTENTS[10]] * 2
    assert kept.tobytes() == CONTENTS[9][10:]
    del kept
    assert address(ds.read_views([0])[0]) == at


def test_keeping_a_view_of_every_batch_takes_few_descriptors(pets):
    ds = strake.Dataset(pets)
    before = len(os.listdir("/proc/self/fd"))
    kept = [ds.read_views([i % len(ds)])[0] for i in range(200)]
    assert len(os.listdir("/proc/self/fd")) - before <= 2 * strake._loans.MAX_LOANS
    ds.close()
    assert kept == [CONTENTS[i % len(FILES)] for i in range(200)]


def test_a_forked_child_keeps_the_views_that_its_parent_drops(pets):
    ds = strake.Dataset(pets)
    views, (wait, go) = ds.read_views([9]), os.pipe()
    if (child := os.fork()) == 0:
        os.read(wait, 1)
        os._exit(views != [CONTENTS[9]])
    del views
    assert ds.read_views([10]) == [CONTENTS[10]]
    os.write(go, b".")
    assert os.waitpid(child, 0)[1] == 0


@pytest.mark.parametrize("error, request_", [
    (strake.NotFoundError, lambda ds: strake.Dataset("pets@unknown")),
    (strake.InvalidArgumentError, lambda ds: strake.Dataset("blob@v1")),
    (strake.InvalidArgumentError, lambda ds: strake.Dataset("pets")),
    (IndexError, lambda ds: ds[len(ds)]),
    (IndexError, lambda ds: ds.name(-len(ds) - 1)),
    (IndexError, lambda ds: ds.read_views([0, len(ds)])),
    (TypeError, lambda ds: ds[1.0]),
    (FileNotFoundError, lambda ds: ds.read("train/missing")),
    (strake.InvalidArgumentError, lambda ds: ds.read("train")),
    (strake.Error, lambda ds: ds.read("../../etc/hosts")),
    (strake.Error, lambda ds: ds.read("x" * 100_000)),
    (strake.TooLargeError, lambda ds: ds.read("x" * (2 << 20))),
    (strake.InvalidArgumentError, lambda ds: ds.read("not utf-8 \udcff")),
    (strake.InvalidArgumentError, lambda ds: ds.read_batch([0], strake.Buffer(5))),
    (strake.InvalidArgumentError, lambda ds: ds.read_batch([0], bytearray(5))),
    (strake.InvalidArgumentError, lambda ds: ds.read_batch([0], bytes(500))),
])
def test_bad_input_raises_and_harms_nothing(pets, blob, error, request_):
    ds = strake.Dataset(pets)
    with pytest.raises(error):
        request_(ds)
    assert ds[0] == CONTENTS[0]


def test_fsspec_shows_a_tree(pets, blob):
    fs = fsspec.filesystem("strake")
    with fsspec.open(f"strake://{pets}/README", "rt") as f:
        assert f.readlines() == ["first line\n", "second line\n"]
    assert fs.find(pets) == sorted(f"{pets}/{path}" for path in [*FILES, "link"])
    assert fs.glob(f"strake://{pets}/train/*/*.jpg") == [f"{pets}/train/cat/0.jpg", f"{pets}/train/cat/1.jpg"]
    assert fs.isdir(f"{pets}/train/") and not fs.exists(f"{pets}/missing") and not fs.exists("missing@v1")
    assert fs.cat(f"{pets}/empty") == b"" and fs.cat_file(f"{pets}/README", -5) == b"line\n"
    assert fs.ls(blob) == [{"name": blob, "type": "file", "size": len(DATA)}] and "blob" in fs.ls("", detail=False)
    with pytest.raises(strake.ReadOnlyError):
        fs.pipe_file(f"{pets}/README", b"changed")


def test_fsspec_copies_out_and_writes_volumes(pets, name, tmp_path):
    fs = fsspec.filesystem("strake")
    fs.get(f"{pets}/shards", str(tmp_path / "out"), recursive=True)
    assert (tmp_path / "out/a.jpg").read_bytes() == FILES["shards/a.jpg"]
    with fs.open(name, "wb", size="1MiB") as f:
        f.write(b"written")
    assert fs.cat_file(name, 0, 7) == b"written"


def test_cat_ranges_is_one_read_for_each_dataset(pets, blob, data_requests):
    fs = strake.fsspec.StrakeFileSystem()
    paths = [f"{pets}/README", blob, f"{pets}/missing", f"strake://{pets}/train/cat/1.jpg", blob, f"{pets}/README"]
    got = fs.cat_ranges(paths, [6, 10, 0, -10, 5, None], [10, 20, 1, None, 2, 10_000])
    assert isinstance(got.pop(2), FileNotFoundError)
    assert got == [b"line", DATA[10:20], FILES["train/cat/1.jpg"][-10:], b"", FILES["README"]]
    assert len(data_requests) == 2
    assert fs.cat_ranges([blob, blob], 1, 3) == [DATA[1:3]] * 2
    with pytest.raises(FileNotFoundError):
        fs.cat_ranges(paths, 0, 1, on_error="raise")


def test_paths_may_be_objects_and_the_cell_an_address(cell, pets):
    ds = strake.Dataset(Path(pets), cell=cell.address)
    assert ds.read(Path("README")) == strake.open(Path(f"strake://{pets}/README"), cell=cell.address).read()
    assert ds.stat(Path("train")).type == "directory" and list(ds.scandir(Path())) == list(ds.scandir())
    assert strake.fsspec.StrakeFileSystem(cell).cat(f"{pets}/README") == FILES["README"]
    assert strake.Cell(agent=Path("sock")).agent == "sock"


def test_in_looks_up_a_path(pets):
    ds = strake.Dataset(pets)
    assert all(path in ds for path in ("README", "link", Path("train/cat/0.jpg")))
    assert not any(path in ds for path in ("missing", "train", "README/x", "../x"))
    with pytest.raises(TypeError):
        b"1" in ds


@pytest.mark.parametrize("typed", ["pets:v1", "pets:1", "team/pets:v1", "pets:v1/train"])
def test_a_colon_before_the_tag_gets_a_hint(typed):
    with pytest.raises(strake.InvalidArgumentError, match=f"NAME@TAG, as in {typed.replace(':', '@')}"):
        strake.Dataset(typed)


@pytest.mark.parametrize("typed", ["./model", "../model", "/data/model", "~/model"])
def test_a_local_path_is_not_taken_for_a_name(typed):
    with pytest.raises(strake.InvalidArgumentError, match="is a local path"):
        strake.Dataset(typed)


def test_fsspec_finds_a_package_that_is_not_installed():
    code = "import fsspec, strake; fsspec.filesystem('strake')"
    subprocess.run([sys.executable, "-c", code], check=True, cwd=os.path.dirname(strake.__path__[0]))


@pytest.mark.skipif(not os.path.exists("/sys/kernel/mm/transparent_hugepage"), reason="the kernel has no huge pages")
def test_the_objects_of_a_first_batch_may_get_huge_pages():
    program = """
import strake._heap
strake._heap.expect(200 * 100_000)
batch = [bytes(100_000) for _ in range(200)]
for line in open("/proc/self/smaps"):
    label, *values = line.split()
    if not label.endswith(":"):
        start, end = (int(address, 16) for address in label.split("-"))
    elif label == "VmFlags:" and "hg" in values:
        print(sum(start <= id(sample) < end for sample in batch))
"""
    counts = subprocess.check_output([sys.executable, "-c", program]).split()
    assert sum(map(int, counts)) > 150
