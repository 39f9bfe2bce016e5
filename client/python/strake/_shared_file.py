"""The files that strakefs:// opens for writing."""

from __future__ import annotations

import atexit
import contextlib
import io
import os
import weakref
from collections.abc import Callable
from typing import Any

from . import errors
from ._buffer import bytes_of
from ._cell import Cell
from ._connection import FLUSH
from ._handle import Handle, integer

_BUFFER_BYTES = 1 << 20
_MAX_IDLE_CONNECTIONS = 8


class FileHandle(Handle):
    """A handle whose connection is reused for the next written file.

    A new connection is expensive, because finding an agent may require starting a process.
    """

    def _acquire_cell(self, cell: Cell) -> Cell:
        self._lender = cell
        try:
            return cell._idle.pop()
        except IndexError:
            return cell._separate()

    def _release_cell(self) -> None:
        connection, idle = self.cell._current, self._lender._idle
        if connection is None or not connection.is_idle() or len(idle) >= _MAX_IDLE_CONNECTIONS:
            self.cell.close()
        else:
            idle.append(self.cell)


class _Raw(io.RawIOBase):
    """An unbuffered file that grows. access is a mode of open, without the b."""

    def __init__(self, handle: Handle, access: str) -> None:
        self._handle, self._access = handle, access
        self.name, self.mode = handle.name, access[0] + "b" + access[1:]
        self._position: int = handle.info["size"] if access[0] == "a" else 0

    def _size(self) -> int:
        return int(self._handle.call("stat")["size"])

    def readable(self) -> bool:
        # io.BufferedRandom requires True. Programs get the real answer from _File.readable.
        return True

    def writable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def tell(self) -> int:
        return self._position

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        if whence not in (os.SEEK_SET, os.SEEK_CUR, os.SEEK_END):
            raise errors.InvalidArgumentError(f"whence {whence} is not supported")
        base = self._size() if whence == os.SEEK_END else (0, self._position)[whence]
        self._position = integer("position", base + offset)
        return self._position

    def _check_readable(self) -> None:
        if not self._access.endswith("+"):
            raise io.UnsupportedOperation("the file is not open for reading")

    def readinto(self, buffer: Any) -> int:
        self._check_readable()
        view = bytes_of(buffer, writable=True)
        n = max(min(len(view), self._size() - self._position), 0)
        self._handle.read_into(view, [(self._position, n, 0)])
        self._position += n
        return n

    def readall(self) -> bytes:
        self._check_readable()
        data = self._handle.read(self._position, max(self._size() - self._position, 0))
        self._position += len(data)
        return data

    def write(self, data: Any) -> int:
        view = bytes_of(data, writable=False)
        self._handle.write(view, self._position)
        self._position = self._size() if self._access[0] == "a" else self._position + len(view)
        return len(view)

    def truncate(self, size: int | None = None) -> int:
        size = self._position if size is None else integer("size", size)
        self._handle.call("fs.truncate", size=size)
        return size

    def commit(self) -> None:
        self._handle.run(lambda connection, number: self._handle.send(connection, number, FLUSH, b"", None))

    def close(self) -> None:
        try:
            self._handle.close()
        finally:
            super().close()


class _File(io.BufferedRandom):
    """What fsspec expects of a file. In a transaction, it has a temporary name until commit.

    It is not an io.BufferedWriter even if it only writes, because numpy 1.24 assumes that a
    BufferedWriter has a file descriptor.
    """

    raw: Any
    fs: Any
    path: str
    temporary: str | None
    _closing = False

    @property
    def autocommit(self) -> bool:
        return self.temporary is None

    def readable(self) -> bool:
        return bool(self.raw.mode.endswith("+"))

    def flush(self) -> None:
        """Make the file durable, and visible on all nodes."""
        super().flush()
        if not self._closing:  # close commits the file anyway
            self.raw.commit()

    def close(self) -> None:
        self._closing = True
        super().close()

    def commit(self) -> None:
        self.close()
        if self.temporary is not None:
            self.fs._rename(self.temporary, self.path)

    def discard(self) -> None:
        try:
            self.close()
        finally:
            if self.temporary is not None:
                self.fs.rm_file(self.temporary)

    def __del__(self, getpid: Callable[[], int] = os.getpid) -> None:
        """Close the file. Unlike io's finalizer, this one lets Python print a failure.

        getpid is bound as a default because the global name os may already be gone at exit.
        """
        if not self.closed and self.raw._handle._pid == getpid():
            self.close()


_files: weakref.WeakSet[_File] = weakref.WeakSet()


@atexit.register
def _flush_at_exit() -> None:
    """Python may never finalize a file that is still referenced. It stays open for the exit handlers that follow."""
    with contextlib.ExitStack() as flushes:  # runs all flushes, even if one fails
        for file in list(_files):
            if not file.closed and file.raw._handle._pid == os.getpid():
                flushes.callback(file.flush)


def writable_file(fs: Any, path: str, handle: Handle, access: str, temporary: str | None) -> io.BufferedIOBase:
    file = _File(_Raw(handle, access), _BUFFER_BYTES)
    file.fs, file.path, file.temporary = fs, path, temporary
    _files.add(file)
    return file
