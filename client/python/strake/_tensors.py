"""Moves tensors between files and any device by large requests.

Data passes through several buffers in turn, so that the copy of one overlaps the I/O of the others.
"""

from __future__ import annotations

import collections
import contextlib
import itertools
import math
import os
import random
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from typing import TypeVar

import torch

from . import _wait, errors
from ._buffer import Buffer
from ._file import File
from ._handle import Placed
from ._signals import Task

# A Reader keeps up to IN_FLIGHT requests of REQUEST_BYTES in flight. A Writer has two buffers of STAGE_BYTES.
IN_FLIGHT = 8
REQUEST_BYTES = 8 << 20
STAGE_BYTES = 32 << 20
# Reading this many unwanted bytes between two rows costs less than another range.
MAX_GAP = 8 << 10
ALIGNMENT = 64

Shape = tuple[int, ...]
T = TypeVar("T")
R = TypeVar("R")


@dataclass(frozen=True)
class Stored:
    """A row-major tensor in a file."""

    file: File
    offset: int
    dtype: torch.dtype
    shape: Shape


@dataclass(frozen=True)
class Load:
    """A request to fill target with the part of source that begins at starts. done is called afterwards."""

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
class Batch:
    """Pieces of one file that fit a buffer together, each with its position there."""

    pieces: list[tuple[_Piece, int]] = field(default_factory=list)
    done: list[Callable[[], None]] = field(default_factory=list)
    nbytes: int = 0

    def ranges(self) -> Iterator[Placed]:
        """Yield the ranges of the file's volume, each with its position in the buffer."""
        for piece, start in self.pieces:
            for offset, length, at in piece.ranges(start):
                yield *piece.source.file._translate(offset, length), at

    def read(self, into: memoryview) -> None:
        if self.pieces:
            self.pieces[0][0].source.file._handle.read_into(into, self.ranges())

    def deliver(self, data: torch.Tensor) -> None:
        """Copy the bytes that were read, which may be on any device, to the targets."""
        for piece, at in self.pieces:
            target, source = piece.target, data[at:at + piece.nbytes].view(piece.source.dtype).view(piece.box)
            if target.dtype == source.dtype:
                target, source = _as_integers(target), _as_integers(source)
            target.copy_(source[piece.wanted])
        for done in self.done:
            done()


def _staged(buffer: Buffer, at: int, length: int, others: Iterable[torch.Tensor]) -> torch.Tensor:
    """Return some bytes of a buffer, for copies to or from other tensors."""
    for other in others:
        if other.is_cuda:
            buffer.pin(other.device)
    return buffer.tensor(torch.uint8, (length,), at, pin=False)


def _as_integers(tensor: torch.Tensor) -> torch.Tensor:
    """Return a view of a tensor that torch can copy. It has no kernels for several of its narrow types."""
    narrow = {1: torch.uint8, 2: torch.int16}.get(tensor.dtype.itemsize)
    return tensor if narrow is None or tensor.is_neg() else tensor.view(narrow)


