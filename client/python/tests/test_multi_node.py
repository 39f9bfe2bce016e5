"""Unchanged multi-node code on two mounts of one file system, with several processes on each."""

import errno
import fcntl
import hashlib
import http.server
import logging
import multiprocessing
import os
import sqlite3
import subprocess
import sys
import threading

import filelock
import h5py
import lmdb
import numpy as np
import pytest
import torch
import torch.distributed as dist

from conftest import mounted
from local_cell import command

RANKS = 6
fork = multiprocessing.get_context("fork")


@pytest.fixture(scope="module")
def mounts(cell):
    command("fs", "create", "scratch", "--size", "1GiB")
    with mounted("scratch") as a, mounted("scratch") as b:
        yield a, b
    command("fs", "check", "scratch", "--data")


@pytest.fixture
def nodes(mounts, name):
    """The paths of one new directory on both nodes."""
    os.mkdir(f"{mounts[0]}/{name}")
    return [f"{mount}/{name}" for mount in mounts]


def on_all_ranks(nodes, work, ranks=RANKS):
    """Run work(rank, directory, barrier) in processes that alternate between the nodes."""
    barrier = fork.Barrier(ranks)

    def run(rank):
        try:
            barrier.wait()
            work(rank, nodes[rank % 2], barrier)
        except BaseException:
            barrier.abort()
            raise

    processes = [fork.Process(target=run, args=(rank,)) for rank in range(ranks)]
    for process in processes:
        process.start()
    for process in processes:
        process.join()
    assert [process.exitcode for process in processes] == [0] * ranks


def read(path):
    with open(path) as f:
        return f.read()


def test_filelock_protects_a_counter(nodes):
    def count(rank, here, _):
        for _ in range(10):
            with filelock.FileLock(f"{here}/counter.lock"):
                before = int(read(f"{here}/counter")) if os.path.exists(f"{here}/counter") else 0
                with open(f"{here}/counter", "w") as f:
                    f.write(str(before + 1))

    on_all_ranks(nodes, count)
    assert read(f"{nodes[0]}/counter") == str(10 * RANKS)


class Hub(http.server.BaseHTTPRequestHandler):
    """Serves one model file as the Hugging Face Hub does."""

    weights = bytes(range(256)) * 20_000
    downloads = 0

    def do_HEAD(self):
        self.send_response(200)
        self.send_header("X-Repo-Commit", "c" * 40)
        self.send_header("ETag", f'"{hashlib.sha256(self.weights).hexdigest()}"')
        self.send_header("Content-Length", str(len(self.weights)))
        self.end_headers()

    def do_GET(self):
        if not self.path.endswith("/model.bin"):
            self.send_error(404)
            return
        Hub.downloads += 1
        self.do_HEAD()
        self.wfile.write(self.weights)

    def log_message(self, *_):
        pass


def test_huggingface_hub_fills_a_cold_cache_with_one_download(nodes, monkeypatch):
    monkeypatch.setenv("HF_HUB_DISABLE_TELEMETRY", "1")
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Hub) as server:
        endpoint = f"http://127.0.0.1:{server.server_port}"
        monkeypatch.setenv("HF_ENDPOINT", endpoint)
        hub = pytest.importorskip("huggingface_hub", reason="only Debian unstable has it")
        download = hub.hf_hub_download

        def load(rank, here, _):
            with open(download("team/model", "model.bin", cache_dir=f"{here}/hub", endpoint=endpoint), "rb") as f:
                assert f.read() == Hub.weights

        threading.Thread(target=server.serve_forever).start()
        try:
            on_all_ranks(nodes, load)
        finally:
            server.shutdown()
    assert Hub.downloads == 1


@pytest.mark.parametrize("mode", ["a", "a+"])
def test_all_ranks_keep_one_log_open(nodes, mode):
    def line(rank, step):
        return f"rank {rank} step {step} " + "x" * (step * 37 % 3000)

    def train(rank, here, barrier):
        handler = logging.FileHandler(f"{here}/train.log", mode)
        barrier.wait()
        for step in range(200):
            handler.emit(logging.makeLogRecord({"msg": line(rank, step)}))
            if step % 10 == 0:
                barrier.wait()
        handler.close()

    on_all_ranks(nodes, train)
    for here in nodes:
        lines = read(f"{here}/train.log").splitlines()
        assert len(lines) == 200 * RANKS
        for rank in range(RANKS):
            assert [text for text in lines if text.startswith(f"rank {rank} ")] == [line(rank, n) for n in range(200)]


