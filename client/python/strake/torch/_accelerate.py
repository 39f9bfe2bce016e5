"""Describes how a loader of Accelerate divides its samples. The pickle of a ShardDataset names this module."""

from __future__ import annotations

from typing import NamedTuple

from .. import errors
from .._frameworks.job import is_one_replica, process_group


class Division(NamedTuple):
    """How a prepared loader divides its samples."""

    ranks: int
    batch: int  # it drops or repeats samples wherever a worker yields less than a multiple of this
    resumes_after: int  # a pass that skips its first batches must have more samples than this; 0 if it skips none
    epoch: int  # the loader's own epoch count
    dispatched: bool  # rank 0 takes a batch for each of several ranks in every step

    def replaces(self, num_replicas: int, given: bool) -> bool:
        """Return whether this division replaces one into num_replicas shares. Fail if both would apply.

        given says that the program chose num_replicas, which otherwise is the size of the job.
        """
        if self.ranks == 1:
            return num_replicas == 1 or is_one_replica(num_replicas, given)
        if num_replicas in (1, self.ranks, (process_group() or (1, 0))[0]):
            return True
        raise errors.InvalidArgumentError(
            f"num_replicas={num_replicas} selects 1/{num_replicas} of the samples, which Accelerate divides again "
            f"among {self.ranks} ranks", "leave out num_replicas and rank",
        )
