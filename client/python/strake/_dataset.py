"""Datasets that `strake dataset import` made."""

from __future__ import annotations

import itertools
import operator
import os
import struct
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, fields
from typing import Any, overload

from . import _heap, errors
from ._buffer import Buffer, bytes_of, locate
from ._cell import Cell, Record, resolve
from ._connection import CONCURRENT, MAX_RANGES, READ_SAMPLES, SCRATCH_BYTES, STALL, Connection
from ._file import File, find_file
from ._handle import Handle
from ._values import StrPath, inner_path

_ITERATION_BATCH = 64


@dataclass(frozen=True)
class Entry:
    """A file, directory or symbolic link in a dataset."""

    path: str
    type: str  # "file", "directory" or "symlink"
    size: int
    mode: int  # permission bits
    mtime: int  # Unix seconds
    sample: int | None = None  # a file's index
    target: str | None = None  # a link's target
    first_sample: int = 0  # the files below a directory have consecutive indexes from here
    samples: int = 0  # how many they are


def _entry(record: Record) -> Entry:
    return Entry(**{field.name: record[field.name] for field in fields(Entry) if field.name in record})


class Dataset:
    """The regular files of `dataset@tag` as a sequence of bytes, in the order of their names.

    qos is the QoS class, and timeout bounds the opening and each later call, in seconds. A Dataset
    can be pickled and used after a fork.
    """

    def __init__(
        self, name: StrPath, *, qos: str | None = None, timeout: float | None = None, cell: Cell | str | None = None,
    ) -> None:
        self.cell, tag, path = resolve(name, cell)
        if path:
            raise errors.InvalidArgumentError(f"{name} names a path in a dataset", f"open {tag}")
        self._handle = Handle(self.cell, {"name": tag, "dataset": True, "class": qos}, timeout=timeout)
        self._length: int = self._handle.info.get("samples", 0)

    def __repr__(self) -> str:
        return f"strake.Dataset({self._handle.name!r})"

    def __enter__(self) -> Dataset:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def close(self) -> None:
        """Close the dataset and the files that were opened from it."""
        self._handle.close()

    def __len__(self) -> int:
        return self._length

    @overload
    def __getitem__(self, index: int) -> bytes: ...

    @overload
    def __getitem__(self, index: slice) -> list[bytes]: ...

    def __getitem__(self, index: int | slice) -> bytes | list[bytes]:
        if isinstance(index, slice):
            return self.read_batch(range(self._length)[index])
        return self.read_batch([index])[0]

    def __iter__(self) -> Iterator[bytes]:
        for first in range(0, self._length, _ITERATION_BATCH):
            yield from self[first:first + _ITERATION_BATCH]

    def __contains__(self, path: object) -> bool:
        """Return whether a path names a file, or a link to one."""
        if not isinstance(path, (str, os.PathLike)):
            raise TypeError(f"`in` takes the path of a file, not {type(path).__name__}")
        try:
            return self.stat(path).type == "file"
        except (errors.NotFoundError, errors.InvalidArgumentError):
            return False

    def _number(self, index: int) -> int:
        index = operator.index(index)
        if not -self._length <= index < self._length:
            raise errors.OutOfRangeError(f"{self._handle.name} has {self._length} files, and none has index {index}")
        return index % self._length

    def name(self, index: int) -> str:
        """Return the path of a file."""
        return str(self._handle.call("dataset.lookup", sample=self._number(index))["path"])

    def names(self, start: int = 0, stop: int | None = None) -> Iterator[str]:
        """Yield the paths of the files from index start up to stop."""
        start, stop, _ = slice(start, stop).indices(self._length)
        while start < stop:
            page = self._handle.call("dataset.names", first=start, count=stop - start)["names"]
            yield from page
            start += len(page)

    def stat(self, path: StrPath, *, follow_symlinks: bool = True) -> Entry:
        """Describe a path. The root is ""."""
        return _entry(self._handle.call("dataset.lookup", path=inner_path(path), follow=follow_symlinks))

    def scandir(self, path: StrPath = "") -> Iterator[Entry]:
        """Yield a directory's entries: subdirectories and links first, then files."""
        after = ""
        while True:
            page = self._handle.call("dataset.list", path=inner_path(path), after=after)
            yield from map(_entry, page["entries"])
            if not (after := page["next"]):
                return

    def open(self, path: StrPath) -> File:
        """Open a file for reading."""
        path = inner_path(path)
        return File(self._handle, f"{self._handle.name}/{path}", *find_file(self._handle, path), owns_handle=False)

    def read(self, path: StrPath) -> bytes:
        """Return a file's content."""
        with self._handle.bounded("read"):
            return self.open(path).read()

    @overload
    def read_batch(self, indices: Iterable[int], into: None = None, *, stall: bool = False) -> list[bytes]: ...

    @overload
    def read_batch(self, indices: Iterable[int], into: Any, *, stall: bool = False) -> list[memoryview]: ...

    def read_batch(
        self, indices: Iterable[int], into: Any = None, *, stall: bool = False,
    ) -> list[bytes] | list[memoryview]:
        """Read many files with one request.

        With into, store them back to back in that buffer and return views of it. stall counts
        the request's duration as time that training waited for data.
        """
        self._handle.check_open()
        numbers = [self._number(index) for index in indices]
        flags = CONCURRENT | (STALL if stall else 0)
        batches = [numbers[first:first + MAX_RANGES] for first in range(0, len(numbers), MAX_RANGES)]
        if into is None:
            with self._handle.bounded("read"):
                return [sample for batch in batches for sample in self._read_bytes(batch, flags)]
        view = bytes_of(into, writable=True)
        lengths: list[int] = []
        with self._handle.bounded("read"):
            for batch in batches:
                lengths += self._read_into(batch, view[sum(lengths):], flags)
        return [view[end - length:end] for end, length in zip(itertools.accumulate(lengths), lengths)]

    def _request(
        self, connection: Connection, handle: int, numbers: Sequence[int], buffer: Buffer, at: int, room: int,
        flags: int,
    ) -> Sequence[int]:
        """Read files into a buffer, and return their lengths."""
        body = struct.pack(f"<{len(numbers) + 2}Q", at, room, *numbers)
        reply = self._handle.send(connection, handle, READ_SAMPLES, body, buffer, flags)[1]
        return struct.unpack(f"<{len(numbers)}Q", reply)

    def _read_bytes(self, numbers: Sequence[int], flags: int) -> list[bytes]:
        def request(connection: Connection, handle: int) -> list[bytes]:
            scratch = connection.take_scratch()
            try:
                lengths = self._request(connection, handle, numbers, scratch, 0, SCRATCH_BYTES, flags)
                _heap.expect(sum(lengths))
                return [scratch[end - length:end] for end, length in zip(itertools.accumulate(lengths), lengths)]
            finally:
                connection.return_scratch(scratch)

        try:
            return self._handle.run(request)
        except errors.TooLargeError:
            pass
        if len(numbers) == 1:
            entry = self._handle.call("dataset.lookup", sample=numbers[0])
            return [self._handle.read(entry["offset"], entry["size"])]
        half = len(numbers) // 2
        return self._read_bytes(numbers[:half], flags) + self._read_bytes(numbers[half:], flags)

    def _read_into(self, numbers: Sequence[int], view: memoryview, flags: int) -> Sequence[int]:
        if shared := locate(view):
            try:
                return self._handle.run(lambda c, handle: self._request(c, handle, numbers, *shared, len(view), flags))
            except errors.TooLargeError as error:
                raise errors.InvalidArgumentError(error.message, error.hint) from None
        samples = self._read_bytes(numbers, flags)
        data = b"".join(samples)
        if len(data) > len(view):
            raise errors.InvalidArgumentError(
                f"the samples have {len(data)} bytes, and the buffer has room for {len(view)}", "use a larger buffer",
            )
        view[:len(data)] = data
        return [len(sample) for sample in samples]
