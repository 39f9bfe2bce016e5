"""Tells the agent which job and process save or remove a checkpoint, in which order, and what they have loaded."""

from __future__ import annotations

import dataclasses
import functools
import itertools
import operator
import os
import threading
import warnings
import weakref
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple, TypeVar

from . import errors

T = TypeVar("T")


class Call(NamedTuple):
    """A call's sequence number within its process."""

    process: str
    number: int


@dataclasses.dataclass(frozen=True)
class History:
    """What some ranks have done, which decides whether they may save at or below a step of a run."""

    loaded: frozenset[tuple[str, str]] = frozenset()  # the runs that they have loaded from, each with its cell's ID
    coordinators: frozenset[str] = frozenset()  # the processes that have coordinated their saves

    def __or__(self, other: History) -> History:
        return History(self.loaded | other.loaded, self.coordinators | other.coordinators)


_process = os.urandom(16).hex()
_history: set[History] = set()  # adding to a set needs no lock, which a signal handler could not take
_numbers = itertools.count(1)
_of_thread: weakref.WeakKeyDictionary[threading.Thread, int] = weakref.WeakKeyDictionary()


def _forked() -> None:
    global _process
    _process = os.urandom(16).hex()
    _history.clear()


os.register_at_fork(after_in_child=_forked)


def next_call() -> Call:
    # When given only a URL, recent releases of async_save call this package only from a background
    # thread. But each call starts a thread of its own, and threads are listed in the order in which
    # they started.
    for thread in threading.enumerate():
        if thread.name.startswith("AsyncCheckpointExecutor"):
            _of_thread.setdefault(thread, next(_numbers))
    return Call(_process, _of_thread.get(threading.current_thread()) or next(_numbers))


def record(done: History) -> None:
    _history.add(done)


def history(others: Iterable[History] = ()) -> History:
    """Return what this process has done, joined with other histories."""
    return functools.reduce(operator.or_, {*_history, *others}, History())


def with_extras(request: Callable[[dict[str, Any]], T], params: dict[str, Any], **extras: Any) -> T:
    """Make a request with params and extras, or without the extras for an agent of release 0.6.0, which lacks them."""
    try:
        return request({**params, **extras})
    except errors.InvalidArgumentError as error:
        if "unknown field" not in error.message:
            raise
    return request(params)


def warn(result: dict[str, Any]) -> None:
    """Pass on the warnings in a result."""
    for text in result.get("warnings", ()):
        warnings.warn(f"strake: {text}", stacklevel=2)
