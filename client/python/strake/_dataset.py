"""Datasets that `strake dataset import` made."""

from __future__ import annotations

import contextlib
import itertools
import operator
import os
import struct
import time
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, fields
from typing import Any, Generic, TypeVar, overload

from . import _heap, _loans, errors
from ._buffer import Buffer, bytes_of, locate
from ._cell import Cell, Record, resolve
from ._connection import CONCURRENT, MAX_RANGES, READ_SAMPLES, SCRATCH_BYTES, STALL, Connection
from ._file import File, find_file
from ._handle import Handle
from ._values import StrPath, inner_path

T = TypeVar("T")

_ITERATION_BATCH = 64
# A large batch of bytes objects is read in pieces. Each is copied while the next ones are read, and while
# it is still in the processor's cache.
_PIECE_BYTES = 4 << 20
_PIECES_IN_FLIGHT = 2
_FIRST_SAMPLES = 16  # how many a first batch reads to learn their size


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
    samples: int = 0  # the number of those files


def _entry(record: Record) -> Entry:
    return Entry(**{field.name: record[field.name] for field in fields(Entry) if field.name in record})


def encode_request(numbers: Sequence[int], at: int, room: int) -> bytes:
    return struct.pack(f"<{len(numbers) + 2}Q", at, room, *numbers)


def _lengths(reply: bytes) -> Sequence[int]:
    return struct.unpack(f"<{len(reply) // 8}Q", reply)


def split_copies(buffer: Buffer, at: int, reply: bytes) -> list[bytes]:
    """Copy the samples that lie back to back in a buffer, and whose lengths are in a reply."""
    ends = list(itertools.accumulate(_lengths(reply), initial=at))
    return [buffer[start:end] for start, end in zip(ends, ends[1:])]


def _cut(view: memoryview, lengths: Sequence[int]) -> list[memoryview]:
    return [view[end - length:end] for end, length in zip(itertools.accumulate(lengths), lengths)]


