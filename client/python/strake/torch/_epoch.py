"""Decides which samples of the shards each worker of each rank yields in an epoch. It does no I/O of its own.

By default, an epoch yields each sample once. If samples_per_rank makes it shorter, it repeats no
sample. If that makes it longer, the numbers of times that any two samples appear differ by at most
one. Over shuffled epochs, all samples have about the same chance.

The number of samples in a shard is unknown until the shard is read. So each worker streams its own
share (see _shares.py). Only a worker that has fewer samples than its quota counts its peers'
shares, to take the samples that they will not use. Workers never wait for each other, and the
result does not depend on timing, so an epoch can be replayed.

A worker's peers are those of all ranks if counting is cheap. Otherwise they are those of its own rank,
these guarantees hold within each rank's share, and a rank that repeats samples warns.
"""

from __future__ import annotations

import dataclasses
import itertools
import random
from collections.abc import Callable, Iterator, Sequence
from typing import Generic, TypeVar

from .. import errors
from ._shares import Part, Share, cut, deal, split_quota, top_up, weights_of, whole_batches

T = TypeVar("T")

MAX_COUNTED_BYTES = 4 << 30  # Ranks count each other's shards if their number times the dataset's size is within this.


@dataclasses.dataclass(frozen=True)
class Epoch(Generic[T]):
    """One pass of a whole job. Shards are known by their index in sizes."""

    name: str  # names the shards in messages
    sizes: Sequence[int]  # in bytes
    read: Callable[[int], Iterator[T]]
    count: Callable[[int], int]  # may have to read the shard
    estimate: Callable[[int], int]  # estimates the count from the shard's start; the same in all workers
    warn: Callable[[str], None]
    ranks: int = 1
    workers: int = 1
    seed: str | None = None  # None keeps the shards in order
    samples_per_rank: int | None = None
    batch: int = 1  # all workers of a rank but the one that ends last yield a multiple of this

    def samples(self, rank: int, worker: int) -> Iterator[T]:
        parts = [Part(shard) for shard in range(len(self.sizes))]
        if self.seed is not None:
            random.Random(self.seed).shuffle(parts)
        if self.samples_per_rank is None:
            return self._whole(deal(parts, self.ranks, rank), worker)
        return self._exact(parts, split_quota(self.samples_per_rank, self.workers, self.batch), rank, worker)

    def _whole(self, of_rank: Share, worker: int) -> Iterator[T]:
        """Yield a worker's part of all the samples in its rank's share."""
        shares = [deal(of_rank, self.workers, peer) for peer in range(self.workers)]
        samples = self._stream(shares[worker])
        if self.batch == 1 or self.workers == 1:
            yield from samples
            return
        while len(batch := list(itertools.islice(samples, self.batch))) == self.batch:
            yield from batch
        counts = self._counts(shares, worker)
        quotas = whole_batches(counts, self.batch)
        if quotas[worker] >= max(counts[worker], 1):
            yield from batch
            for owner, positions in top_up(counts, quotas, worker):
                yield from self._at(shares[owner], positions)

    def _exact(self, parts: Share, quotas: list[int], rank: int, worker: int) -> Iterator[T]:
        """Yield exactly a worker's quota."""
        equal = [max(self.sizes)] * len(self.sizes)
        weights = equal if self.seed is None else weights_of(self.sizes)
        alone = self.ranks > 1 and self.ranks * sum(self.sizes) > MAX_COUNTED_BYTES
        if alone:
            # Nothing would correct an estimate from sizes, and equally long shards must give equal shares.
            of_ranks, reader = [self._cut(parts, equal, self.ranks, "ranks")[rank]], worker
        else:
            of_ranks, reader = self._cut(parts, weights, self.ranks, "ranks"), rank * self.workers + worker
        shares = [share for of_rank in of_ranks for share in self._cut(of_rank, weights, self.workers, "workers")]
        quotas = quotas * len(of_ranks)

        missing = quotas[reader]
        if missing:
            for sample in itertools.islice(self._stream(self._rotated(shares[reader], weights)), missing):
                missing -= 1
                yield sample
        if not missing:
            return

        counts = self._counts(shares, reader)
        first_short = next(peer for peer, count in enumerate(counts) if count < quotas[peer])
        if alone and sum(counts) < sum(quotas) and reader == first_short:
            self._warn_of_repeats(rank, sum(counts), sum(quotas))
        if not any(counts):
            yield from itertools.islice(self._endless(parts), missing)
            return
        for owner, positions in top_up(counts, quotas, reader):
            if positions:
                yield from self._at(self._rotated(shares[owner], weights), positions)

    def _cut(self, parts: Share, weights: Sequence[int], readers: int, level: str) -> list[Share]:
        """Cut equal shares, and shuffle them if there is a seed.

        The first readers have larger quotas, and their samples are repeated first. Shuffling gives
        every share the same chance of those positions.
        """
        shares = cut(parts, weights, readers)
        if self.seed is not None:
            random.Random(f"{self.seed} {level}").shuffle(shares)
        return shares

    def _rotated(self, share: Share, weights: Sequence[int]) -> Share:
        """Begin a shuffled share at a random sample. Otherwise a quota would always cut off the ends of shards."""
        if self.seed is None:
            return share
        generator = random.Random(f"{self.seed} start {share[0].shard}")
        at, = generator.choices(range(len(share)), [part.weight(weights) for part in share])
        first = int(generator.random() * share[at].length(self.estimate(share[at].shard)))
        return [share[at]._replace(start=first), *share[at + 1:], *share[:at], share[at]._replace(stop=first)]

    def _counts(self, shares: list[Share], reader: int) -> list[int]:
        """Count each share. Workers share a cache of counts, so each begins with a different share."""
        counts = [0] * len(shares)
        for peer in *range(reader, len(shares)), *range(reader):
            counts[peer] = sum(map(self._length, shares[peer]))
        return counts

    def _length(self, part: Part) -> int:
        return part.length(self.count(part.shard))

    def _stream(self, share: Share) -> Iterator[T]:
        for part in share:
            yield from part.select(self.read(part.shard))

    def _at(self, share: Share, positions: range) -> Iterator[T]:
        """Yield the samples at some positions of a share that wraps around. Read only the parts that hold them."""
        if not positions:
            return
        lengths = [self._length(part) for part in share]
        start = positions.start % sum(lengths)
        stop = start + len(positions)
        for part, length in itertools.cycle(zip(share, lengths)):
            if start < length:
                yield from itertools.islice(self._stream([part]), start, min(stop, length))
            start, stop = max(start - length, 0), stop - length
            if stop <= 0:
                return

    def _endless(self, parts: Share) -> Iterator[T]:
        if not any(map(self._length, parts)):
            raise errors.InvalidArgumentError(f"{self.name} have no samples")
        while True:
            yield from self._stream(parts)

    def _warn_of_repeats(self, rank: int, count: int, quota: int) -> None:
        self.warn(
            f"{self.name}: rank {rank} of {self.ranks} has {count} samples in this epoch and repeats {quota - count} "
            f"to reach samples_per_rank={quota}, while any rank that has more leaves some out; lower samples_per_rank, "
            "or import the shards as sources and use Dataset(..., group=True)",
        )
