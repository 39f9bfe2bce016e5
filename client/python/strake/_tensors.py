"""Moves tensors between files and any device by large requests.

Data passes through two buffers in turn, so that the I/O of one overlaps the copy of the other.
"""

from __future__ import annotations

import contextlib
import itertools
import math
import os
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field

import torch

from . import errors
from ._buffer import Buffer
from ._file import File
from ._handle import Placed
from ._signals import Task

STAGE_BYTES = 32 << 20
# Reading this many unwanted bytes between two rows costs less than another range.
MAX_GAP = 8 << 10
ALIGNMENT = 64

Shape = tuple[int, ...]


@dataclass(frozen=True)
class Stored:
    """A row-major tensor in a file."""

    file: File
    offset: int
    dtype: torch.dtype
    shape: Shape


@dataclass(frozen=True)
class Load:
    """Asks to fill target with the part of source that begins at starts. done is called afterwards."""

    source: Stored
    starts: Shape
    target: torch.Tensor
    done: Callable[[], None] = lambda: None


@dataclass(frozen=True)
class _Piece:
    """A part of a Load that fits a buffer. It reads a box that may be wider than its target."""

    source: Stored
    box_starts: Shape
    box: Shape
    wanted: tuple[slice, ...]  # within the box
    target: torch.Tensor

    @property
    def nbytes(self) -> int:
        return math.prod(self.box) * self.source.dtype.itemsize

    def ranges(self, at: int) -> Iterator[Placed]:
        shape, strides = self.source.shape, _strides(self.source)
        last = max((d for d in range(len(shape)) if self.box[d] != shape[d]), default=0)
        run = math.prod(self.box[last:]) * self.source.dtype.itemsize
        first = self.source.offset + sum(start * stride for start, stride in zip(self.box_starts, strides))
        for steps in itertools.product(*(range(0, self.box[d] * strides[d], strides[d]) for d in range(last))):
            yield first + sum(steps), run, at
            at += run


@dataclass
class _Batch:
    """Pieces of one file that fit a buffer together, each with its position there."""

    pieces: list[tuple[_Piece, int]] = field(default_factory=list)
    done: list[Callable[[], None]] = field(default_factory=list)
    nbytes: int = 0

    def read(self, buffer: Buffer) -> None:
        if self.pieces:
            file = self.pieces[0][0].source.file
            ranges = itertools.chain.from_iterable(piece.ranges(at) for piece, at in self.pieces)
            file._handle.read_into(buffer.view(), ((*file._translate(offset, n), at) for offset, n, at in ranges))

    def deliver(self, buffer: Buffer) -> None:
        for piece, at in self.pieces:
            target, source = piece.target, _staged(buffer, piece.source.dtype, piece.box, at, piece.target)
            if target.dtype == source.dtype:
                target, source = _as_integers(target), _as_integers(source)
            target.copy_(source[piece.wanted])
        for done in self.done:
            done()


def _staged(buffer: Buffer, dtype: torch.dtype, shape: Shape, at: int, other: torch.Tensor) -> torch.Tensor:
    """Return a part of a buffer, for a copy to or from other."""
    if other.is_cuda:
        buffer.pin(other.device)
    return buffer.tensor(dtype, shape, at, pin=False)


def _as_integers(tensor: torch.Tensor) -> torch.Tensor:
    """Return a view of a tensor that torch can copy. It has no kernels for several of its narrow types."""
    narrow = {1: torch.uint8, 2: torch.int16}.get(tensor.dtype.itemsize)
    return tensor if narrow is None or tensor.is_neg() else tensor.view(narrow)


