"""A sampler that draws from a mixture by weight, and resumes with other weights and sources.

The order is endless, and epoch e is the num_samples positions from e * num_samples on. DistributedSampler divides an
epoch among the ranks, and follows how much of it has reached the training loop. Loading a state anchors the order:
whatever the weights are now, each source has given its saved number of samples at the loaded position.
"""

from __future__ import annotations

import math
import numbers
from collections.abc import Collection, Iterable, Mapping
from fractions import Fraction
from typing import Any

from torch.utils.data import get_worker_info

from .. import errors
from ._ledger import Ledger
from ._mixture import MixedOrder, Mixture
from ._order import Indices
from ._sampler import UNKNOWN, DistributedSampler
from ._schedule import MAX_POSITIONS
from ._shared import Shared


class MixtureSampler(DistributedSampler):
    """Draws num_samples from a Mixture, over all ranks and including those before a resume.

    weights has a number for each source. They count samples, need not add up to 1, and may be 0. In each
    stretch of the order, a source has its share to within as many samples as there are sources. A source
    gives all its samples in a shuffle of its own, and is then shuffled again.

    The order is the same for any number of ranks, which take turns in it. If they do not divide
    num_samples, the last turn is completed with the samples that follow.

    A state loads with other ranks, weights, sources and num_samples, and each source goes on where it was.
    A source whose data has changed is refused, unless restart names it. It then begins at its start.
    restart has no effect on a source that is unchanged, so it can stay in the program.
    """

    def __init__(
        self, dataset: Mixture, weights: Mapping[str, float], num_samples: int, seed: int = 0,
        num_replicas: int | None = None, rank: int | None = None, *, restart: Iterable[str] = (),
    ) -> None:
        if not isinstance(dataset, Mixture):
            raise errors.InvalidArgumentError(
                f"the dataset is of type {type(dataset).__name__}, and not a Mixture",
                "give the sampler the Mixture itself, also if the loader reads a wrapper of it",
            )
        if isinstance(num_samples, float) and num_samples.is_integer():  # such as 1e9
            num_samples = int(num_samples)
        if not isinstance(num_samples, numbers.Integral) or not 0 < num_samples <= MAX_POSITIONS:
            raise errors.InvalidArgumentError(f"num_samples={num_samples!r} is not an integer from 1 to 2^48")
        self._spans: dict[str, range] = dataset._spans()
        self._weights: dict[str, Fraction] = _exact_weights(weights, self._spans)
        restarted = [restart] if isinstance(restart, str) else list(restart)
        _check_names("restart", restarted, self._spans)
        # The base class divides positions among the ranks, and this one turns them into the mixture's indices.
        super().__init__(range(num_samples), num_replicas, rank, seed=seed)
        self.dataset = dataset
        self._ledger: Ledger = Ledger(dataset.sources, restarted)
        self._shared: Shared = Shared(anchors=0)  # counts the calls of _anchor_at outside workers
        self._anchor_at({})

    def source_epochs(self) -> dict[str, float]:
        """Return how many times each source will have been read by the end of the run, counting from its start."""
        taken = self._mixed_order(self.seed).taken(self._offset(self.epoch) + self._size)
        return {name: taken[name] / max(len(span), 1) for name, span in self._spans.items()}

    def set_epoch(self, epoch: int) -> None:
        """Select the next pass. Each epoch takes another num_samples, and the sources go on from the one before.

        A loaded state applies to the pass that follows it, whatever the number of that epoch is.
        """
        awaits_pass, position, is_lost = self._awaits_resumed_pass(), self._start, self._is_lost
        super().set_epoch(epoch)
        if awaits_pass and self.epoch != self._anchor_epoch:
            self._reset(position % self._size, resuming=True)
            self._order, self._is_lost = (self.seed, self.epoch), is_lost
            self._anchor_at(self._taken)
        elif self.epoch < self._anchor_epoch:
            raise errors.InvalidArgumentError(
                f"epoch {self.epoch} is before epoch {self._anchor_epoch}, in which the run was resumed",
                "call set_epoch before the first pass, and count on from there",
            )

    def _note_discarded_state(self, epoch: int) -> None:
        """Do nothing, because set_epoch carries a loaded state over to any epoch."""

    def _awaits_resumed_pass(self) -> bool:
        """Return whether a state is loaded, and no pass has begun since, either here or in another process."""
        is_elsewhere = self._bypassed_by or self._unseen.epoch_of_workers is not None or get_worker_info()
        return self._resuming and not is_elsewhere

    def load_state_dict(self, state: Mapping[str, Any]) -> None:
        """Make the next pass continue each source where the state was taken. A loaded state also sets the seed."""
        if "sources" not in state:
            raise errors.InvalidArgumentError("the state is not that of a MixtureSampler: it names no sources")
        position = max(state["position"], 0)
        if position > self._size:
            raise errors.InvalidArgumentError(
                f"the state is from after {position} samples, and num_samples is {self._size}",
                "give the length of the whole run, including what came before the resume",
            )
        taken, surplus = self._ledger.load(state["sources"], state["position"])
        if position < self._size:
            position = min(position + surplus, self._size)
        self._resume(state["seed"], state["epoch"], position, is_lost=state["position"] == UNKNOWN)
        self._anchor_at(taken)

    def _anchor_at(self, taken: Mapping[str, int]) -> None:
        """Set how many samples each source has given before the position at which the next pass begins."""
        self._anchor_epoch, self._anchor, self._taken = self.epoch, self._offset(self.epoch) + self._start, taken
        self._mixed: MixedOrder | None = None
        if get_worker_info() is None:
            self._shared.update(anchors=self._shared["anchors"] + 1)
        self._anchors = self._shared["anchors"]

    def _mixed_order(self, seed: int) -> MixedOrder:
        if self._mixed is None or self._mixed.seed != seed:
            self._mixed = MixedOrder(self._spans, self._weights, int(seed), self._anchor, self._taken)
        return self._mixed

    def _offset(self, epoch: int) -> int:
        if not 0 <= epoch < MAX_POSITIONS // self._size:
            raise errors.InvalidArgumentError(f"epoch {epoch} is outside the 2^48 samples that a run can have")
        return int(epoch) * self._size

    def _first_position(self, epoch: int) -> int:
        """The samples before a loaded position may have had other weights, so no pass goes back to them."""
        return min(max(self._anchor - self._offset(epoch), 0), self._size)

    def _indices_at(self, positions: range, seed: int, epoch: int) -> Indices:
        if get_worker_info() is not None and self._anchors != self._shared["anchors"]:
            raise errors.InvalidArgumentError(
                "the sampler's state was loaded after this persistent worker had copied the sampler",
                "load the state before the first pass, or make a new DataLoader",
            )
        order, offset = self._mixed_order(seed), self._offset(epoch)
        return Indices(positions, lambda at: order.at(offset + at))

    def _dataset_length(self) -> int:
        return sum(map(len, self._spans.values()))

    def _state_of_pass(self, consumed: int) -> dict[str, int]:
        """Add where the pass really ends, so that a longer run neither repeats padding nor skips a dropped batch."""
        whole_pass = self._pass_length(self._start) * self.num_replicas
        delivered = self._size - self._start if self._bypassed_by else self._position_after(consumed) - self._start
        reader = self._bypassed_by or self._pass
        dropped = delivered % reader.smallest_step if reader else 0
        return {**super()._state_of_pass(consumed), "end": self._start + min(delivered - dropped, whole_pass)}

    def _describe_data(self, state: dict[str, int]) -> dict[str, Any]:
        end, position = state.pop("end"), state["position"]
        reached = end if position == self._size else position
        taken = self._mixed_order(state["seed"]).taken(max(self._offset(state["epoch"]) + reached, self._anchor))
        return {**state, "sources": self._ledger.dump(taken, position, reached - position)}


