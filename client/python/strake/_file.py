"""File objects for volumes, snapshots and the files of datasets."""

from __future__ import annotations

import contextlib
import io
import operator
import os
import threading
from collections.abc import Iterable
from typing import Any, overload

from . import errors
from ._buffer import bytes_of
from ._cell import Cell, resolve
from ._connection import FLUSH
from ._handle import Handle, Range, integer, pack
from ._values import StrPath
from ._wait import Wait

_LINE_CHUNK = 16 << 10


def open(
    name: StrPath, mode: str = "rb", *, size: int | str | None = None, force: bool = False, qos: str | None = None,
    timeout: float | None = None, cell: Cell | str | None = None,
) -> File:
    """Open `volume`, `volume@snapshot` or `dataset@tag/path`, with or without `strake://`.

    mode is "rb" to read, or "r+b" to read and write in place. "wb" is like "r+b", but refuses a volume that
    holds data. If size is given, a volume that does not exist is created. force fences the volume's current writer.
    qos is the QoS class, and timeout bounds the opening and each later call, in seconds.
    """
    if mode not in ("rb", "r+b", "rb+", "wb", "w+b", "wb+"):
        raise errors.InvalidArgumentError(
            f"open {name}: mode {mode!r} is not supported",
            'use "rb" or "r+b"; for text, wrap the file in io.TextIOWrapper',
        )
    write = mode != "rb"
    cell, volume, path = resolve(name, cell)
    if write and "@" in volume:
        raise errors.ReadOnlyError(f"open {name}: a snapshot cannot be written", "clone it to get a writable volume")
    with Wait(cell.timeout if timeout is None else timeout, f"open {volume}"):
        if path:
            handle = Handle(cell, {"name": volume, "dataset": True, "class": qos}, timeout=timeout)
            return File(handle, f"{volume}/{path}", *find_file(handle, path))
        if write and size is not None:
            with contextlib.suppress(errors.ExistsError):
                cell.create_volume(volume, size)
        params = {"name": volume, "write": write, "force": force, "class": qos}
        handle = Handle(cell, params, exclusive=write, timeout=timeout)
        file = File(handle, volume, 0, handle.info["size"])
        try:
            if "w" in mode and not handle.call("empty")["empty"]:
                raise errors.ReadOnlyError(
                    f"open {name}: mode {mode!r} needs an empty volume, and this one holds data",
                    f'mode "r+b" writes in place; to start over, run `strake volume rm {volume}` and create it again',
                )
        except BaseException:
            file.close()
            raise
        return file


def find_file(dataset: Handle, path: str) -> Range:
    """Return where a dataset keeps a file. Symbolic links are followed."""
    entry = dataset.call("dataset.lookup", path=path, follow=True)
    if entry["type"] != "file":
        raise errors.InvalidArgumentError(f"{dataset.name}/{path} is a {entry['type']}, not a file")
    return entry["offset"], entry["size"]


