"""The files that the fsspec file system opens."""

from __future__ import annotations

import io
import os
from typing import Any

import fsspec
from fsspec.spec import AbstractBufferedFile

from . import _file, errors
from ._buffer import bytes_of
from ._cell import Cell, resolve
from ._diagnostics import warn
from ._file import File

# Smaller than fsspec's 5 MiB, because a request is cheap.
_BLOCK_BYTES = 256 << 10
_LINE_BYTES = 1 << 10


class _AdoptedFile(File):
    """A File that takes ownership of another open File's handle."""

    def __init__(self, file: File) -> None:
        File.__init__(self, file._handle, file.name, file._base, file.size, file._owns_handle)


class BufferedFile(_AdoptedFile, AbstractBufferedFile):  # type: ignore[misc]
    """A read-only File that reads through one of fsspec's caches. The caching wrappers replace the cache."""

    __hash__, __eq__ = object.__hash__, object.__eq__

    def __init__(
        self, fs: Any, path: str, file: File, block_size: int | str | None, cache_type: str | None,
        cache_options: dict[str, Any] | None,
    ) -> None:
        super().__init__(file)
        self.fs, self.path, self.autocommit, self.kwargs = fs, path, True, dict[str, Any]()
        self.blocksize = _BLOCK_BYTES if block_size in (None, "default") else int(block_size or 0)
        self._cache_type, self._cache_options, self._last_read_at = cache_type, cache_options, 0
        self._clear_cache()

    def _clear_cache(self) -> None:
        make = fsspec.caching.caches[self._cache_type or "readahead"]
        # The cache reads through a view of its own, so that no cycle keeps a dropped file open.
        view = File(self._handle, self.name, self._base, self.size, owns_handle=False)
        self.cache = make(
            self.blocksize, lambda start, end: view.pread(start, max(end - start, 0)), self.size,
            **(self._cache_options or {}),
        )
        self._default_cache = self.cache if self._cache_type is None else None

    def __reduce__(self) -> tuple[Any, ...]:
        _, arguments, state = super().__reduce__()
        return BufferedFile, (self.fs, self.path, File(*arguments), self.blocksize, None, None), state

    @property
    def loc(self) -> int:
        return self._position

    @property
    def closed(self) -> bool:
        return self._closed

    @closed.setter
    def closed(self, closed: bool) -> None:
        self._closed = closed

    def _fetch_range(self, start: int, end: int) -> bytes:
        return self.pread(start, max(end - start, 0))

    def _bypasses_cache(self, length: int) -> bool:
        """A block pays only for small reads that stay together, so the first read after a long seek fetches none."""
        is_far = abs(self._position - self._last_read_at) > 2 * self.blocksize
        return self.cache is self._default_cache and (length >= self.blocksize or is_far)

    def read(self, size: int | None = -1) -> bytes:
        with self._position_lock():
            length = self._clip(self._position, self.size if size is None or size < 0 else size)[1]
            bypasses, self._last_read_at = self._bypasses_cache(length), self._position
            if not length or bypasses:
                return super().read(length)
            data = self._read_cached(self._position, self._position + length)
            self._position += len(data)
            return data

    def _read_cached(self, start: int, end: int) -> bytes:
        cache = self.cache
        if not isinstance(cache, fsspec.caching.MMapCache):
            return bytes(cache._fetch(start, end))
        # This cache's own _fetch marks blocks that it failed to read or that lie past the end, and then
        # serves zeros. It also reads by name, and so mixes the versions of a tag.
        size = cache.blocksize
        missing = [n for n in range(start // size, (end - 1) // size + 1) if n not in cache.blocks]
        ranges = [(n * size, min(size, self.size - n * size)) for n in missing]
        for (at, length), data in zip(ranges, self.readv(ranges) if ranges else ()):
            cache.cache[at:at + length] = data
        cache.blocks.update(missing)
        return bytes(cache.cache[start:end])

    def readinto(self, buffer: Any) -> int:
        view = bytes_of(buffer, writable=True)
        if self._bypasses_cache(len(view)):
            self._last_read_at = self._position
            return super().readinto(buffer)
        data = self.read(len(view))
        view[:len(data)] = data
        return len(data)

    def readline(self, size: int | None = -1) -> bytes:
        limit = self.size if size is None or size < 0 else size
        line = bytearray()
        with self._position_lock(), self._handle.bounded("read"):
            while not line.endswith(b"\n") and (chunk := self.read(min(_LINE_BYTES + len(line), limit - len(line)))):
                text, newline, rest = chunk.partition(b"\n")
                line += text + newline
                self.seek(-len(rest), os.SEEK_CUR)
        return bytes(line)

    readlines = io.IOBase.readlines  # fsspec's takes no hint

    def refresh(self) -> None:
        super().refresh()
        self._clear_cache()

    def close(self) -> None:
        self.cache = self._default_cache = None
        super().close()


class _WholeVolume(_AdoptedFile):
    """An empty volume that was opened with "wb" by a caller that may expect a file to end where it stops writing."""

    _end = 0

    def pwrite(self, offset: int, data: Any, *, timeout: float | None = None) -> int:
        n = super().pwrite(offset, data, timeout=timeout)
        self._end = max(self._end, offset + n)
        return n

    def close(self) -> None:
        short = not self.closed and 0 < self._end < self.size
        super().close()
        if short:
            warn(f"{self.name} has a fixed size, so {self.size - self._end} zeros follow the {self._end} bytes written")


def open_for_writing(path: str, mode: str, size: int | str | None, cell: Cell | str | None, **options: Any) -> File:
    """Open a volume. A mode that promises an empty file is refused unless the volume is empty."""
    at, name, _ = resolve(path, cell)
    if mode == "xb" and "@" not in name:
        if size is None:
            at.volume(name)
            raise errors.ExistsError(f"{path} exists")
        at.create_volume(name, size)
    file = _file.open(path, "wb" if mode == "xb" else mode, size=size, cell=cell, **options)
    return _WholeVolume(file) if size is None and "r" not in mode else file