def test_ranks_fill_their_rows_of_one_array(nodes):
    """The rows end within pages, and each rank has read all pages before any is written back."""
    shape = (4 * RANKS, 333)
    np.memmap(f"{nodes[0]}/array", np.int32, "w+", shape=shape).flush()

    def fill(rank, here, barrier):
        array = np.memmap(f"{here}/array", np.int32, shape=shape)
        for value in (1, 0, 2):
            array.sum()
            array[rank::RANKS] = value * (rank + 1)
            barrier.wait()
            array.flush()

    on_all_ranks(nodes, fill)
    for here in nodes:
        rows = np.fromfile(f"{here}/array", np.int32).reshape(shape)
        assert (rows == 2 * (np.arange(shape[0]) % RANKS + 1)[:, None]).all()


def transfer(db, rank, step):
    """Make a transaction whose parts depend on all earlier ones."""
    db.execute("begin immediate")
    (count,) = db.execute("select count(*) from steps").fetchone()
    db.execute("insert into steps values (?, ?, ?, randomblob(3000))", (count, rank, step))
    db.execute("commit")


def check_steps(path, count):
    db = sqlite3.connect(path)
    assert db.execute("pragma integrity_check").fetchall() == [("ok",)]
    assert db.execute("select count(*), max(n) from steps").fetchone() == (count, count - 1)
    db.close()


def create_steps(path, journal):
    db = sqlite3.connect(path)
    db.execute(f"pragma journal_mode = {journal}")
    db.execute("create table steps (n integer primary key, rank, step, padding)")
    db.close()


@pytest.mark.parametrize("settings", ["journal_mode = delete", "journal_mode = persist", "mmap_size = 100000000"])
def test_sqlite_in_rollback_mode_is_written_from_all_nodes(nodes, settings):
    create_steps(f"{nodes[0]}/study.db", "delete")

    def optimize(rank, here, _):
        db = sqlite3.connect(f"{here}/study.db", timeout=600, isolation_level=None)
        db.execute(f"pragma {settings}")
        for step in range(10):
            transfer(db, rank, step)
            assert db.execute("select count(*) from steps where rank = ?", (rank,)).fetchone() == (step + 1,)
        db.close()

    on_all_ranks(nodes, optimize)
    check_steps(f"{nodes[1]}/study.db", 10 * RANKS)


def test_sqlite_in_wal_mode_is_refused_on_a_second_node(nodes):
    create_steps(f"{nodes[0]}/wal.db", "wal")
    first = sqlite3.connect(f"{nodes[0]}/wal.db", isolation_level=None)
    first.execute("pragma synchronous = normal")
    transfer(first, 0, 0)
    second = sqlite3.connect(f"{nodes[1]}/wal.db", isolation_level=None)
    with pytest.raises(sqlite3.OperationalError):
        second.execute("select * from steps")
    transfer(first, 0, 1)
    first.close()
    transfer(second, 1, 0)
    second.close()
    check_steps(f"{nodes[0]}/wal.db", 3)


def test_a_refused_writer_does_not_get_shared_memory_for_reading_only(nodes):
    """SQLite opens the file for reading after a refusal. With a lock, it would keep a connection that cannot write."""
    first, second = (f"{here}/wal.db-shm" for here in nodes)
    create_steps(f"{nodes[0]}/wal.db", "delete")
    with open(first, "w+b"), pytest.raises(OSError) as refusal:
        open(second, "r+b")
    assert refusal.value.errno == errno.EBUSY
    with open(second, "rb") as fallback:
        subprocess.run([sys.executable, "-c", f"open({second!r}, 'r+b')"], check=True)  # waits until it is free
        with pytest.raises(OSError) as refusal:
            fcntl.lockf(fallback, fcntl.LOCK_SH)
    assert refusal.value.errno == errno.ENOLCK
    with open(second, "rb") as reader:
        fcntl.lockf(reader, fcntl.LOCK_SH)