class File(io.RawIOBase):
    """An unbuffered binary file of a fixed size. Reads are short only at the end.

    pread, preadinto, readv and pwrite leave the position alone and run in parallel. Their qos
    and timeout override those of open. A read-only File can be pickled.
    """

    def __init__(self, handle: Handle, name: str, base: int, size: int, owns_handle: bool = True) -> None:
        self._handle, self._base, self._owns_handle = handle, base, owns_handle
        self._position = 0
        self._locks: dict[int, threading.RLock] = {}
        self._closed = False
        self.name = name
        self.size = size
        self.mode = "rb+" if handle.exclusive else "rb"

    def __repr__(self) -> str:
        return f"<strake.File {self.name!r} mode={self.mode!r}>"

    def __reduce__(self) -> tuple[Any, ...]:
        self._check_open()
        return File, (self._handle, self.name, self._base, self.size, False), {"_position": self._position}

    def _position_lock(self) -> threading.RLock:
        # Each process has its own, because a fork may happen while a thread holds the parent's.
        pid = os.getpid()
        return self._locks.get(pid) or self._locks.setdefault(pid, threading.RLock())

    def _check_open(self) -> None:
        if self._closed:
            raise errors.ClosedError(f"{self.name} is closed", "open it again")

    def _clip(self, offset: int, length: int) -> Range:
        """Return the part of a range that lies in the file, as a range of the volume."""
        self._check_open()
        offset = min(integer("offset", offset), self.size)
        return self._base + offset, min(integer("length", length), self.size - offset)

    def _translate(self, offset: int, length: int) -> Range:
        """Return a range of the file as a range of the volume."""
        offset, length = operator.index(offset), operator.index(length)
        if offset < 0 or length < 0:
            raise errors.InvalidArgumentError(f"{self.name}: offset {offset} or length {length} is negative")
        if offset + length > self.size:
            raise errors.OutOfRangeError(f"{length} bytes at {offset} pass the end of {self.name} at {self.size}")
        return self._base + offset, length

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def writable(self) -> bool:
        return self._handle.exclusive

    def tell(self) -> int:
        self._check_open()
        return self._position

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        self._check_open()
        if whence not in (os.SEEK_SET, os.SEEK_CUR, os.SEEK_END):
            raise errors.InvalidArgumentError(f"whence {whence} is not supported")
        with self._position_lock():
            self._position = integer("position", (0, self._position, self.size)[whence] + offset)
            return self._position

    def read(self, size: int | None = -1) -> bytes:
        with self._position_lock():
            data = self.pread(self._position, self.size if size is None or size < 0 else size)
            self._position += len(data)
            return data

    def readall(self) -> bytes:
        return self.read()

    def readline(self, size: int | None = -1) -> bytes:
        limit = self.size if size is None or size < 0 else size
        line = bytearray()
        with self._position_lock(), self._handle.bounded("read"):
            while chunk := self.pread(self._position + len(line), min(_LINE_CHUNK, limit - len(line))):
                text, newline, _ = chunk.partition(b"\n")
                line += text + newline
                if newline:
                    break
            self._position += len(line)
        return bytes(line)

    def readinto(self, buffer: Any) -> int:
        with self._position_lock():
            n = self.preadinto(self._position, buffer)
            self._position += n
            return n

    def pread(self, offset: int, length: int, *, qos: str | None = None, timeout: float | None = None) -> bytes:
        """Return up to length bytes at offset."""
        offset, length = self._clip(offset, length)
        return self._handle.read(offset, length, qos, timeout) if length else b""

    def preadinto(self, offset: int, buffer: Any, *, qos: str | None = None, timeout: float | None = None) -> int:
        """Fill a writable bytes-like object or a CPU tensor from offset, and return the bytes read."""
        view = bytes_of(buffer, writable=True)
        offset, length = self._clip(offset, len(view))
        self._handle.read_into(view, [(offset, length, 0)], qos, timeout)
        return length

    @overload
    def readv(
        self, ranges: Iterable[Range], into: None = None, *, qos: str | None = None, timeout: float | None = None,
    ) -> list[bytes]: ...

    @overload
    def readv(
        self, ranges: Iterable[Range], into: Any, *, qos: str | None = None, timeout: float | None = None,
    ) -> list[memoryview]: ...

    def readv(
        self, ranges: Iterable[Range], into: Any = None, *, qos: str | None = None, timeout: float | None = None,
    ) -> list[bytes] | list[memoryview]:
        """Read (offset, length) ranges in one batch. A range that passes the end is an error.

        With into, store them back to back in that buffer and return views of it.
        """
        self._check_open()
        wanted = [self._translate(offset, length) for offset, length in ranges]
        if into is None:
            return self._handle.read_ranges(wanted, qos, timeout)
        view, needed = bytes_of(into, writable=True), sum(length for _, length in wanted)
        if needed > len(view):
            raise errors.InvalidArgumentError(
                f"read {self.name}: the buffer has {len(view)} bytes, and {needed} are needed", "use a larger buffer",
            )
        placed = pack(wanted)
        self._handle.read_into(view, placed, qos, timeout)
        return [view[at:at + length] for _, length, at in placed]

    def write(self, data: Any) -> int:
        with self._position_lock():
            n = self.pwrite(self._position, data)
            self._position += n
            return n

    def pwrite(self, offset: int, data: Any, *, timeout: float | None = None) -> int:
        """Write all of data at offset. It is durable after flush or close."""
        self._check_open()
        if not self.writable():
            raise errors.ReadOnlyError(f"{self.name} is open for reading", 'open the volume with mode "r+b"')
        view = bytes_of(data, writable=False)
        self._handle.write(view, self._translate(offset, len(view))[0], timeout)
        return len(view)

    def flush(self) -> None:
        """Make all completed writes durable."""
        self._check_open()
        if self.writable():
            self._handle.run(lambda connection, number: self._handle.send(connection, number, FLUSH, b"", None))

    def refresh(self) -> None:
        """Catch up with a volume's size, and with what its writer has flushed since it was opened."""
        self._check_open()
        if "@" not in self.name:
            self.size = self._handle.call("stat", refresh=True)["size"]

    @property
    def closed(self) -> bool:
        return self._closed

    def close(self) -> None:
        """Flush and close the file."""
        was_closed, self._closed = self._closed, True
        if self._owns_handle and not was_closed:
            self._handle.close()

    def __del__(self) -> None:
        """Leave the cleanup to the handle, because a finalizer must not wait for the agent."""