def align(n: int) -> int:
    return -(-n // ALIGNMENT) * ALIGNMENT


def _strides(source: Stored) -> list[int]:
    return [math.prod(source.shape[d + 1:]) * source.dtype.itemsize for d in range(len(source.shape))]


def _pieces(source: Stored, starts: Shape, target: torch.Tensor, limit: int) -> Iterator[_Piece]:
    box_starts, box, strides = list(starts), list(target.shape), _strides(source)
    for d in range(len(box) - 1, 0, -1):
        if (source.shape[d] - box[d]) * strides[d] > MAX_GAP:
            break
        box_starts[d], box[d] = 0, source.shape[d]
    wanted = tuple(slice(s - b, s - b + n) for s, b, n in zip(starts, box_starts, target.shape))
    piece = _Piece(source, tuple(box_starts), tuple(box), wanted, target)
    if piece.nbytes <= limit:
        yield piece
        return
    d = next(d for d, n in enumerate(target.shape) if n > 1)
    step = max(min(box[d] * limit // piece.nbytes, target.shape[d] - 1), 1)
    for first in range(0, target.shape[d], step):
        part = target.narrow(d, first, min(step, target.shape[d] - first))
        yield from _pieces(source, (*starts[:d], starts[d] + first, *starts[d + 1:]), part, limit)


def batches(loads: Iterable[Load], limit: int) -> Iterator[Batch]:
    """Cut loads into batches of at most limit bytes, which is a multiple of ALIGNMENT."""
    batch = Batch()
    for load in loads:
        shape, lengths = load.source.shape, tuple(load.target.shape)
        if len(shape) != len(lengths) or any(s + n > size for s, n, size in zip(load.starts, lengths, shape)):
            raise errors.InvalidArgumentError(f"a tensor of shape {shape} has no part {lengths} at {load.starts}")
        for piece in _pieces(load.source, load.starts, load.target, limit) if load.target.numel() else ():
            other_file = batch.pieces and batch.pieces[0][0].source.file is not load.source.file
            if other_file or batch.nbytes + piece.nbytes > limit:
                yield batch
                batch = Batch()
            batch.pieces.append((piece, batch.nbytes))
            batch.nbytes = align(batch.nbytes + piece.nbytes)
        batch.done.append(load.done)
    yield batch


def from_random_start(items: list[T], sizes: list[int]) -> list[T]:
    """Rotate a load whose requests cannot all be in flight at once, so that nodes begin at different servers."""
    if sum(sizes) <= IN_FLIGHT * REQUEST_BYTES:
        return items
    start, = random.SystemRandom().choices(range(len(items)), sizes)
    return items[start:] + items[:start]


def in_flight(function: Callable[[T], R], items: Iterable[T], depth: int = IN_FLIGHT) -> Iterator[R]:
    """Yield function(item) for each item in order, with up to depth calls running. depth is at least 2.

    A call starts only when the caller is done with the result that is depth places before it. After an
    error the other calls end by themselves. Waiting for them could take as long as an outage of the cell.
    """
    def run(item: T, result: list[R]) -> None:
        with _request_wait():
            result.append(function(item))

    def start(item: T) -> tuple[Task, list[R]]:
        result: list[R] = []
        return Task(run, item, result), result

    rest = iter(items)
    first = list(itertools.islice(rest, depth))
    if len(first) == 1:  # a thread would only add latency
        yield function(first[0])
        return
    running = collections.deque(map(start, first))
    del first  # the items may hold large temporary tensors
    while running:
        task, result = running.popleft()
        task.wait()
        yield result[0]
        running.extend(map(start, itertools.islice(rest, 1)))


def _request_wait() -> _wait.Wait:
    """Return a Wait with the current deadline and a fresh notice timer, so that a long load does not look stalled."""
    call = _wait.current()
    request = _wait.Independent(call.timeout, call.what, call._owner)
    request.deadline = call.deadline
    return request


class Reader:
    """Loads tensors, and keeps its buffer between calls."""

    def __init__(self) -> None:
        # The buffer that no call is using, by process: a forked child shares its memory with the parent.
        self._idle: dict[int, Buffer] = {}

    def load(self, loads: Iterable[Load]) -> None:
        """Complete loads in their order. They are taken from the iterable only as they are needed."""
        self._deliver(batches(loads, REQUEST_BYTES))

    def load_shuffled(self, loads: Iterable[Load]) -> None:
        """Complete loads that have no done function, in a random order.

        Neighbouring data lies on the same few servers, so nodes that all read it in the same order would
        leave the other servers idle.
        """
        order = list(batches(loads, REQUEST_BYTES))
        # A shorter list is all in flight at once anyway, and keeping it in order lets the agent
        # read ahead.
        if len(order) > IN_FLIGHT:
            random.SystemRandom().shuffle(order)  # a job seeds the global generator alike on all nodes
        self._deliver(order)

    def _deliver(self, order: Iterable[Batch]) -> None:
        with torch.no_grad():
            for batch, data in self.read(order):
                batch.deliver(data)

    def read(self, order: Iterable[Batch], depth: int = IN_FLIGHT) -> Iterator[tuple[Batch, torch.Tensor]]:
        """Yield each batch with its bytes, which are valid until the next is asked for. depth is at most IN_FLIGHT."""
        buffer = self._idle.pop(os.getpid(), None) or Buffer(IN_FLIGHT * REQUEST_BYTES)

        def fill(placed: tuple[Batch, int]) -> tuple[Batch, int]:
            batch, at = placed
            batch.read(buffer.view(at, batch.nbytes))
            return placed

        slots = itertools.cycle(range(0, depth * REQUEST_BYTES, REQUEST_BYTES))
        for batch, at in in_flight(fill, zip(order, slots), depth):
            yield batch, _staged(buffer, at, batch.nbytes, (piece.target for piece, _ in batch.pieces))
        self._idle[os.getpid()] = buffer  # not after an error, when reads may still be filling it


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
            _staged(self._filling, self._used, n, [rest]).copy_(rest[:n])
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
