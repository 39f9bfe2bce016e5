"""One real cell for all tests, and data in it."""

import contextlib
import itertools
import multiprocessing
import os
import random
import socket
import tempfile
from pathlib import Path

import pytest

import strake
from local_cell import command, daemon, first_result, local_cell, wait_until

# These tests need packages of Debian unstable. `make test-programs` runs them.
collect_ignore = ["programs"]

CHECKOUT = Path(__file__).parents[3]
DATA = random.Random(0).randbytes(3 << 20)
FILES = {
    "README": b"first line\nsecond line\n",
    "empty": b"",
    "shards/a.cls": b"1",
    "shards/a.jpg": b"picture a",
    "shards/a.seg.png": b"mask a",
    "shards/b.cls": b"2",
    "shards/b.jpg": b"picture b",
    "shards/noextension": b"skipped",
    "train/cat-2/0.JPG": DATA[:110_000],
    "train/cat/0.jpg": DATA[1:5000],
    "train/cat/1.jpg": DATA[2:70_000],
    "train/cat/notes.txt": b"notes",
    "train/classes.txt": b"cat dog",
    "train/dog/deep/ünï cöde.jpg": DATA[3:513],
}
assert list(FILES) == sorted(FILES)

_numbers = itertools.count()
# From Python 3.14, a DataLoader's workers come from a fork server, and would each import torch.
multiprocessing.set_forkserver_preload(["torch"])


@pytest.fixture(scope="session")
def servers():
    with local_cell() as running:
        yield running


@pytest.fixture(scope="session")
def cell(servers):
    return strake.connect(servers.address)


@pytest.fixture
def name(cell):
    """A name that is not in use yet."""
    return f"test{next(_numbers)}"


@pytest.fixture(scope="session")
def blob(cell):
    """The name of a tag that holds DATA."""
    with strake.open("blob", "wb", size=len(DATA)) as f:
        f.write(DATA)
    cell.create_tags("blob@v1")
    return "blob@v1"


def write_files(directory, files, links=()):
    for path in *files, *(link for link, _ in links):
        os.makedirs(os.path.dirname(os.path.join(directory, path)), exist_ok=True)
    for path, data in files.items():
        with open(os.path.join(directory, path), "wb") as f:
            f.write(data)
    for link, target in links:
        os.symlink(target, os.path.join(directory, link))


def import_files(name, files, links=(), flags=()):
    with tempfile.TemporaryDirectory() as directory:
        write_files(directory, files, links)
        command("dataset", "import", name, directory, *flags)
    return name


@pytest.fixture(scope="session")
def pets(cell):
    """The name of a dataset that holds FILES and a link."""
    return import_files("pets@v1", FILES, [("link", "README")])


def in_child(function, *args, method="fork"):
    """Run a function in another process, and fail if it does."""
    process = multiprocessing.get_context(method).Process(target=function, args=args)
    process.start()
    process.join()
    assert process.exitcode == 0


@contextlib.contextmanager
def mounted(name):
    with tempfile.TemporaryDirectory() as point, daemon("mount", name, point, "--foreground", "-o", "json") as process:
        first_result(process)
        assert os.path.ismount(point)
        yield point


@contextlib.contextmanager
def reserved_port():
    """Reserve a port. A server can still listen on it, because the holding socket is bound but not listening."""
    with socket.socket() as holder:
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{holder.getsockname()[1]}"


class OwnAgent:
    """An agent that a test may kill."""

    def __init__(self, stack):
        self.stack = stack
        self.socket = os.path.join(stack.enter_context(tempfile.TemporaryDirectory()), "sock")
        self.start()
        self.cell = stack.enter_context(strake.Cell(agent=self.socket))

    def start(self):
        self.process = self.stack.enter_context(daemon("agent", "serve", "--socket", self.socket))
        wait_until(self.answers, "the agent is up")

    def answers(self):
        with contextlib.suppress(strake.UnavailableError), strake.Cell(agent=self.socket) as cell:
            cell.volumes()
            return True

    def restart(self, signal):
        self.process.send_signal(signal)
        self.process.wait()
        self.start()


@pytest.fixture
def agent(cell):
    with contextlib.ExitStack() as stack:
        yield OwnAgent(stack)


@pytest.fixture
def data_requests(monkeypatch):
    """A list that grows by the number of bytes of each data request to the agent."""
    sizes = []
    send = strake._handle.Handle.send

    def counting(*args, **options):
        reply = send(*args, **options)
        sizes.append(reply[0])
        return reply

    monkeypatch.setattr(strake._handle.Handle, "send", counting)
    return sizes
