"""Divides shards among readers without knowing how many samples they hold. It does no I/O.

A shard is a tar file here, and a reader is a rank or a DataLoader worker. A reader's share is a
list of parts, each of which selects some or all samples of one shard. A shard's weight estimates
its relative number of samples. A quota is the number of samples that a reader must yield.
"""

from __future__ import annotations

import itertools
import math
import statistics
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple, TypeVar

T = TypeVar("T")

_GOLDEN_RATIO = (math.sqrt(5) - 1) / 2  # Its multiples, modulo 1, fill any interval evenly.
_SIZE_TOLERANCE = 0.2  # how far a shard's size may be from the median if it has the usual number of samples


class Filter(NamedTuple):
    """Selects a fraction of a stream: sample i is kept if i * stride % period is in slots."""

    slots: range
    period: int
    stride: int = 1

    def select(self, samples: Iterable[T]) -> Iterator[T]:
        return (sample for i, sample in enumerate(samples) if i * self.stride % self.period in self.slots)


class Part(NamedTuple):
    """The samples of a shard that pass each filter in turn, and of those, the ones from start to stop."""

    shard: int
    filters: tuple[Filter, ...] = ()
    start: int = 0
    stop: int | None = None

    def select(self, samples: Iterable[T]) -> Iterator[T]:
        for each in self.filters:
            samples = each.select(samples)
        return itertools.islice(samples, self.start, self.stop)

    def length(self, in_shard: int) -> int:
        passed = sum(1 for _ in Part(self.shard, self.filters).select(range(in_shard))) if self.filters else in_shard
        return len(range(passed)[self.start:self.stop])

    def weight(self, weights: Sequence[int]) -> int:
        """Return the part of its shard's weight that passes the filters, and at least 1."""
        weight = weights[self.shard]
        for each in self.filters:
            weight = weight * len(each.slots) // each.period
        return max(weight, 1)

    def filtered(self, by: Filter) -> Part:
        return self if len(by.slots) == by.period else Part(self.shard, (*self.filters, by))


Share = list[Part]


def deal(parts: Share, readers: int, reader: int) -> Share:
    """Return a reader's share of whole parts. With more readers than parts, several share a part round-robin."""
    if len(parts) >= readers:
        return parts[reader::readers]
    turn, n = divmod(reader, len(parts))
    return [parts[n].filtered(Filter(range(turn, turn + 1), len(range(n, readers, len(parts)))))]


def cut(parts: Share, weights: Sequence[int], readers: int) -> list[Share]:
    """Return shares of equal weight. Each has at most two parts in common with others.

    Each part gets a range of slots in proportion to its weight. The ranges are concatenated, and
    the whole is split evenly among the readers. A part that spans a split is divided by Filters.
    Parts of equal weight that divide evenly among the readers are assigned whole, as by deal.
    """
    parts = [part for reader in range(readers) for part in parts[reader::readers]]
    periods = [part.weight(weights) * readers for part in parts]
    stretch, equal = sum(periods) // readers, len(set(periods)) == 1
    shares: list[Share] = [[] for _ in range(readers)]
    for part, period, begin in zip(parts, periods, itertools.accumulate(periods, initial=0)):
        # A stride of one stretch makes the shares of equally long parts differ by at most one sample.
        stride = stretch if equal else round(period * _GOLDEN_RATIO)
        for reader in range(begin // stretch, (begin + period - 1) // stretch + 1):
            slots = range(max(reader * stretch - begin, 0), min((reader + 1) * stretch - begin, period))
            shares[reader].append(part.filtered(Filter(slots, period, stride)))
    return shares


def weights_of(sizes: Sequence[int]) -> list[int]:
    """Estimate the shards' relative numbers of samples. Most datasets have the same number in nearly all shards."""
    usual = statistics.median_high(sizes)
    return [usual if abs(size - usual) <= _SIZE_TOLERANCE * usual else size for size in sizes]


def split_quota(samples: int, workers: int, batch: int) -> list[int]:
    """Return how many samples each worker yields, if batches go round-robin and only the last batch may be partial."""
    batches, rest = divmod(samples, batch)
    quotas = [batch * len(range(worker, batches, workers)) for worker in range(workers)]
    quotas[batches % workers] += rest
    return quotas


def whole_batches(counts: Sequence[int], batch: int) -> list[int]:
    """Return quotas that move the partial batches of all workers to the worker that ends last."""
    quotas = [count - count % batch for count in counts]
    last = max(range(len(quotas)), key=lambda worker: (quotas[worker], worker))
    quotas[last] += sum(counts) - sum(quotas)
    return quotas


def top_up(counts: Sequence[int], quotas: Sequence[int], reader: int) -> Iterator[tuple[int, range]]:
    """Yield what a reader adds to its own share to reach its quota, as owners and positions in their shares.

    Positions past the end of a share wrap around. Over all readers, the numbers of times that any
    two samples are used differ by at most one.
    """
    rounds = max(sum(quotas) // sum(counts), 1)
    supplies = [count * rounds for count in counts]
    yield reader, range(counts[reader], min(supplies[reader], quotas[reader]))

    # The readers that are still short take consecutive runs, first of what others left and then of one more round.
    unused = [range(quota, supply) for quota, supply in zip(quotas, supplies)]
    missing = [max(quota - supply, 0) for quota, supply in zip(quotas, supplies)]
    start, stop = sum(missing[:reader]), sum(missing[:reader + 1])
    for owner, positions in itertools.chain(enumerate(unused), enumerate(map(range, counts))):
        yield owner, positions[max(start, 0):max(stop, 0)]
        start, stop = start - len(positions), stop - len(positions)
