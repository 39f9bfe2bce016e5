"""The parts of fsspec's contract that concern writing, buffering, caching and links."""

import datetime
import io
import os
import pickle
import random

import fsspec
import pytest

import strake.fsspec
from conftest import DATA, FILES, import_files, write_files
from local_cell import command

LINES = b"".join(b"%d\n" % n for n in range(3000)) + b"x" * 5000


@pytest.fixture
def fs(cell):
    return fsspec.filesystem("strake", skip_instance_cache=True)


@pytest.fixture
def full(name):
    with strake.open(name, "r+b", size=8192) as f:
        f.pwrite(5000, b"old")
    return name


@pytest.fixture(scope="module")
def linked(cell):
    links = [("top/link", "../real"), ("loop/up", ".."), ("a/b", "../b"), ("b/a", "../a")]
    return import_files("linked@v1", {"real/lines": LINES, "real/data": DATA}, links)


def in_a_transaction(fs, path, mode):
    with fs.transaction, fs.open(path, mode) as f:
        f.write(b"new")


def through(url, mode):
    with fsspec.open(url, mode) as f:
        f.write(b"new" if "b" in mode else "new")


@pytest.mark.parametrize("write", [
    lambda fs, path: through(f"strake://{path}", "w"),
    lambda fs, path: through(f"strake://default/{path}", "wb"),
    lambda fs, path: through(f"simplecache::strake://{path}", "wb"),
    lambda fs, path: fs.open(path, "w+b", size=8192),
    lambda fs, path: fs.pipe_file(path, b"new"),
    lambda fs, path: fs.put_file(__file__, path),
    lambda fs, path: fs.touch(path),
    lambda fs, path: in_a_transaction(fs, path, "wb"),
    lambda fs, path: in_a_transaction(fs, path, "r+b"),
])
def test_a_write_that_would_leave_old_data_is_refused(fs, full, write):
    with pytest.raises(strake.ReadOnlyError, match='"r\\+b" writes in place|transaction'):
        write(fs, full)
    with fs.open(full, "r+b") as f:  # the lease is free again
        assert f.read() == bytes(5000) + b"old" + bytes(3189)


def test_a_clone_holds_data(fs, cell, blob, full):
    cell.clone_volume(blob, f"{full}-clone")
    with pytest.raises(strake.ReadOnlyError):
        fs.touch(f"{full}-clone")


def test_an_empty_volume_can_be_written(fs, name, tmp_path):
    fs.open(name, "xb", size=4096).close()
    with pytest.raises(FileExistsError):
        fs.open(name, "xb")
    write_files(tmp_path, {"large": DATA})
    with pytest.raises(strake.OutOfRangeError):
        fs.put_file(tmp_path / "large", name)
    with pytest.warns(UserWarning, match="4093 zeros follow"):
        through(f"strake://default/{name}", "wb")
    assert fs.cat_file(name) == b"new" + bytes(4093)
    fs.put_file(tmp_path / "large", f"{name}-2", size=len(DATA))
    assert fs.cat_file(f"{name}-2") == DATA


def test_nothing_reports_success_without_doing_the_work(fs, pets, tmp_path):
    (tmp_path / "folder").mkdir()
    for change in fs.mkdir, fs.makedirs, fs.touch, lambda path: fs.put(str(tmp_path), path, recursive=True):
        with pytest.raises(strake.ReadOnlyError):
            change(f"{pets}/new")
    with pytest.raises(strake.ReadOnlyError):
        fs.rmdir(f"{pets}/train")
    with pytest.raises(FileExistsError):
        fs.mkdir(f"{pets}/train")
    fs.makedirs(f"{pets}/train", exist_ok=True)


def test_an_outage_is_not_taken_for_a_missing_file(pets, tmp_path):
    fs = fsspec.filesystem("strake", cell=strake.Cell(agent=tmp_path / "no-agent"))
    for ask in fs.exists, fs.isdir, fs.isfile, fs.find, lambda path: fs.glob(f"{path}/*"):
        with pytest.raises(strake.UnavailableError):
            ask(pets)


def test_lines_are_buffered(fs, linked, data_requests):
    with fs.open(f"{linked}/real/lines") as f:
        assert list(f) == LINES.splitlines(keepends=True)
    assert len(data_requests) == 1


def test_small_random_reads_fetch_no_blocks(fs, blob, data_requests):
    with fs.open(blob) as f:
        for at in 2 << 20, 1 << 20, 5 << 19:
            f.seek(at)
            assert f.read(4096) == DATA[at:at + 4096]
        assert data_requests == [4096] * 3
        assert b"".join(f.read(4096) for _ in range(10)) == DATA[at + 4096:at + 11 * 4096]
    assert len(data_requests) == 4


@pytest.mark.parametrize("options", [{}, {"block_size": 100}, {"block_size": 0}, {"cache_type": "blockcache"}])
def test_a_buffered_file_reads_like_any_other(fs, linked, options):
    pick, want = random.Random(0), io.BytesIO(LINES)
    with fs.open(f"{linked}/real/lines", **options) as f:
        for _ in range(300):
            method = pick.choice(["seek", "read", "readline", "readinto"])
            n = pick.choice([0, 7, 150, pick.randrange(len(LINES) + 500)])
            arguments = [bytearray(n) if method == "readinto" else n for _ in range(2)]
            assert getattr(f, method)(arguments[0]) == getattr(want, method)(arguments[1])
            assert (f.tell(), arguments[0]) == (want.tell(), arguments[1])
        f.seek(5)
        assert isinstance(f, strake.File) and f.pread(0, 4) == LINES[:4] and f.info()["size"] == len(LINES)
        assert pickle.loads(pickle.dumps(f)).readlines() == LINES[5:].splitlines(keepends=True)
    with pytest.raises(ValueError):
        f.read(1)


