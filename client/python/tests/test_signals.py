"""A signal handler may use the package, whatever the signal has interrupted."""

import concurrent.futures.thread
import signal
import time

import pytest
import safetensors.torch
import torch

import strake.fsspec
from conftest import DATA, FILES, import_files
from strake._connection import Connection
from test_checkpoint import load, save, steps


@pytest.fixture
def interrupt(monkeypatch):
    """Returns a function that has a handler run while the next request waits for its reply."""
    receive, previous = Connection._receive, signal.getsignal(signal.SIGUSR1)

    def interrupted(*args):
        monkeypatch.setattr(Connection, "_receive", receive)
        signal.raise_signal(signal.SIGUSR1)
        return receive(*args)

    def arm(handler):
        signal.signal(signal.SIGUSR1, lambda *_: handler())
        monkeypatch.setattr(Connection, "_receive", interrupted)

    monkeypatch.setattr("strake._tensors.STAGE_BYTES", 256)
    monkeypatch.setattr("strake._tensors.REQUEST_BYTES", 256)
    yield arm
    assert Connection._receive is receive
    signal.signal(signal.SIGUSR1, previous)


def test_a_handler_saves_and_reads_in_the_middle_of_a_read(cell, name, blob, pets, interrupt):
    import_files(f"{name}@v1", {"m": safetensors.torch.save({"w": torch.arange(100)})})
    f, other, model = strake.open(blob), strake.open(blob), strake.safetensors.safe_open(f"{name}@v1/m")

    @interrupt
    def handler():
        save(name, 1, keep=2)
        assert steps(cell, name) == [load(name)] == [1]
        assert f.pread(5, 5) == DATA[5:10] and strake.Dataset(pets)[0] == FILES["README"]
        assert model.get_tensor("w").tolist() == list(range(100)) and cell.volume(name)
        other.close()

    assert f.read(100) == DATA[:100]


def test_a_handler_calls_a_cell_that_is_connecting(blob, interrupt):
    with strake.Cell() as cell:
        interrupt(lambda: cell.snapshot(blob))
        assert cell.snapshot(blob)


def test_a_handler_is_refused_the_file_whose_write_it_interrupted(name, interrupt):
    with strake.open(name, "wb", size=4096) as f:
        interrupt(lambda: pytest.raises(strake.BusyError, f.flush))
        f.write(b"data")
    assert strake.open(name).read(4) == b"data"


def test_saving_and_loading_need_no_lock_of_the_thread_pools(name, interrupt):
    with concurrent.futures.thread._global_shutdown_lock:  # as when a signal interrupts submit
        save(name, 1)
        assert load(name) == 1


def test_a_save_does_not_inherit_the_timeout_of_the_interrupted_call(name, blob, interrupt, monkeypatch):
    @interrupt
    def handler(clock=time.monotonic):
        with monkeypatch.context() as patch:
            patch.setattr(time, "monotonic", lambda: clock() + 2000)
            save(name, 1)

    strake.fsspec.StrakeFileSystem(timeout=1000).info(blob)
    assert load(name) == 1
