"""A dataset of named sources, and the order in which a run takes their samples."""

from __future__ import annotations

import types
from collections.abc import Mapping, Sized
from fractions import Fraction
from typing import Any

import torch
import torch.utils.data

from .. import errors
from ._batched import ConcatDataset
from ._order import LOW_32_BITS, hashed, integers, keys_for, permuted, side_for
from ._schedule import Schedule


class Mixture(ConcatDataset):
    """Map-style datasets by name, from which a MixtureSampler draws by weight.

    Its items are those of the sources, one source after the other. A batch takes one read for each of strake's.
    """

    def __init__(self, sources: Mapping[str, Any]) -> None:
        if not isinstance(sources, Mapping) or not sources:
            raise errors.InvalidArgumentError(
                "a Mixture needs a dict of at least one source", 'write it like Mixture({"web": web, "code": code})',
            )
        for name, source in sources.items():
            _check_source(name, source)
        super().__init__(sources.values())
        self._names = list(sources)

    @property
    def sources(self) -> Mapping[str, Any]:
        """The datasets by name."""
        return types.MappingProxyType(dict(zip(self._names, self.datasets)))

    def _spans(self) -> dict[str, range]:
        """Return the indices that each source has in the mixture."""
        ends = self.cumulative_sizes
        return dict(zip(self._names, map(range, [0, *ends], ends)))


def _check_source(name: object, source: object) -> None:
    if not isinstance(name, str):
        raise errors.InvalidArgumentError(f"the name of source {name!r} is not a string")
    has_items = isinstance(source, Sized) and hasattr(source, "__getitem__")
    if not has_items or isinstance(source, (str, bytes, torch.utils.data.IterableDataset)):
        raise errors.InvalidArgumentError(
            f"source {name!r} is of type {type(source).__name__}, which is not a map-style dataset",
            "open it with Samples, Dataset or RecordDataset",
        )


class MixedOrder:
    """An endless order of a mixture's indices, in which each source has given taken[name] samples before anchor.

    A source's nth sample is at position n % size of its shuffle number n // size. The shuffles depend only on the
    seed and the source's name, so its sequence is the same whatever the weights and the other sources are.
    """

    def __init__(
        self, spans: Mapping[str, range], weights: Mapping[str, Fraction], seed: int, anchor: int,
        taken: Mapping[str, int],
    ) -> None:
        self.seed = seed
        self._schedule = Schedule(weights, seed)
        scheduled = self._schedule.counts(anchor)
        # How far each source is ahead of what these weights would have taken from the start.
        self._leads = {name: taken.get(name, 0) - scheduled.get(name, 0) for name in spans}
        columns = []
        for leaf in self._schedule.leaves:
            name = next(iter(spans)) if leaf is None else leaf  # no position reaches an empty leaf
            size = len(spans[name])
            columns.append([self._leads[name], spans[name].start, size, side_for(size), *keys_for(seed, f"of {name}")])
        self._columns = integers(columns).T.contiguous()

    def at(self, positions: torch.Tensor) -> torch.Tensor:
        leaves, scheduled = self._schedule.at(positions)
        columns = self._columns[:, leaves]
        (leads, starts, sizes, sides), keys = columns[:4], columns[4:]
        numbers = scheduled + leads
        keys = hashed(keys ^ hashed(numbers // sizes & LOW_32_BITS))
        return torch.add(starts, permuted(numbers % sizes, sizes, sides, keys))

    def taken(self, position: int) -> dict[str, int]:
        """Return how many samples each source has given before a position."""
        scheduled = self._schedule.counts(position)
        return {name: lead + scheduled.get(name, 0) for name, lead in self._leads.items()}
