"""A timeout bounds the whole call. Without one, a call waits and says why."""

import asyncio
import contextlib
import os
import pickle
import signal
import socket
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor

import pytest
import safetensors.torch
import torch

import strake
from conftest import DATA, FILES, import_files
from local_cell import command, daemon, wait_until

SHORT = 0.2


@contextlib.contextmanager
def frozen(process):
    process.send_signal(signal.SIGSTOP)
    os.waitpid(process.pid, os.WUNTRACED)
    try:
        yield
    finally:
        process.send_signal(signal.SIGCONT)


class SmallCell:
    """A metadata server, two chunk servers and an agent, which a test may stop. It holds v@1."""

    def __init__(self, stack):
        self.stack, self.directory = stack, stack.enter_context(tempfile.TemporaryDirectory())
        with socket.create_server(("127.0.0.1", 0)) as free:
            self.address = f"127.0.0.1:{free.getsockname()[1]}"
        self.meta = self.run("meta", "serve", "--dir", self.path("meta"), "--listen", self.address)
        self.start_chunk_servers()
        self.socket = os.path.join(self.directory, "sock")
        wait_until(self.is_up, "the cell is up")
        self.run("agent", "serve", "--socket", self.socket, "--cell", self.address)
        self.cell = stack.enter_context(strake.Cell(self.address, agent=self.socket))
        with strake.open("v", "wb", size=4096, cell=self.cell, timeout=float("inf")) as f:
            f.write(b"data")
        self.cell.create_snapshots("v@1")

    def path(self, name):
        os.makedirs(path := os.path.join(self.directory, name), exist_ok=True)
        return path

    def run(self, *args):
        return self.stack.enter_context(daemon(*args))

    def is_up(self):
        with contextlib.suppress(subprocess.CalledProcessError):
            return sum(s["state"] == "up" for s in command("server", "ls", "--cell", self.address)["servers"]) == 2

    def start_chunk_servers(self):
        self.chunk_servers = [
            self.run(
                "chunkd", "serve", "--cell", self.address, "--device", self.path(f"d{i}"), "--domain", f"z/r/h{i}",
                "--listen", "127.0.0.1:0", "--control", "127.0.0.1:0", "--calibrate=false",
            )
            for i in range(2)
        ]

    def kill_chunk_servers(self):
        for server in self.chunk_servers:
            server.kill()
            server.wait()


@pytest.fixture(scope="module")
def small(cell):
    with contextlib.ExitStack() as stack:
        yield SmallCell(stack)


@pytest.fixture
def notices(monkeypatch, capsys):
    """A function that waits until a text has appeared on stderr."""
    monkeypatch.setattr("strake._wait.FIRST_NOTICE", SHORT)
    monkeypatch.setattr("strake._wait.NOTICE_INTERVAL", SHORT)

    def wait_for(text, call):
        wait_until(lambda: call.done() or text in capsys.readouterr().err, f"stderr says {text!r}")
        assert not call.done(), call.result()

    return wait_for


def test_a_timeout_covers_opening_while_the_metadata_server_hangs(small):
    with frozen(small.meta), strake.Cell(small.address, agent=small.socket, timeout=SHORT) as impatient:
        for call in (
            lambda: strake.open("v@1", cell=small.cell, timeout=SHORT),
            lambda: strake.open("w", "wb", size=4096, cell=small.cell, timeout=SHORT),
            lambda: strake.Dataset("v@1", cell=small.cell, timeout=SHORT),
            lambda: strake.open("v@1", cell=impatient),
            lambda: strake.open("v@1", cell=small.address, timeout=SHORT),  # through a private agent
            impatient.checkpoints,
        ):
            with pytest.raises(strake.DeadlineError):
                call()
    assert strake.open("v@1", cell=small.cell).read(4) == b"data"


def test_all_requests_of_a_call_have_one_deadline(name, pets, blob, tmp_path, monkeypatch):
    model = import_files(f"{name}@v1", {"model.safetensors": safetensors.torch.save({"w": torch.arange(100)})})
    cell, deadlines = strake.Cell(timeout=1000), set()
    fs, records = strake.fsspec.StrakeFileSystem(cell), strake.torch.RecordDataset([blob, blob], 1, cell=cell)
    weights = strake.safetensors.safe_open(f"{model}/model.safetensors", cell=cell)
    monkeypatch.setattr("strake._tensors.REQUEST_BYTES", 256)
    monkeypatch.setattr("strake._wait.Wait.milliseconds", lambda wait: deadlines.add(wait.deadline) or 0)
    counts = []
    for call in (
        lambda: strake.torch.Dataset(f"{pets}/train", labels=True, cell=cell),
        lambda: strake.torch.RecordDataset(f"{pets}/shards/*.cls", 1, timeout=1000),
        lambda: strake.torch.ShardDataset(f"{pets}/shards/*.cls", timeout=1000),
        lambda: records.__getitems__([0, -1]),
        lambda: strake.safetensors.load(model, cell=cell),
        lambda: strake.safetensors.safe_open(f"{model}/model.safetensors", cell=cell),
        weights.get_tensors,
        lambda: fs.cat(f"{pets}/shards/*"),
        lambda: fs.du(pets),
        lambda: fs.get(f"{pets}/train", str(tmp_path), recursive=True),
        lambda: fs.pipe(f"{name}-new", b"data", size=4096),
    ):
        deadlines.clear()
        call()
        counts.append(len(deadlines))
    assert counts == [1] * len(counts)


