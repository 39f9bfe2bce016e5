"""Handles that outlive their connection, and the data requests on them."""

from __future__ import annotations

import copy
import io
import operator
import os
import struct
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, TypeVar

from . import _heap, _signals, errors
from ._buffer import Buffer, locate
from ._cell import Cell, Record
from ._connection import (
    CONCURRENT, MAX_RANGES, MAX_REQUEST_BYTES, READ, SCRATCH_BYTES, WRITE, Connection, Disconnected,
)
from ._diagnostics import is_unknown_method
from ._wait import Wait

T = TypeVar("T")
Range = tuple[int, int]  # offset and length
Placed = tuple[int, int, int]  # offset, length and position in memory

_RANGE = struct.Struct("<QQQ")
# The agent serves a read of up to this size before it looks at the next request, which is faster.
_SMALL_READ = 64 << 10


class Handle:
    """An open volume, dataset or checkpoint.

    A read-only handle opens itself again after an agent restart, a fork or pickling. An
    exclusive handle holds a lease, so it has its own connection and ends with it.

    timeout bounds the opening and each later call. It defaults to the cell's.
    """

    timeout: float | None = None  # for a handle that an earlier release has pickled

    def __init__(
        self, cell: Cell, params: Record, *, method: str = "open", exclusive: bool = False,
        timeout: float | None = None,
    ) -> None:
        self._open: tuple[Connection, int] | None = None
        self.name: str = params["name"]
        self.cell = self._acquire_cell(cell) if exclusive else cell
        self.exclusive = exclusive
        self.closed = False
        self._method, self._params, self._pid = method, params, os.getpid()
        self.timeout = cell.timeout if timeout is None else timeout
        try:
            with self.bounded("open"):
                self.info = self.cell._retry(self._attach, idempotent=not exclusive)
        except BaseException:
            if exclusive:  # the agent may yet grant the lease
                self._release_cell()
            raise
        self._params = {**params, "expect_id": self.info["id"]}

    def _acquire_cell(self, cell: Cell) -> Cell:
        return cell._separate()

    def _release_cell(self) -> None:
        self.cell.close()

    def bounded(self, verb: str, timeout: float | None = None) -> Wait:
        """Return the Wait for one call, which covers all its requests on this handle."""
        return Wait(self.timeout if timeout is None else timeout, f"{verb} {self.name}", self)

    def _attach(self, connection: Connection) -> Record:
        info = connection.call(self._method, self._params)
        if self._open is not None and self._open[0] is connection:  # another thread was faster
            connection.forget_handle(info["handle"])
        else:
            self._open = connection, info["handle"]
        return info

    def check_open(self) -> None:
        if self.closed:
            raise errors.ClosedError(f"{self.name} is closed", "open it again")

    def run(self, request: Callable[[Connection, int], T], timeout: float | None = None) -> T:
        """Call request with a connection and the handle's number on it."""
        self.check_open()
        if self._open is not None and self._open[0] in _signals.thread.using and not self.exclusive:
            return copy.copy(self).run(request, timeout)  # the copy opens itself on another connection
        with self.bounded("write" if self.exclusive else "read", timeout):
            try:
                if self._open is not None and self._open[0].alive:
                    return request(*self._open)
            except Disconnected:
                pass
            if self.exclusive:
                raise self._lost()
            # The handle was opened before, though perhaps by the process that pickled it.
            self.cell._was_connected = True
            return self.cell._retry(lambda connection: request(connection, self._number_on(connection)))

    def _number_on(self, connection: Connection) -> int:
        while True:
            current = self._open
            if current is not None and current[0] is connection:
                return current[1]
            self.check_open()
            self._attach(connection)

    def _lost(self) -> errors.Error:
        if self._pid != os.getpid():
            return errors.ClosedError(f"{self.name} is open for writing in the parent process", "write it from there")
        return errors.LeaseLostError(
            f"write {self.name}: the connection to the agent has ended, and writes that were not flushed may be lost",
            "open it again and repeat the writes since the last flush",
        )

    def data_id(self) -> str | None:
        """Identify the data. For a dataset or its samples, all copies have the same ID. A 0.6.0 agent gives None."""
        if "data_id" not in self.info:
            try:
                self.info["data_id"] = self.call("data_id")["id"]
            except errors.InvalidArgumentError as error:
                if not is_unknown_method(error):
                    raise
                self.info["data_id"] = None
        data_id: str | None = self.info["data_id"]
        return data_id

    def call(self, method: str, **params: Any) -> Record:
        return self.run(lambda connection, number: connection.call(method, {"handle": number, **params}))

    def send(
        self, connection: Connection, number: int, op: int, body: bytes, buffer: Buffer | None,
        flags: int = CONCURRENT, qos: str | None = None,
    ) -> tuple[int, bytes]:
        """Send a data request. This is for the functions that are passed to run."""
        return connection.request(
            op, body, number, 0 if buffer is None else connection.buffer_number(buffer), flags,
            connection.class_number(qos) if qos else 0,
        )

    def read(self, offset: int, length: int, qos: str | None = None, timeout: float | None = None) -> bytes:
        if length > SCRATCH_BYTES:
            whole = io.BytesIO(bytes(length))  # unlike a bytearray, it returns its bytes without a copy
            with whole.getbuffer() as view:
                self.read_into(view, [(offset, length, 0)], qos, timeout)
            return whole.getvalue()

        def request(connection: Connection, number: int) -> bytes:
            scratch = connection.take_scratch()
            try:
                flags = CONCURRENT if length > _SMALL_READ else 0
                self.send(connection, number, READ, _RANGE.pack(offset, length, 0), scratch, flags, qos)
                return scratch[:length]
            finally:
                connection.return_scratch(scratch)

        return self.run(request, timeout)

    def read_ranges(self, ranges: Sequence[Range], qos: str | None = None, timeout: float | None = None) -> list[bytes]:
        _heap.expect(sum(length for _, length in ranges))
        parts: list[list[bytes]] = [[] for _ in ranges]

        def collect(scratch: Buffer, at: int, length: int, position: int) -> None:
            parts[position >> 64].append(scratch[at:at + length])

        with self.bounded("read", timeout):
            # A range's "position" identifies it: its index is in the bits above any length.
            for batch in _batches([(*r, i << 64) for i, r in enumerate(ranges)], SCRATCH_BYTES):
                self._read_staged(batch, collect, qos)
        self.check_open()
        return [b"".join(p) for p in parts]

    def read_into(
        self, view: memoryview, ranges: Iterable[Placed], qos: str | None = None, timeout: float | None = None,
    ) -> None:
        """Read ranges into a view: directly if it lies in a Buffer, and otherwise with a copy."""
        self.check_open()
        if shared := locate(view):
            self._transfer(READ, *shared, ranges, qos, timeout)
            return

        def deliver(scratch: Buffer, at: int, length: int, position: int) -> None:
            view[position:position + length] = memoryview(scratch)[at:at + length]

        with self.bounded("read", timeout):
            for batch in _batches(ranges, SCRATCH_BYTES):
                self._read_staged(batch, deliver, qos)

    def _read_staged(
        self, batch: list[Placed], deliver: Callable[[Buffer, int, int, int], None], qos: str | None,
    ) -> None:
        staged = pack((offset, length) for offset, length, _ in batch)

        def request(connection: Connection, number: int) -> None:
            scratch = connection.take_scratch()
            try:
                self.send(connection, number, READ, _encode(staged, 0), scratch, _flags(staged), qos)
                for (_, length, at), (_, _, position) in zip(staged, batch):
                    deliver(scratch, at, length, position)
            finally:
                connection.return_scratch(scratch)

        self.run(request)

    def _transfer(
        self, op: int, buffer: Buffer, base: int, ranges: Iterable[Placed], qos: str | None, timeout: float | None,
    ) -> None:
        with self.bounded("write" if op == WRITE else "read", timeout):
            for batch in _batches(ranges, MAX_REQUEST_BYTES):
                body, flags = _encode(batch, base), _flags(batch)
                self.run(lambda connection, number: self.send(connection, number, op, body, buffer, flags, qos))

    def write(self, view: memoryview, offset: int, timeout: float | None = None) -> None:
        if shared := locate(view):
            self._transfer(WRITE, *shared, [(offset, len(view), 0)], None, timeout)
            return

        def request(connection: Connection, number: int) -> None:
            scratch = connection.take_scratch()
            try:
                for at in range(0, len(view), SCRATCH_BYTES):
                    part = view[at:at + SCRATCH_BYTES]
                    scratch[:len(part)] = part
                    body = _RANGE.pack(offset + at, len(part), 0)
                    self.send(connection, number, WRITE, body, scratch)
            finally:
                connection.return_scratch(scratch)

        self.run(request, timeout)

    def close(self) -> None:
        """Close the handle. An exclusive one flushes first, and raises an error if it cannot."""
        if self.closed:
            return
        self.closed = True
        current, self._open = self._open, None
        try:
            if current is not None:
                with self.bounded("close"):
                    current[0].call("close", {"handle": current[1]})
        except (errors.DeadlineError, errors.BusyError):
            if self.exclusive:
                raise
            if current is not None:  # the request may not have been sent
                current[0].forget_handle(current[1])
        except Disconnected:
            if self.exclusive and self._pid == os.getpid():
                raise self._lost() from None
        finally:
            if self.exclusive:
                self._release_cell()

    def __del__(self) -> None:
        # An exclusive handle's connection is collected with it. The agent then flushes and closes
        # the handle.
        if self._open is not None and not self.exclusive:
            self._open[0].forget_handle(self._open[1])

    def __getstate__(self) -> dict[str, Any]:
        if self.exclusive:
            raise TypeError(f"cannot pickle {self.name}, which is open for writing")
        return {**self.__dict__, "_open": None}


