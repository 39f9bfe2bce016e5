import os
import pickle
import random
import signal
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

import strake
from conftest import DATA, FILES, in_child


def read_at_random(f, seed, count=100):
    generator = random.Random(seed)
    for _ in range(count):
        offset, n = generator.randrange(len(DATA)), generator.choice([1, 4096, 100_000])
        assert f.pread(offset, n) == DATA[offset:offset + n]


def read_until(f, done):
    while not done.is_set():
        read_at_random(f, 0, 10)


def test_threads_share_a_file(blob):
    with strake.open(blob) as f, ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda seed: read_at_random(f, seed), range(8)))
        chunks = pool.map(lambda _: f.read(4096), range(64))
        assert sorted(chunks) == sorted(DATA[i << 12:][:4096] for i in range(64))


def test_a_fork_during_reads_disturbs_neither_process(blob):
    done = threading.Event()
    with strake.open(blob) as f, ThreadPoolExecutor(2) as pool:
        readers = [pool.submit(read_until, f, done) for _ in range(2)]
        try:
            for seed in range(3):
                in_child(lambda: (read_at_random(f, seed, 20), f.read(1), f.close()))
        finally:
            done.set()
        assert [reader.result() for reader in readers] == [None, None]


def check_first_sample(dataset, f):
    assert dataset[0] == FILES["README"] and f.read(2) == DATA[7:9]


def test_handles_can_be_sent_to_a_spawned_process(blob, pets):
    f = strake.open(blob)
    f.seek(7)
    in_child(check_first_sample, strake.Dataset(pets), f, method="spawn")


def test_a_writer_belongs_to_its_process(name):
    def child():
        with pytest.raises(strake.ClosedError, match="parent"):
            f.write(b"child")
        f.close()

    with strake.open(name, "wb", size=4096) as f:
        in_child(child)
        with pytest.raises(TypeError):
            pickle.dumps(f)
        f.write(b"parent")
    assert strake.open(name).read(6) == b"parent"


@pytest.mark.parametrize("how", [signal.SIGKILL, signal.SIGTERM])
def test_reads_outlast_an_agent_restart(agent, blob, pets, name, how):
    f, dataset = strake.open(blob, cell=agent.cell), strake.Dataset(pets, cell=agent.cell)
    buffer = strake.Buffer(100)
    f.readinto(buffer)
    writer = strake.open(name, "wb", size=4096, cell=agent.cell)
    done = threading.Event()
    with ThreadPoolExecutor(2) as pool:
        readers = [pool.submit(read_until, f, done) for _ in range(2)]
        try:
            agent.restart(how)
        finally:
            done.set()
        assert [reader.result() for reader in readers] == [None, None]
    assert f.readinto(buffer) == 100 and buffer[:] == DATA[100:200]
    assert dataset[0] == FILES["README"]
    for request in lambda: writer.write(b"x"), writer.close:
        with pytest.raises(strake.LeaseLostError, match="may be lost"):
            request()


def test_a_handle_never_switches_to_other_data(cell, name):
    def publish(data):
        with strake.open(name, "r+b", size=4096) as volume:
            volume.write(data)
        cell.create_snapshots(f"{name}@s")

    publish(b"old")
    with strake.Cell() as own:
        f = strake.open(f"{name}@s", cell=own)
        with pytest.warns(UserWarning, match="being read"):
            cell.remove_snapshot(f"{name}@s")
        publish(b"new")
        assert f.pread(0, 3) == b"old"
    with pytest.raises(strake.ConflictError):  # on the new connection
        f.pread(0, 3)


def test_an_interrupted_read_leaves_the_file_usable(agent, blob):
    def interrupt(*_):
        raise KeyboardInterrupt

    f = strake.open(blob, cell=agent.cell)
    f.read(1)
    agent.process.send_signal(signal.SIGSTOP)
    os.waitpid(agent.process.pid, os.WUNTRACED)
    previous = signal.signal(signal.SIGALRM, interrupt)
    try:
        with pytest.raises(KeyboardInterrupt):
            signal.setitimer(signal.ITIMER_REAL, 0.05)
            f.pread(0, 1 << 20)
    finally:
        signal.signal(signal.SIGALRM, previous)
        agent.process.send_signal(signal.SIGCONT)
    assert f.pread(5, 5) == DATA[5:10]


def test_a_private_agent_starts_where_none_runs(cell, blob, tmp_path_factory):
    script = "import strake; print(strake.open('blob@v1').read(4).hex(), strake.connect()._connection().welcome['pid'])"
    environment = {**os.environ, "TMPDIR": str(tmp_path_factory.mktemp("run"))}
    data, pid = subprocess.check_output([sys.executable, "-c", script], env=environment, text=True).split()
    assert data == DATA[:4].hex() and int(pid) != cell._connection().welcome["pid"]


@pytest.mark.parametrize("release", ["0.5.0", "v0.3.0-2-gabc"])
def test_an_agent_before_0_6_0_is_refused(agent, monkeypatch, release):
    monkeypatch.setattr("strake._connection.Connection.call", lambda *_: {"release": release})
    with pytest.raises(strake.VersionError, match="needs 0.6.0 or later"):
        strake.Cell(agent=agent.socket).volumes()


def test_connection_failures_say_what_is_wrong(agent, monkeypatch, tmp_path):
    with pytest.raises(strake.UnavailableError, match="missing.sock"):
        strake.Cell(agent=str(tmp_path / "missing.sock")).volumes()
    with pytest.raises(strake.WrongCellError):
        strake.Cell("127.0.0.1:1", agent=agent.socket).volumes()
    monkeypatch.setattr("strake._agent.NODE_SOCKET", str(tmp_path / "missing.sock"))
    monkeypatch.setenv("STRAKE_BIN", str(tmp_path / "missing"))
    with pytest.raises(strake.UnavailableError, match="STRAKE_BIN"):
        strake.Cell().volumes()
    monkeypatch.setattr("strake._connection.VERSION", 99)
    with pytest.raises(strake.VersionError, match="same release"):
        strake.Cell(agent=agent.socket).volumes()