@pytest.mark.parametrize("wrapper", ["blockcache", "filecache", "simplecache"])
def test_the_caching_wrappers_cache(linked, blob, tmp_path, data_requests, wrapper):
    for path in f"{linked}/real/data", blob:
        for _ in range(2):
            data_requests.clear()
            with fsspec.open(f"{wrapper}::strake://{path}", **{wrapper: {"cache_storage": str(tmp_path)}}) as f:
                assert f.read(10) + f.read() == DATA
        assert not data_requests


def test_a_replaced_tag_is_not_served_stale(fs, cell, name, tmp_path):
    cached = fsspec.filesystem("filecache", fs=fs, check_files=True)
    path, checksums = f"{name}@v1/file", set()
    for content in b"old", b"new":
        write_files(tmp_path, {"file": content})
        os.utime(tmp_path / "file", (1e9, 1e9))
        command("dataset", "import", f"{name}@v1", str(tmp_path))
        assert fs.cat_ranges([path], 0, 3) == [fs.cat(path)] == [cached.cat(path)] == [content]
        assert fs.modified(path) == datetime.datetime.fromtimestamp(1e9, datetime.timezone.utc) < fs.created(path)
        checksums.add(fs.checksum(path))
        cell.remove_snapshot(f"{name}@v1")
    assert len(checksums) == 2 and not fs.exists(path)


@pytest.fixture(params=["blockcache", "filecache", "simplecache"])
def cached(request, fs, tmp_path):
    """Returns a function that makes a caching wrapper, always with the same directory."""
    return lambda: fsspec.filesystem(request.param, fs=fs, cache_storage=str(tmp_path), skip_instance_cache=True)


@pytest.mark.filterwarnings("ignore:removed")
def test_an_outdated_copy_in_a_read_only_cache_is_refused(fs, cell, name, tmp_path):
    def read(*directories):
        storage = [str(tmp_path / directory) for directory in directories]
        return fsspec.filesystem("simplecache", fs=fs, cache_storage=storage, skip_instance_cache=True).cat(path)

    path = import_files(f"{name}@v1", {"file": b"old"}) + "/file"
    assert read("shared") == read("shared", "own") == b"old"
    cell.remove_snapshot(f"{name}@v1")
    import_files(f"{name}@v1", {"file": b"new"})
    with pytest.raises(strake.ConflictError, match="outdated copy"):
        read("shared", "own")
    assert read("shared") == read("shared", "own") == b"new"


@pytest.mark.filterwarnings("ignore:removed")
def test_a_cache_notices_a_replaced_tag(cached, cell, name):
    path, first = f"{name}@v1/file", cached()
    for content in DATA[:600_000], DATA[1:700_000]:
        import_files(f"{name}@v1", {"file": content})
        with cached().open(path, block_size=256 << 10) as f:
            assert f.read(5) == content[:5]
        assert first.cat(path) == cached().cat_file(path) == content
        cell.remove_snapshot(f"{name}@v1")
    with pytest.raises(FileNotFoundError):
        first.open(path)


def test_a_cache_serves_only_what_was_written_to_the_volume(cached, fs, full):
    cache = cached()
    before = cache.cat(full)
    with pytest.raises(strake.ReadOnlyError), cache.open(full, "wb") as f:
        f.write(b"refused")
    assert cache.cat(full) == before
    with cache.open(full, "r+b") as f:
        assert cache.cat_file(full) == before
        f.write(b"new")
    assert cache.cat(full) == fs.cat(full) == b"new" + before[3:]


def test_a_cache_keeps_nothing_of_a_failed_read(cached, blob, monkeypatch):
    def fail(*_):
        raise strake.DeadlineError("timed out")

    cache = cached()
    with monkeypatch.context() as patch, pytest.raises(strake.DeadlineError):
        patch.setattr(strake._handle.Handle, "send", fail)
        cache.cat_file(blob)
    assert cache.cat_file(blob) == DATA


def test_a_cache_that_lacks_one_block_is_not_complete(cached, blob):
    cached().cat_file(blob, 256 << 10)
    assert cached().cat_file(blob, 0, 5) == DATA[:5]


def test_a_volumes_key_changes_with_its_content(fs, full):
    keys = [fs.ukey(full), fs.ukey(full)]
    with fs.open(full, "r+b") as f:
        f.write(b"new")
    assert keys[0] == keys[1] != fs.ukey(full)


def test_linked_folders_are_followed_and_loops_are_not(fs, linked, pets, tmp_path):
    fs.get(f"{linked}/top", str(tmp_path / "got"), recursive=True)
    assert (tmp_path / "got/link/lines").read_bytes() == LINES
    assert fs.glob(f"{linked}/**/lines") == [f"{linked}/real/lines", f"{linked}/top/link/lines"]
    assert fs.find(f"{linked}/a") == [f"{linked}/a/b/a"] and fs.cat(f"{pets}/link") == FILES["README"]
    with pytest.warns(UserWarning, match="loop/up is a link"):
        fs.get(f"{linked}/loop", str(tmp_path / "loop"), recursive=True)


def test_the_timeout_covers_every_request(pets, tmp_path):
    fs = fsspec.filesystem("strake", cell=strake.Cell(agent=tmp_path / "no-agent"), timeout=0.01)
    for ask in fs.exists, fs.ls, fs.open, fs.cat_file, fs.ukey:
        for path in pets, "blob":
            with pytest.raises(strake.DeadlineError):
                ask(path)