def align(n: int) -> int:
    return -(-n // ALIGNMENT) * ALIGNMENT


def _strides(source: Stored) -> list[int]:
    return [math.prod(source.shape[d + 1:]) * source.dtype.itemsize for d in range(len(source.shape))]


def _pieces(source: Stored, starts: Shape, target: torch.Tensor) -> Iterator[_Piece]:
    box_starts, box, strides = list(starts), list(target.shape), _strides(source)
    for d in range(len(box) - 1, 0, -1):
        if (source.shape[d] - box[d]) * strides[d] > MAX_GAP:
            break
        box_starts[d], box[d] = 0, source.shape[d]
    wanted = tuple(slice(s - b, s - b + n) for s, b, n in zip(starts, box_starts, target.shape))
    piece = _Piece(source, tuple(box_starts), tuple(box), wanted, target)
    if piece.nbytes <= STAGE_BYTES:
        yield piece
        return
    d = next(d for d, n in enumerate(target.shape) if n > 1)
    step = max(min(box[d] * STAGE_BYTES // piece.nbytes, target.shape[d] - 1), 1)
    for first in range(0, target.shape[d], step):
        part = target.narrow(d, first, min(step, target.shape[d] - first))
        yield from _pieces(source, (*starts[:d], starts[d] + first, *starts[d + 1:]), part)


def _batches(loads: Iterable[Load]) -> Iterator[_Batch]:
    batch = _Batch()
    for load in loads:
        shape, lengths = load.source.shape, tuple(load.target.shape)
        if len(shape) != len(lengths) or any(s + n > size for s, n, size in zip(load.starts, lengths, shape)):
            raise errors.InvalidArgumentError(f"a tensor of shape {shape} has no part {lengths} at {load.starts}")
        for piece in _pieces(load.source, load.starts, load.target) if load.target.numel() else ():
            other_file = batch.pieces and batch.pieces[0][0].source.file is not load.source.file
            if other_file or batch.nbytes + piece.nbytes > STAGE_BYTES:
                yield batch
                batch = _Batch()
            batch.pieces.append((piece, batch.nbytes))
            batch.nbytes = align(batch.nbytes + piece.nbytes)
        batch.done.append(load.done)
    yield batch


class Reader:
    """Loads tensors, and keeps its buffers between calls."""

    def __init__(self) -> None:
        # The buffers that no call is using, by process: a forked child shares their memory with its parent.
        self._idle: dict[int, tuple[Buffer, Buffer]] = {}

    def load(self, loads: Iterable[Load]) -> None:
        previous: tuple[_Batch, Buffer] | None = None
        buffers = self._idle.pop(os.getpid(), None) or (Buffer(STAGE_BYTES), Buffer(STAGE_BYTES))
        with torch.no_grad():
            for batch, buffer in zip(_batches(loads), itertools.cycle(buffers)):
                if previous:
                    reading = Task(batch.read, buffer)
                    previous[0].deliver(previous[1])
                    reading.wait()
                else:
                    batch.read(buffer)
                previous = batch, buffer
            if previous:
                previous[0].deliver(previous[1])
        self._idle[os.getpid()] = buffers


class Writer:
    """Appends tensors to a file from offset 0. The data is written when the with block has ended."""

    def __init__(self, file: File) -> None:
        self._file = file
        self._filling, self._other = Buffer(STAGE_BYTES), Buffer(STAGE_BYTES)
        self._start = 0  # where _filling goes in the file
        self._used = 0
        self._writing: Task | None = None

    def __enter__(self) -> Writer:
        return self

    def __exit__(self, failure: object, *rest: object) -> None:
        if failure is None:
            self._wait()
            self._file.pwrite(self._start, self._filling.view(0, self._used))
        else:
            with contextlib.suppress(errors.Error):
                self._wait()

    def append(self, tensor: torch.Tensor) -> int:
        """Store a tensor's elements in row-major order, and return their offset."""
        self._used = align(self._used)
        offset = self._start + self._used
        if not tensor.numel():
            return offset
        dense = _as_integers(tensor.detach().resolve_conj().resolve_neg()).contiguous()
        rest = dense.as_strided((dense.numel(),), (1,)).view(torch.uint8)
        while len(rest):
            if self._used == STAGE_BYTES:
                self._send()
            n = min(len(rest), STAGE_BYTES - self._used)
            _staged(self._filling, torch.uint8, (n,), self._used, rest).copy_(rest[:n])
            rest, self._used = rest[n:], self._used + n
        return offset

    def _send(self) -> None:
        self._wait()
        self._writing = Task(self._file.pwrite, self._start, self._filling)
        self._filling, self._other = self._other, self._filling
        self._start, self._used = self._start + STAGE_BYTES, 0

    def _wait(self) -> None:
        if self._writing is not None:
            self._writing.wait()