def test_sqlite_in_wal_mode_keeps_every_commit_that_it_allows(nodes):
    create_steps(f"{nodes[0]}/wal.db", "wal")
    commits = fork.Value("i", 0)

    def optimize(rank, here, _):
        for step in range(4):
            db = sqlite3.connect(f"{here}/wal.db", timeout=600, isolation_level=None)
            try:
                db.execute("pragma synchronous = normal")
                db.execute("select count(*) from steps").fetchall()
            except sqlite3.OperationalError:
                db.close()
                continue
            for _ in range(5):
                transfer(db, rank, step)
                with commits.get_lock():
                    commits.value += 1
            db.close()

    on_all_ranks(nodes, optimize)
    check_steps(f"{nodes[1]}/wal.db", commits.value)


def increment(env):
    with env.begin(write=True) as txn:
        count = int(txn.get(b"count", b"0")) + 1
        txn.put(b"count", b"%d" % count)
        txn.put(b"%d" % count, b"x" * 3000)


def count_of(env):
    with env.begin() as txn:
        count = int(txn.get(b"count"))
        assert sum(1 for _ in txn.cursor()) == count + 1
        return count


@pytest.mark.parametrize("subdir", [True, False])
def test_lmdb_has_readers_on_all_nodes_or_writers_on_one(nodes, subdir):
    a, b = (f"{here}/images" for here in nodes)
    with lmdb.open(a, subdir=subdir) as writer:
        increment(writer)
        for readonly in (False, True):
            with pytest.raises(lmdb.Error):
                lmdb.open(b, subdir=subdir, readonly=readonly)

    def load(rank, here, barrier):
        with lmdb.open(f"{here}/images", subdir=subdir, readonly=True) as env:
            barrier.wait()
            assert count_of(env) == 1

    on_all_ranks(nodes, load)
    with lmdb.open(a, subdir=subdir, readonly=True):
        without_lock_file = lmdb.open(b, subdir=subdir, readonly=True)
    with without_lock_file, pytest.raises(lmdb.Error):
        lmdb.open(a, subdir=subdir)


def test_lmdb_keeps_every_commit_that_it_allows(nodes):
    commits = fork.Value("i", 0)

    def write(rank, here, _):
        for _ in range(4):
            try:
                env = lmdb.open(f"{here}/features")
            except lmdb.Error:
                continue
            with env:
                for _ in range(5):
                    increment(env)
                    with commits.get_lock():
                        commits.value += 1
                count_of(env)

    os.mkdir(f"{nodes[0]}/features")
    on_all_ranks(nodes, write)
    with lmdb.open(f"{nodes[1]}/features", readonly=True) as env:
        assert count_of(env) == commits.value > 0


def test_ranks_meet_through_a_file(nodes):
    def reduce(rank, here, _):
        dist.init_process_group("gloo", f"file://{here}/rendezvous", rank=rank, world_size=RANKS)
        total = torch.tensor(rank)
        dist.all_reduce(total)
        assert total == sum(range(RANKS))
        dist.barrier()
        dist.destroy_process_group()

    on_all_ranks(nodes, reduce)


def test_h5py_keeps_readers_and_a_writer_apart(nodes):
    a, b = (f"{here}/data.h5" for here in nodes)
    with h5py.File(a, "w") as writer:
        writer["x"] = np.arange(1000)
        writer.flush()
        with pytest.raises(BlockingIOError):
            h5py.File(b, "r")
    with h5py.File(b, "r") as reader:
        assert reader["x"][999] == 999
        with pytest.raises(BlockingIOError):
            h5py.File(a, "a")
    with h5py.File(a, "r"), h5py.File(b, "r"):
        pass
    with h5py.File(b, "a") as writer:
        writer["y"] = 1
    with h5py.File(a, "r") as reader:
        assert list(reader) == ["x", "y"]


def test_a_data_loader_has_its_temporary_files_on_the_mount(nodes):
    program = """
import os, tempfile, torch
assert tempfile.gettempdir() == os.environ["TMPDIR"]
loader = torch.utils.data.DataLoader(torch.arange(100), batch_size=10, num_workers=2, multiprocessing_context="fork")
assert sum(batch.sum() for batch in loader) == 4950
"""
    subprocess.run([sys.executable, "-c", program], env={**os.environ, "TMPDIR": nodes[0]}, check=True)