def pack(ranges: Iterable[Range]) -> list[Placed]:
    """Lay ranges out back to back from position 0."""
    placed, at = [], 0
    for offset, length in ranges:
        placed.append((offset, length, at))
        at += length
    return placed


def integer(what: str, value: int) -> int:
    """Return a nonnegative int for anything that can serve as an index."""
    value = operator.index(value)
    if value < 0:
        raise errors.InvalidArgumentError(f"{what} {value} is negative")
    return value


def _batches(ranges: Iterable[Placed], max_bytes: int) -> Iterator[list[Placed]]:
    """Group ranges into requests, splitting those that do not fit and dropping empty ones."""
    batch: list[Placed] = []
    room = max_bytes
    for offset, length, at in ranges:
        while length:
            n = length if length < room else room
            batch.append((offset, n, at))
            offset, length, at, room = offset + n, length - n, at + n, room - n
            if not room or len(batch) == MAX_RANGES:
                yield batch
                batch, room = [], max_bytes
    if batch:
        yield batch


def _encode(batch: list[Placed], base: int) -> bytes:
    return b"".join([_RANGE.pack(offset, length, base + at) for offset, length, at in batch])


def _flags(batch: list[Placed]) -> int:
    return 0 if len(batch) == 1 and batch[0][1] <= _SMALL_READ else CONCURRENT