def _exact_weights(weights: Mapping[str, float], spans: Mapping[str, range]) -> dict[str, Fraction]:
    if not isinstance(weights, Mapping):
        raise errors.InvalidArgumentError(f"the weights are of type {type(weights).__name__}, and not a dict by name")
    _check_names("weights", weights, spans)
    exact = {}
    for name, span in spans.items():
        if name not in weights:
            raise errors.InvalidArgumentError(f"source {name!r} has no weight", "give it 0 to leave it out")
        exact[name] = _exact_weight(name, weights[name])
        if exact[name] and not span:
            raise errors.InvalidArgumentError(f"source {name!r} has no samples", "remove it, or give it the weight 0")
    if not any(exact.values()):
        raise errors.InvalidArgumentError("all weights are 0")
    return exact


def _exact_weight(name: str, weight: Any) -> Fraction:
    """Return a weight as the decimal number that it prints as, so that 0.7 and 0.3 give the order of 7 and 3."""
    try:
        number = math.nan if isinstance(weight, (str, bytes)) else float(weight)
    except (TypeError, ValueError, OverflowError):
        number = math.nan
    if not 0 <= number < math.inf:
        raise errors.InvalidArgumentError(f"the weight of source {name!r} is {weight!r}, and not a finite number >= 0")
    return Fraction(repr(number))


def _check_names(argument: str, names: Iterable[str], sources: Collection[str]) -> None:
    for name in names:
        if name not in sources:
            raise errors.InvalidArgumentError(
                f"{name!r} in {argument} is not a source of the mixture", f"its sources are {', '.join(sources)}",
            )
