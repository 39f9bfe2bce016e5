"""Decides the epoch of each pass through the loaders that Accelerate has prepared.

Each such loader counts its own passes from 0, and sets that number as the epoch when a pass begins. That would
overwrite an epoch that the program has set with set_epoch, or loaded from a saved state. A resume
also involves two loaders, because skip_first_batches makes a temporary one for the resumed pass. So
once the program has set an epoch or resumed, each new loader continues from the previous one's
count, instead of from 0.

The pickles of datasets and samplers name this module.
"""

from __future__ import annotations

from typing import NamedTuple

from .. import errors
from .._frameworks.accelerate import Prepared, beginning_pass


class EpochCounter(NamedTuple):
    """The epoch of a dataset or a sampler, and where it came from."""

    epoch: int = 0
    chosen: bool = False  # the program has chosen an epoch, or resumed one
    loader: object = None  # the identity of the loader that began the last pass, unless the program has chosen since
    reached: bool = False  # that loader's set_epoch reaches the dataset or the sampler

    def after_set_epoch(self, epoch: int) -> EpochCounter:
        prepared = beginning_pass()
        return EpochCounter(epoch, chosen=True) if prepared is None else self._begin(prepared, epoch, reached=True)

    def after_iter(self, prepared: Prepared) -> EpochCounter:
        """Follow the count of a loader from skip_first_batches, whose set_epoch may not get through its layers."""
        if self.reached and self.loader is prepared.identity:
            return self
        return self._begin(prepared, prepared.division.epoch, reached=False)

    def check_was_set(self) -> None:
        """Fail if no epoch was ever set.

        Adopting the loader's epoch instead would make a program that relies on a single order
        resume at the wrong place.
        """
        if self == EpochCounter():
            raise errors.InvalidArgumentError(
                "this pass over the sampler would repeat the order of the last one, because Accelerate's set_epoch "
                "does not reach it", "call its set_epoch before each pass, or give its wrapper a set_epoch that does",
            )

    def _begin(self, prepared: Prepared, epoch: int, reached: bool) -> EpochCounter:
        if self.chosen and self.loader is not prepared.identity:
            if self.loader is None:
                epoch = self.epoch
            elif not epoch:  # a loader that already has a count keeps it
                epoch = self.epoch if prepared.resumes else self.epoch + 1
            prepared.count_from(epoch)
        if reached and (epoch or self.chosen):
            prepared.discard_early_pass()
        return EpochCounter(epoch, self.chosen or prepared.resumes, prepared.identity, reached)
