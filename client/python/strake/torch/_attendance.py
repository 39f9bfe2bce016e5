"""Detects when only one rank of a job reads data that is divided among all ranks.

A collective call would hang in just that case, so the ranks set keys in the process group's
store instead. Each opens its own connection, because a worker must not use its parent's.
"""

from __future__ import annotations

import contextlib
import datetime
import time
from collections.abc import Iterator
from typing import Any, TypeVar

import torch.distributed

from .._diagnostics import warn

T = TypeVar("T")
Address = tuple[str, int]

_STORE_TIMEOUT = datetime.timedelta(seconds=2)
_GRACE_SECONDS = 5.0  # how long a rank that has finished waits for another to begin, once in a job
_POLL_SECONDS = 0.02


def store_address() -> Address | None:
    """Return where the process group's store listens, if it is a TCPStore."""
    try:
        store: Any = torch.distributed.distributed_c10d._get_default_store()
        while isinstance(store, torch.distributed.PrefixStore):
            store = store.underlying_store
        return store.host, store.port
    except (AttributeError, RuntimeError, ValueError):
        return None


def warn_if_alone(samples: Iterator[T], address: Address, data: int, rank: int, message: str) -> Iterator[T]:
    """Yield the samples, and then warn if no other rank has begun the same data. A failure of the store is ignored."""
    first, settled = f"strake/{data}/first", f"strake/{data}/settled"
    store: Any = None
    with contextlib.suppress(RuntimeError, TypeError):
        # A client does not use libuv, but a build without it refuses the default.
        store = torch.distributed.TCPStore(*address, timeout=_STORE_TIMEOUT, wait_for_workers=False, use_libuv=False)
        first_rank = int(store.compare_set(first, "", str(rank)))
        if first_rank != rank:
            store.add(settled, 1)
            store = None
    yield from samples
    if store is None:
        return
    with contextlib.suppress(RuntimeError):
        deadline = time.monotonic() + _GRACE_SECONDS
        while not store.add(settled, 0) and time.monotonic() < deadline:
            time.sleep(_POLL_SECONDS)
        marks = store.add(settled, 1)
        if marks == 1:
            warn(message)
