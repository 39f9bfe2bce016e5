import array
import asyncio
import gc
import io
import os
import pickle
import platform
import subprocess
import sys
import tarfile

import numpy
import pytest

import strake
from conftest import DATA, FILES


def test_a_snapshot_reads_like_a_file(blob):
    with strake.open(blob) as f:
        assert (f.size, f.readable(), f.seekable(), f.writable()) == (len(DATA), True, True, False)
        assert f.seek(4095) == 4095
        assert f.read(3) == DATA[4095:4098]
        buffer = bytearray(10)
        assert f.readinto(buffer) == 10 and buffer == DATA[4098:4108]
        assert f.seek(-5, os.SEEK_END) == len(DATA) - 5
        assert f.readinto(buffer) == 5 and buffer[:5] == DATA[-5:]
        f.seek(100, os.SEEK_CUR)
        assert f.read(1) == b"" and f.tell() == len(DATA) + 100
        f.seek(0)
        assert f.read() == DATA


def test_the_standard_library_accepts_the_file(pets):
    with tarfile.open(fileobj=io.BufferedReader(strake.open(pets))) as tar:
        assert {m.name: tar.extractfile(m).read() for m in tar if m.isfile()} == FILES
    with strake.open(f"strake://{pets}/link") as f:
        assert list(f) == [b"first line\n", b"second line\n"]
    assert io.TextIOWrapper(strake.open(f"{pets}/README")).readline() == "first line\n"


@pytest.mark.parametrize("make", [lambda n: None, bytearray, strake.Buffer, lambda n: strake.Buffer(n + 7).view(7)])
def test_readv_takes_any_number_of_ranges(blob, make):
    ranges = [(i * 131, i % 7) for i in range(20_000)] + [(len(DATA), 0), (5, 200_000), (5, 200_000)]
    with strake.open(blob) as f:
        parts = f.readv(ranges, make(sum(n for _, n in ranges)))
        assert [bytes(part) for part in parts] == [DATA[offset:offset + n] for offset, n in ranges]
        assert f.readv([]) == [] and f.tell() == 0


def test_requests_larger_than_the_scratch_buffer_are_split(name, monkeypatch):
    monkeypatch.setattr("strake._handle.SCRATCH_BYTES", 100_000)
    with strake.open(name, "r+b", size="1MiB") as f:
        f.pwrite(1, DATA[:350_000])
        assert f.pread(1, 350_000) == DATA[:350_000]
        assert f.readv([(1, 250_000), (11, 90_000)]) == [DATA[:250_000], DATA[10:90_010]]


def test_arrays_are_filled_in_place(blob):
    buffer = strake.Buffer(1 << 16)
    matrix = buffer.numpy("uint32", (16, 32), offset=4096)
    assert buffer.address % 4096 == 0 and matrix.ctypes.data == buffer.address + 4096
    with strake.open(blob) as f:
        for target in matrix, numpy.empty((16, 32), "float32"), array.array("i", bytes(2048)):
            assert f.preadinto(9, target) == 2048
            assert target.tobytes() == DATA[9:2057]
    assert buffer[:4096] == bytes(4096) and buffer[4096:6144] == DATA[9:2057]
    with pytest.raises(BufferError):
        buffer.close()
    del matrix
    buffer.close()
    with pytest.raises(strake.ClosedError):
        strake.open(blob).readinto(buffer)


def test_dropped_objects_free_what_the_agent_holds(cell, blob):
    with strake.open(blob) as f:
        f.read(1)
        before = len(os.listdir("/proc/self/fd"))
        for _ in range(1100):  # more than a connection may have
            f.readinto(strake.Buffer(1))
    assert len(os.listdir("/proc/self/fd")) <= before
    cell.create_snapshots("blob@dropped")
    f = strake.open("blob@dropped")
    assert cell.snapshot("blob@dropped")["open"]
    del f
    gc.collect()
    assert "open" not in cell.snapshot("blob@dropped")


def test_a_new_volume_takes_a_tier_and_reserved_space(cell, name):
    with pytest.raises(strake.Error, match="warm"):
        cell.create_volume(name, "1MiB", tier="warm")
    assert cell.create_volume(name, "1MiB", tier="hot", reserve_space=True)["guaranteed_bytes"] > 0


def test_volumes_snapshots_and_tags(cell, name):
    assert cell.create_volume(name, "1 MB")["size_bytes"] == 1003520
    reader = strake.open(name)
    with strake.open(name, "r+b", qos="checkpoint") as f, strake.Buffer(3) as buffer:
        f.write(b"one")
        cell.create_snapshots(f"{name}@a")
        buffer[:] = b"two"
        f.pwrite(0, buffer)
        f.flush()
        with pytest.raises(strake.LeaseHeldError):
            strake.open(name, "r+b")
    cell.resize_volume(name, "2mi")
    reader.refresh()
    assert (reader.size, reader.pread(0, 3, qos="inference", timeout=60)) == (2 << 20, b"two")

    cell.create_tags(f"{name}@b")
    cell.hold_tag(f"{name}@b", "test")
    with pytest.raises(strake.BusyError):
        cell.remove_snapshot(f"{name}@b")
    cell.release_tag(f"{name}@b", "test")
    assert [s["name"] for s in cell.snapshots(name, tags=True)] == [f"{name}@b"]
    cell.clone_volume(f"{name}@a", f"team/{name}")
    assert strake.open(f"strake://{cell.address}/team/{name}").read(3) == b"one"
    assert cell.volume(f"team/{name}")["origin"] == f"{name}@a"
    cell.remove_volume(f"team/{name}", now=True)
    assert cell.volumes("team") == []