class BatchReader(Generic[T]):
    """The base of the classes whose handles take READ_SAMPLES requests."""

    _handle: Handle
    _mean = 0  # the mean size of a sample in the last batch, in bytes

    def _unpack(self, buffer: Buffer, at: int, reply: bytes) -> list[T]:
        """Copy the samples that a request has put into a buffer."""
        raise NotImplementedError

    def _size(self, samples: Sequence[T]) -> int:
        """Return about how many bytes the samples took in that buffer."""
        raise NotImplementedError

    def _read_large(self, number: int, flags: int) -> T:
        """Read a sample that the scratch buffer has no room for."""
        raise NotImplementedError

    def _read_copies(self, numbers: Sequence[int], flags: int) -> list[T]:
        if not self._mean and len(numbers) > _FIRST_SAMPLES:
            first = self._read_copies(numbers[:_FIRST_SAMPLES], flags)
            return first + self._read_copies(numbers[_FIRST_SAMPLES:], flags)
        samples, mean = None, self._mean
        if mean <= _PIECE_BYTES and len(numbers) * mean > 2 * _PIECE_BYTES:
            _heap.expect(len(numbers) * mean)
            count = _PIECE_BYTES // mean
            with contextlib.suppress(errors.TooLargeError):  # some samples are far larger than the mean
                samples = self._read_pieces([numbers[at:at + count] for at in range(0, len(numbers), count)], flags)
        samples = samples or self._read_whole(numbers, flags)
        self._mean = max(1, self._size(samples) // len(samples))
        return samples

    def _read_pieces(self, pieces: Sequence[Sequence[int]], flags: int) -> list[T]:
        room = SCRATCH_BYTES // _PIECES_IN_FLIGHT
        places = range(0, room * _PIECES_IN_FLIGHT, room)

        def request(connection: Connection, handle: int) -> list[T]:
            samples: list[T] = []
            scratch, taken, began = connection.take_scratch(), itertools.cycle(places), time.monotonic()

            def take(reply: bytes) -> None:
                samples.extend(self._unpack(scratch, next(taken), reply))

            bodies = (encode_request(piece, at, room) for piece, at in zip(pieces, itertools.cycle(places)))
            try:
                connection.pipeline(READ_SAMPLES, bodies, handle, connection.buffer_number(scratch), len(places), take)
            finally:
                connection.return_scratch(scratch)
            if flags & STALL:  # the STALL flag would count overlapping requests' time more than once
                connection.call("stall", {"seconds": time.monotonic() - began})
            return samples

        return self._handle.run(request)

    def _read_whole(self, numbers: Sequence[int], flags: int) -> list[T]:
        def request(connection: Connection, handle: int) -> list[T]:
            scratch = connection.take_scratch()
            try:
                body = encode_request(numbers, 0, SCRATCH_BYTES)
                size, reply = self._handle.send(connection, handle, READ_SAMPLES, body, scratch, flags)
                _heap.expect(size)
                return self._unpack(scratch, 0, reply)
            finally:
                connection.return_scratch(scratch)

        try:
            return self._handle.run(request)
        except errors.TooLargeError:
            pass
        if len(numbers) == 1:
            return [self._read_large(numbers[0], flags)]
        half = len(numbers) // 2
        return self._read_whole(numbers[:half], flags) + self._read_whole(numbers[half:], flags)


class Dataset(BatchReader[bytes]):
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
        """Read many files at once.

        With into, store them back to back in that buffer and return views of it. stall counts
        the call's duration as time that training waited for data.
        """
        batches, flags = self._split(indices), CONCURRENT | (STALL if stall else 0)
        if into is None:
            with self._handle.bounded("read"):
                return [sample for batch in batches for sample in self._read_copies(batch, flags)]
        view = bytes_of(into, writable=True)
        lengths: list[int] = []
        with self._handle.bounded("read"):
            for batch in batches:
                lengths += self._read_into(batch, view[sum(lengths):], flags)
        return _cut(view, lengths)

    def read_views(self, indices: Iterable[int], *, stall: bool = False) -> list[memoryview]:
        """Like read_batch, but return memoryviews, which saves a copy.

        They stay valid for as long as they, or arrays and tensors made from them, exist.
        """
        batches, flags = self._split(indices), CONCURRENT | (STALL if stall else 0)
        with self._handle.bounded("read"):
            return [sample for batch in batches for sample in self._read_views(batch, flags)]

    def _split(self, indices: Iterable[int]) -> list[list[int]]:
        """Check indices, and group them into requests."""
        self._handle.check_open()
        numbers = [self._number(index) for index in indices]
        return [numbers[first:first + MAX_RANGES] for first in range(0, len(numbers), MAX_RANGES)]

    def _request(
        self, connection: Connection, handle: int, numbers: Sequence[int], buffer: Buffer, at: int, room: int,
        flags: int,
    ) -> Sequence[int]:
        """Read files into a buffer, and return their lengths."""
        _, reply = self._handle.send(connection, handle, READ_SAMPLES, encode_request(numbers, at, room), buffer, flags)
        return _lengths(reply)

    def _unpack(self, buffer: Buffer, at: int, reply: bytes) -> list[bytes]:
        return split_copies(buffer, at, reply)

    def _size(self, samples: Sequence[bytes]) -> int:
        return sum(map(len, samples))

    def _read_large(self, number: int, flags: int) -> bytes:
        entry = self._handle.call("dataset.lookup", sample=number)
        return self._handle.read(entry["offset"], entry["size"])

    def _read_views(self, numbers: Sequence[int], flags: int) -> list[memoryview]:
        def request(connection: Connection, handle: int) -> list[memoryview]:
            scratch = connection.take_scratch()
            view = _loans.lend(connection, scratch)
            return _cut(view, self._request(connection, handle, numbers, scratch, 0, SCRATCH_BYTES, flags))

        try:
            if _loans.available():
                return self._handle.run(request)
        except errors.TooLargeError:
            pass
        if len(numbers) == 1 or not _loans.available():
            return [memoryview(bytearray(sample)) for sample in self._read_copies(numbers, flags)]
        half = len(numbers) // 2
        return self._read_views(numbers[:half], flags) + self._read_views(numbers[half:], flags)

    def _read_into(self, numbers: Sequence[int], view: memoryview, flags: int) -> Sequence[int]:
        if shared := locate(view):
            try:
                return self._handle.run(lambda c, handle: self._request(c, handle, numbers, *shared, len(view), flags))
            except errors.TooLargeError as error:
                raise errors.InvalidArgumentError(error.message, error.hint) from None
        samples = self._read_copies(numbers, flags)
        data = b"".join(samples)
        if len(data) > len(view):
            raise errors.InvalidArgumentError(
                f"the samples have {len(data)} bytes, and the buffer has room for {len(view)}", "use a larger buffer",
            )
        view[:len(data)] = data
        return [len(sample) for sample in samples]
