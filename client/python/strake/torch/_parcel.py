"""Passes a DataLoader's batches from its workers to the trainer through shared memory.

PyTorch does that only for tensors. It pickles all else, such as bytes and NumPy arrays, into a pipe.
That copies each byte five more times, mostly on the trainer's own thread.

A worker wraps each collated batch in a Parcel. When the loader's queue pickles that, the batch's pickle
goes into a slot of memory that both processes keep mapped, and only the slot's name goes through the pipe.
The trainer unpickles the batch straight from the slot, so it gets the same objects as without this module.
"""

from __future__ import annotations

import mmap
import multiprocessing
import os
import pickle
import sys
import threading
import types
import uuid
import weakref
from collections.abc import Callable
from multiprocessing.reduction import DupFd, ForkingPickler
from typing import Any

from torch.utils.data import get_worker_info

from .. import _heap, _memfd

_SMALL_BYTES = 64 << 10  # a shorter pickle fits into the pipe's buffer
_PROTOCOL = 4  # the pickler hands large bytes objects over without a copy, and makes no views of arrays
_HEADER_BYTES = 64  # a slot's first byte is 1 until the trainer has taken its batch

# In the trainer: the slots of each worker, by their numbers.
_mapped: dict[str, dict[int, mmap.mmap]] = {}
os.register_at_fork(after_in_child=_mapped.clear)


def use_in_worker() -> None:
    """Make the loader that is fetching from a dataset pass its batches in parcels, if this is its worker process."""
    if get_worker_info() is None or threading.current_thread() is not threading.main_thread():
        return
    frame = sys._getframe(1)
    while (caller := frame.f_back) is not None:
        if caller.f_code.co_name == "_worker_loop":
            fetcher: Any = frame.f_locals.get("self") if frame.f_code.co_name == "fetch" else None
            if hasattr(fetcher, "collate_fn") and not isinstance(fetcher.collate_fn, _Packer):
                fetcher.collate_fn = _Packer(fetcher.collate_fn)
            return
        frame = caller


class _Packer:
    """A collate_fn whose results are parcels."""

    def __init__(self, collate: Callable[[Any], Any]) -> None:
        self._collate = collate

    def __call__(self, samples: Any) -> Parcel:
        return Parcel(self._collate(samples))


class Parcel:
    """A batch on its way out of a worker. Unpickling returns the batch itself."""

    def __init__(self, batch: Any) -> None:
        self._batch = batch

    def __reduce__(self) -> tuple[Any, ...]:
        chunks: list[bytes] = []
        file: Any = types.SimpleNamespace(write=chunks.append)
        ForkingPickler(file, _PROTOCOL).dump(self._batch)
        size = sum(map(len, chunks))
        if size < _SMALL_BYTES:
            return pickle.loads, (b"".join(chunks),)
        number, memory, descriptor = _outbox.claim(size)
        memory.seek(_HEADER_BYTES)
        for chunk in chunks:
            memory.write(chunk)
        return _take, (_outbox.name, os.getpid(), number, descriptor, size)


class _Outbox:
    """A worker's slots. It needs one for each batch that the loader fetches ahead. Only the queue's thread uses it."""

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        self.name = uuid.uuid4().hex
        self._slots: dict[int, mmap.mmap] = {}

    def claim(self, size: int) -> tuple[int, mmap.mmap, Any]:
        """Return the number and memory of a slot for size bytes, and its descriptor if the slot is new."""
        number = next((n for n, memory in self._slots.items() if not memory[0]), len(self._slots))
        descriptor = None
        if number not in self._slots or len(self._slots[number]) < _HEADER_BYTES + size:
            fd = _memfd.create(2 * size)  # pages that are never touched cost nothing
            try:
                self._slots[number], descriptor = mmap.mmap(fd, 0), DupFd(fd)
            finally:
                os.close(fd)
        self._slots[number][0] = 1
        return number, self._slots[number], descriptor


_outbox = _Outbox()
os.register_at_fork(after_in_child=_outbox.reset)


def _take(outbox: str, pid: int, number: int, descriptor: Any, size: int) -> Any:
    """Return the batch in a slot, and give the slot back to its worker."""
    slots = _mapped.get(outbox) or _add_outbox(outbox, pid)
    if descriptor is not None:
        with open(descriptor.detach(), "r+b", buffering=0) as file:
            slots[number] = mmap.mmap(file.fileno(), 0)
    _heap.expect(2 * size)  # the previous batch is usually still alive
    try:
        with memoryview(slots[number])[_HEADER_BYTES:][:size] as pickled:
            return pickle.loads(pickled)
    finally:
        slots[number][0] = 0


def _add_outbox(outbox: str, pid: int) -> dict[int, mmap.mmap]:
    """Begin to keep a worker's slots, until its loader has let go of it."""
    for worker in multiprocessing.active_children():
        if worker.pid == pid:
            weakref.finalize(worker, _mapped.pop, outbox, None)
    return _mapped.setdefault(outbox, {})