def test_a_call_names_the_metadata_server_that_it_waits_for(small, notices):
    with ThreadPoolExecutor() as pool:
        with frozen(small.meta):
            notices(f"metadata service at {small.address}", call := pool.submit(small.cell.volume, "v"))
        assert call.result()["name"] == "v"


def test_reading_and_opening_ride_out_the_loss_of_all_chunk_servers(small, notices):
    f = strake.open("v@1", cell=small.cell, qos="background")  # the client itself does not retry this class
    with ThreadPoolExecutor() as pool:
        small.kill_chunk_servers()
        try:
            with pytest.raises(strake.DeadlineError):
                f.pread(0, 4, timeout=SHORT)
            notices("read segment", read := pool.submit(f.pread, 0, 4))
            opened = pool.submit(lambda: strake.open("v", cell=small.cell).read(4))
            notices("open v:", opened)
        finally:
            small.start_chunk_servers()
        assert read.result() == opened.result() == b"data"


def test_a_timeout_holds_while_the_agent_hangs(agent, blob, pets, name):
    f, dataset = strake.open(blob, cell=agent.cell), strake.Dataset(pets, cell=agent.cell)
    writer = strake.open(name, "wb", size=4096, cell=agent.cell)
    buffer = strake.Buffer(100)
    f.readinto(buffer)
    writer.write(b"kept")
    with frozen(agent.process), ThreadPoolExecutor() as pool:
        patient = pool.submit(dataset.read, "README")
        for call in (
            lambda: f.preadinto(1000, buffer, timeout=SHORT),
            lambda: f.pread(0, 4, timeout=SHORT),
            lambda: writer.pwrite(4, b"late", timeout=SHORT),
            lambda: strake.Dataset(pets, cell=agent.cell, timeout=SHORT),
            strake.Cell(agent=agent.socket, timeout=SHORT).volumes,
        ):
            try:
                with pytest.raises(strake.DeadlineError, match="does not answer"):
                    call()
            except BaseException:
                agent.process.send_signal(signal.SIGCONT)
                raise
        agent.process.send_signal(signal.SIGCONT)
    assert patient.result() == FILES["README"]
    # The abandoned requests come before these, and cost the writer nothing.
    assert f.preadinto(7, buffer) == 100 and buffer[:] == DATA[7:107]
    writer.pwrite(4, b"last")
    writer.close()
    assert strake.open(name).read(8) == b"keptlast"


def test_a_request_that_fills_the_socket_times_out(agent, blob):
    f = strake.open(blob, cell=agent.cell)
    f.read(1)
    with frozen(agent.process), pytest.raises(strake.DeadlineError):
        f.readv([(i, 1) for i in range(16384)], timeout=SHORT)
    assert f.pread(5, 5) == DATA[5:10]


def test_asyncio_can_give_up_a_blocked_read(agent, blob):
    async def main():
        async with strake.aio.open(blob, cell=agent.cell) as f:
            with frozen(agent.process), pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(f.pread(0, 4), SHORT)
            assert await f.pread(5, 5) == DATA[5:10]

    asyncio.run(main())


def test_a_worker_waits_for_an_agent_that_is_down(agent, blob, notices):
    pickled = pickle.dumps(strake.open(blob, cell=agent.cell))
    agent.process.kill()
    agent.process.wait()
    f = pickle.loads(pickled)  # it has never been connected, as in a spawned worker
    with pytest.raises(strake.DeadlineError, match="cannot connect"):
        f.pread(0, 4, timeout=SHORT)
    with ThreadPoolExecutor() as pool:
        try:
            notices(f"cannot connect to the strake agent at {agent.socket}", read := pool.submit(f.read, 4))
        finally:
            agent.start()
        assert read.result() == DATA[:4]


def test_a_writer_outlives_the_private_agent_of_another_program(cell, name, tmp_path_factory):
    environment = {**os.environ, "TMPDIR": str(tmp_path_factory.mktemp("run"))}
    script = f"""if True:
        import os, signal, subprocess, sys, strake
        other = "import strake; print(strake.connect()._connection().welcome['pid'], flush=True); input()"
        with subprocess.Popen([sys.executable, "-c", other], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as notebook:
            pid = int(notebook.stdout.readline())
            with strake.open({name!r}, "wb", size=4096) as f:
                os.kill(pid, signal.SIGKILL)
                notebook.communicate(b"\\n")
                f.write(b"saved")
    """
    subprocess.run([sys.executable, "-c", script], env=environment, check=True)
    assert strake.open(name).read(5) == b"saved"
