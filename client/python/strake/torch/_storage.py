"""What the checkpoint writer and reader have in common: names, deadlines and handles."""

from __future__ import annotations

import contextlib
import math
import os
import re
import time
from typing import Any, TypeVar

from torch.futures import Future

from .. import errors
from .._buffer import Buffer
from .._cell import Cell, Record, resolve
from .._connection import Connection
from .._file import File
from .._handle import Handle
from .._values import StrPath
from .._wait import Independent, Wait, check_timeout

T = TypeVar("T")

CLASS = "checkpoint"
_RUN = re.compile(r"([a-z0-9][a-z0-9._-]{0,62}/)?[a-z0-9][a-z0-9._-]{0,62}")
_WITH_STEP = re.compile(r"(.*)@(?:step[-_]?)?([0-9]+)/?")


class Deadline:
    """The time by which a whole save or load must end, whichever thread makes its requests."""

    def __init__(self, timeout: float | None, what: str) -> None:
        self._timeout, self._what = timeout, what
        self._at = math.inf if timeout is None else time.monotonic() + timeout

    def wait(self) -> Wait:
        wait = Independent(self._timeout, self._what)
        wait.deadline = self._at
        return wait

    def check(self) -> None:
        if time.monotonic() >= self._at:
            raise self.wait().expired("it has not finished")


class TimedHandle(Handle):
    """A handle whose calls share one deadline."""

    def __init__(self, deadline: Deadline, cell: Cell, params: Record, method: str, exclusive: bool = False) -> None:
        self._deadline = deadline
        super().__init__(cell, params, method=method, exclusive=exclusive)

    def bounded(self, verb: str, timeout: float | None = None) -> Wait:
        if verb != "close":
            self._deadline.check()
        return self._deadline.wait()

    def as_file(self, size: int) -> File:
        return File(self, self.name, 0, size)

    def call_with(self, buffer: Buffer, method: str, **params: Any) -> Record:
        def call(connection: Connection, number: int) -> Record:
            return connection.call(method, {"handle": number, "buffer": connection.buffer_number(buffer), **params})

        return self.run(call)


class Storage:
    """A step of a run. No request uses the cell's own connection, which a signal may have interrupted."""

    step: Any
    timeout: float | None = None
    _handle: TimedHandle | None = None
    _deadline = Deadline(None, "checkpoint")  # the deadline of the save or load in progress

    def __init__(self, name: StrPath, cell: Cell | str | None, timeout: float | None) -> None:
        self.cell, self.name = _resolve_run(name, cell)
        self.timeout = self.cell.timeout if timeout is None else check_timeout(timeout)

    def __getstate__(self) -> dict[str, Any]:
        return {**self.__dict__, "_handle": None}

    def reset(self, checkpoint_id: StrPath | None = None) -> None:
        """Prepare for another save or load. checkpoint_id, if given, must name the same run and no other step."""
        self.close()
        if not checkpoint_id:
            return
        run, step = split_step(checkpoint_id)
        with contextlib.suppress(errors.InvalidArgumentError):
            cell, name = _resolve_run(run, self.cell)
            if (cell.address, name) == (self.cell.address, self.name) and step in (None, self.step):
                return
        raise errors.InvalidArgumentError(
            f"checkpoint_id is {os.fspath(checkpoint_id)!r}, but this {type(self).__name__} is for {self._what()}",
            "leave out checkpoint_id: the run and the step identify a checkpoint",
        )

    def close(self) -> None:
        """Abort a save or load that did not finish. Garbage collection does the same."""
        handle, self._handle = self._handle, None
        if handle is not None:
            with contextlib.suppress(errors.Error):  # it holds no data that could be lost
                handle.close()
            handle.cell.close()  # the handle has a connection of its own

    @classmethod
    def validate_checkpoint_id(cls, checkpoint_id: StrPath) -> bool:
        return os.fspath(checkpoint_id).startswith("strake://")

    def _what(self) -> str:
        return f"checkpoint {self.name}" + ("" if self.step is None else f" step {self.step}")

    def _run(self) -> tuple[str, str]:
        """Identify the run among those of all cells."""
        with self.cell._on_idle_connection() as cell, self._deadline.wait():
            return cell._id(), self.name

    def _request(self, deadline: Deadline, method: str, params: Record, idempotent: bool = True) -> Record:
        with self.cell._on_idle_connection() as cell, deadline.wait():
            return cell._retry(lambda connection: connection.call(method, params), idempotent)


def split_step(checkpoint_id: StrPath) -> tuple[str, int | None]:
    """Split `RUN[@step-N]`."""
    text = os.fspath(checkpoint_id)
    match = _WITH_STEP.fullmatch(text)
    return (match[1], int(match[2])) if match else (text.removesuffix("/"), None)


def _resolve_run(name: StrPath, cell: Cell | str | None) -> tuple[Cell, str]:
    with contextlib.suppress(errors.InvalidArgumentError):
        cell, run, _ = resolve(name, cell)
        if _RUN.fullmatch(run):
            return cell, run.removeprefix("default/")
    valid = "-".join(re.findall(r"[a-z0-9._-]+", os.fspath(name).removeprefix("strake://").lower())).lstrip("._-")[:63]
    raise errors.InvalidArgumentError(
        f"{os.fspath(name)!r} is not the name of a run" + (valid and f"; a valid name is {valid}"),
        "write [tenant/]run, each 1 to 63 of a-z, 0-9 and, after the first, . _ -; "
        "pass the step separately, or in a checkpoint_id as strake://run@step-N",
    )


def completed(value: T) -> Future[T]:
    future: Future[T] = Future()
    future.set_result(value)
    return future
