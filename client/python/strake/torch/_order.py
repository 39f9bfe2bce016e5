"""The orders in which a sampler visits a dataset, and one pass's share of them."""

from __future__ import annotations

import hashlib
import math
import struct
from collections.abc import Iterator

import torch

ORDERS = ("torch", "computed")

_CHUNK = 4096  # the number of indices that are computed or converted at once
_LOW_32_BITS = (1 << 32) - 1
# Saved states refer to the computed order, so these constants and the arithmetic below are frozen.
_ROUNDS = 12
_MIN_SIDE = 4  # a smaller square would favour some permutations
_MULTIPLIER = 0x45D9F3B  # its product with a 32-bit number fits into an int64


class ComputedOrder:
    """A pseudorandom permutation of range(size), any element of which is computed in constant time.

    It is a Feistel network over the rows and columns of the smallest square that holds the range.
    A result outside the range goes through the network again, which is known as cycle walking.
    Like PyTorch's generator, it uses the low 32 bits of the seed.
    """

    def __init__(self, size: int, seed: int, epoch: int) -> None:
        self._size, self._side = size, max(math.isqrt(size) + 1, _MIN_SIDE)
        digest = hashlib.sha512(f"{seed & _LOW_32_BITS} {epoch}".encode()).digest()
        self._keys: tuple[int, ...] = struct.unpack_from(f"<{_ROUNDS}I", digest)

    def at(self, positions: torch.Tensor) -> torch.Tensor:
        indices = self._permute_square(positions)
        while (outside := indices >= self._size).any():
            indices[outside] = self._permute_square(indices[outside])
        return indices

    def _permute_square(self, cells: torch.Tensor) -> torch.Tensor:
        row, column = cells // self._side, cells % self._side
        for key in self._keys:
            row, column = column, (row + _hash(column ^ key)) % self._side
        return torch.add(row * self._side, column)


def _hash(numbers: torch.Tensor) -> torch.Tensor:
    for _ in range(2):
        numbers = (numbers ^ (numbers >> 16)) * _MULTIPLIER & _LOW_32_BITS
    return numbers ^ (numbers >> 16)


class Indices:
    """The indices at some positions of an order, which is one of ORDERS, or None for ascending.

    Positions past the end wrap around, so that all ranks can get the same number of samples.
    """

    def __init__(self, positions: range, size: int, order: str | None, seed: int, epoch: int) -> None:
        self._positions, self._size = positions, size
        self._computed = ComputedOrder(size, int(seed), int(epoch)) if order == "computed" else None
        self._stored: torch.Tensor | None = None
        if order == "torch":
            generator = torch.Generator().manual_seed(seed + epoch)
            self._stored = torch.randperm(size, generator=generator, device="cpu")[self._wrapped(positions)]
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
        if self._stored is not None:
            return self._stored[start:stop].tolist()
        positions = self._wrapped(self._positions[start:stop])
        return (positions if self._computed is None else self._computed.at(positions)).tolist()

    def _wrapped(self, positions: range) -> torch.Tensor:
        return (positions.start + positions.step * torch.arange(len(positions), device="cpu")) % max(self._size, 1)
