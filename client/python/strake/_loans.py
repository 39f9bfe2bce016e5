"""Lends scratch buffers to callers as memoryviews, and takes each back when its last view is gone."""

from __future__ import annotations

import ctypes
import os
import weakref

from ._buffer import Buffer
from ._connection import SCRATCH_BYTES, Connection

# One view keeps its whole buffer out of the pool. This bounds the memory and the descriptors of a
# program that keeps a sample of every batch.
MAX_LOANS = 16

_Memory = ctypes.c_char * SCRATCH_BYTES
_loans: set[int] = set()  # the addresses of the buffers that are lent
_forks = 0


def available() -> bool:
    """Return whether another buffer may be lent."""
    return len(_loans) < MAX_LOANS


def lend(connection: Connection, scratch: Buffer) -> memoryview:
    """Return a view of a scratch buffer. The buffer is not reused while the view, or anything made from it, exists."""
    memory = _Memory.from_buffer(scratch)
    _loans.add(scratch.address)
    weakref.finalize(memory, _take_back, connection, scratch, _forks).atexit = False
    return memoryview(memory).cast("B")


def _take_back(connection: Connection, scratch: Buffer, forks: int) -> None:
    _loans.discard(scratch.address)
    if forks == _forks:  # otherwise another process may have views of the same memory
        connection.return_scratch(scratch)


def _count_fork() -> None:
    global _forks
    _forks += 1


os.register_at_fork(before=_count_fork)