def test_a_fenced_writer_gets_an_error(name):
    f = strake.open(name, "r+b", size=4096)
    strake.open(name, "r+b", force=True).close()
    with pytest.raises(strake.LeaseLostError), f:
        f.write(b"late")


@pytest.mark.parametrize("error, request_", [
    (strake.NotFoundError, lambda f: strake.open("blob@unknown")),
    (strake.InvalidArgumentError, lambda f: strake.open("Not A Name")),
    (strake.InvalidArgumentError, lambda f: strake.open("a/b/c/d")),
    (strake.InvalidArgumentError, lambda f: strake.open("blob", "a")),
    (strake.InvalidArgumentError, lambda f: strake.open("new", "wb", size="1Gb")),
    (strake.InvalidArgumentError, lambda f: strake.open("blob@v1", timeout=0)),
    (strake.ReadOnlyError, lambda f: strake.open("blob@v1", "r+b")),
    (strake.ReadOnlyError, lambda f: f.write(b"x")),
    (strake.InvalidArgumentError, lambda f: f.seek(-1)),
    (strake.InvalidArgumentError, lambda f: f.readinto(b"read-only")),
    (strake.InvalidArgumentError, lambda f: f.readinto(numpy.zeros(8)[::2])),
    (strake.InvalidArgumentError, lambda f: f.readv([(0, 5), (9, 5)], bytearray(9))),
    (strake.InvalidArgumentError, lambda f: f.readv([(0, -1)])),
    (strake.OutOfRangeError, lambda f: f.readv([(len(DATA) - 1, 2)])),
    (strake.NotFoundError, lambda f: f.pread(0, 1, qos="unknown")),
    (strake.InvalidArgumentError, lambda f: strake.open("blob", "r")),
    (strake.InvalidArgumentError, lambda f: strake.Buffer("large")),
    (strake.InvalidArgumentError, lambda f: strake.Buffer(0)),
    (strake.InvalidArgumentError, lambda f: strake.Buffer(8).numpy("int64", (2,))),
    (TypeError, lambda f: f.read(1.5)),
])
def test_bad_input_raises_and_harms_nothing(blob, error, request_):
    with strake.open(blob) as f:
        with pytest.raises(error):
            request_(f)
        assert f.read(4) == DATA[:4]


def test_a_closed_file_refuses_everything(blob):
    f = strake.open(blob)
    f.close()
    f.close()
    assert f.closed
    for request in f.read, f.tell, f.flush, lambda: f.readv([]), lambda: f.readinto(bytearray(1)):
        with pytest.raises(strake.ClosedError, match="closed"):
            request()


def test_errors_carry_the_hint_and_survive_pickling(blob):
    with pytest.raises(FileNotFoundError) as caught:
        strake.open("blob@unknown")
    error = pickle.loads(pickle.dumps(caught.value))
    assert (type(error), error.kind) == (strake.NotFoundError, "not-found")
    assert "strake snapshot ls" in error.hint and error.hint in str(error)


def test_asyncio(blob, pets, name):
    async def main():
        async with await strake.aio.open(blob) as f:
            parts = await asyncio.gather(*(f.pread(i << 12, 100) for i in range(100)))
            assert parts == [DATA[i << 12:][:100] for i in range(100)]
            assert await f.readv([(1, 2)]) == [DATA[1:3]]

            buffer = bytearray(len(DATA))
            task = asyncio.create_task(f.readinto(buffer))
            await asyncio.sleep(0)
            task.cancel()
            await asyncio.wait([task])
            assert buffer == DATA  # the read ended before the task did
        async with strake.aio.open(name, "wb", size=4096) as f:
            await f.write(b"abc")
            await f.seek(1)
            assert await f.read(2) == b"bc"
        assert f.sync.closed
        await (await asyncio.create_task(strake.aio.open(blob))).close()
        async with strake.aio.open_dataset(pets) as dataset:
            assert await dataset.read_batch([0]) == [await dataset.read(await dataset.name(0))]

    asyncio.run(main())


def test_a_buffers_size_may_be_text():
    assert [len(strake.Buffer(size)) for size in ("2MiB", "1 kB", "100")] == [2 << 20, 1000, 100]


@pytest.mark.parametrize("binary", ["/bin/false", "/bin/true"])
def test_a_binary_that_starts_no_agent_is_named(binary, monkeypatch):
    monkeypatch.setenv("STRAKE_BIN", binary)
    with pytest.raises(strake.UnavailableError, match=binary):
        strake._agent._start(None)


@pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="other allocators have their own rules")
def test_batches_of_bytes_reuse_their_memory(blob):
    script = f"""
import resource, strake
with strake.open({blob!r}) as f:
    for _ in range(4):
        before = resource.getrusage(resource.RUSAGE_SELF).ru_minflt
        f.readv([(0, 100_000)] * 200)
print(resource.getrusage(resource.RUSAGE_SELF).ru_minflt - before)
"""
    faults = int(subprocess.check_output([sys.executable, "-c", script]))  # in a process with a fresh heap
    assert faults < 500  # a batch has 4,900 pages


@pytest.mark.parametrize("mode", ["wb", "w+b"])
def test_a_mode_that_promises_an_empty_file_refuses_a_volume_with_data(name, mode):
    with strake.open(name, mode, size=4096) as f:
        f.write(b"a long text")
    with pytest.raises(strake.ReadOnlyError, match="r\\+b"):
        strake.open(name, mode, size=4096)
    with strake.open(name, "r+b") as f:  # the refusal has released the lease
        assert f.read(11) == b"a long text"
