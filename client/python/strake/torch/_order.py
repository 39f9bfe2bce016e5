"""The orders in which a sampler visits a dataset, and one pass's share of them."""

from __future__ import annotations

import hashlib
import math
import struct
from collections.abc import Callable, Iterator

import torch

ORDERS = ("torch", "computed")

_CHUNK = 4096  # the number of indices that are computed or converted at once
LOW_32_BITS = (1 << 32) - 1
# Saved states refer to the computed order, so these constants and the arithmetic below are frozen.
_ROUNDS = 12
_MIN_SIDE = 4  # a smaller square would favour some permutations
_MULTIPLIER = 0x45D9F3B  # its product with a 32-bit number fits into an int64


def permuted(positions: torch.Tensor, sizes: torch.Tensor, sides: torch.Tensor, keys: torch.Tensor) -> torch.Tensor:
    """Return elements of pseudorandom permutations of range(size), each of which is computed in constant time.

    Each position has its own size, the side_for that size, and a column of keys.

    A permutation is a Feistel network over the rows and columns of the smallest square that holds the range.
    A result outside the range goes through the network again, which is known as cycle walking.
    """
    row, column = positions // sides, positions % sides
    for key in keys:
        row, column = column, (row + hashed(column ^ key)) % sides
    indices = torch.add(row * sides, column)
    if (outside := indices >= sizes).any():
        indices[outside] = permuted(indices[outside], sizes[outside], sides[outside], keys[:, outside])
    return indices


def side_for(size: int) -> int:
    return max(math.isqrt(size) + 1, _MIN_SIDE)


def keys_for(seed: int, label: object) -> tuple[int, ...]:
    """Return a 32-bit key for each round of a permutation. Like PyTorch's generator, it uses 32 bits of the seed."""
    digest = hashlib.sha512(f"{seed & LOW_32_BITS} {label}".encode()).digest()
    return struct.unpack_from(f"<{_ROUNDS}I", digest)


def hashed(numbers: torch.Tensor) -> torch.Tensor:
    """Return a 32-bit hash of each 32-bit number."""
    for _ in range(2):
        numbers = (numbers ^ (numbers >> 16)) * _MULTIPLIER & LOW_32_BITS
    return numbers ^ (numbers >> 16)


def integers(values: object) -> torch.Tensor:
    """Return a tensor on the CPU, whatever the program's default device is."""
    return torch.tensor(values, dtype=torch.int64, device="cpu")


class Indices:
    """The indices at some positions of an order. lookup returns the index for each position of a tensor."""

    def __init__(self, positions: range, lookup: Callable[[torch.Tensor], torch.Tensor]) -> None:
        self._positions, self._lookup = positions, lookup
        self._chunk_start = 0
        self._chunk: list[int] = []  # the chunk that is being iterated over

    def __len__(self) -> int:
        return len(self._positions)

    def __iter__(self) -> Iterator[int]:
        for start in range(0, len(self), _CHUNK):
            self._chunk_start, self._chunk = start, self.between(start, start + _CHUNK)
            yield from self._chunk

    def between(self, start: int, stop: int) -> list[int]:
        if self._chunk_start <= start and stop <= self._chunk_start + len(self._chunk):
            return self._chunk[start - self._chunk_start:stop - self._chunk_start]
        return self._lookup(_as_tensor(self._positions[start:stop])).tolist()


def indices_of_epoch(positions: range, size: int, order: str | None, seed: int, epoch: int) -> Indices:
    """Return the indices at some positions of an order, which is one of ORDERS, or None for ascending.

    Positions past the end wrap around, so that all ranks can get the same number of samples.
    """
    if order is None:
        return Indices(positions, lambda at: at % size)
    if order == "torch":
        generator = torch.Generator().manual_seed(seed + epoch)
        stored = torch.randperm(size, generator=generator, device="cpu")[_as_tensor(positions) % size]
        return Indices(range(len(stored)), stored.__getitem__)
    column = integers([size, side_for(size), *keys_for(int(seed), int(epoch))])[:, None]

    def computed(at: torch.Tensor) -> torch.Tensor:
        columns = column.expand(-1, len(at))
        return permuted(at % size, columns[0], columns[1], columns[2:])

    return Indices(positions, computed)


def _as_tensor(positions: range) -> torch.Tensor:
    return positions.start + positions.step * torch.arange(len(positions), device="cpu")
