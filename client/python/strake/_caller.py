"""Tells the agent which job and process save or remove a checkpoint, and in which order."""

from __future__ import annotations

import itertools
import os
import threading
import warnings
import weakref
from collections.abc import Callable
from typing import Any, NamedTuple, TypeVar

from . import errors

T = TypeVar("T")


class Call(NamedTuple):
    """A call's sequence number within its process."""

    process: str
    number: int


_process = os.urandom(16).hex()
_numbers = itertools.count(1)
_of_thread: weakref.WeakKeyDictionary[threading.Thread, int] = weakref.WeakKeyDictionary()


def _forked() -> None:
    global _process
    _process = os.urandom(16).hex()


os.register_at_fork(after_in_child=_forked)


def next_call() -> Call:
    # When given only a URL, recent releases of async_save call this package only from a background
    # thread. But each call starts a thread of its own, and threads are listed in the order in which
    # they started.
    for thread in threading.enumerate():
        if thread.name.startswith("AsyncCheckpointExecutor"):
            _of_thread.setdefault(thread, next(_numbers))
    return Call(_process, _of_thread.get(threading.current_thread()) or next(_numbers))


def with_extras(request: Callable[[dict[str, Any]], T], params: dict[str, Any], **extras: Any) -> T:
    """Make a request with params and extras, or without the extras if the agent is too old for them."""
    try:
        return request({**params, **extras})
    except errors.InvalidArgumentError as error:
        if "unknown field" not in error.message:
            raise
    warnings.warn(
        "the strake agent is older than this package: it orders checkpoints by when their writing began, "
        "and frees those of other jobs for good; upgrade it",
    )
    return request(params)


def warn(result: dict[str, Any]) -> None:
    """Pass on the warnings in a result."""
    for text in result.get("warnings", ()):
        warnings.warn(f"strake: {text}", stacklevel=2)
