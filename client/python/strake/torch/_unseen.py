"""Follows the passes over a sampler that an IterableDataset makes, as one that packs sequences does.

Nothing says which indices have reached the training loop in such a pass. Only its start and its end are known.
"""

from __future__ import annotations

import os
from typing import Any

from torch.utils.data import get_worker_info

from .._frameworks.loader import calling_iterator, loader_of_worker
from ._shared import Shared


class UnseenPass:
    """The pass that an IterableDataset makes over a sampler, or that its workers make over their copies."""

    def __init__(self) -> None:
        # worker is the process ID of a worker that has begun a pass, and epoch is the epoch of that pass.
        # chosen and start are where the loader's process wants the next pass, and choices counts their changes.
        self._shared = Shared(worker=0, epoch=0, chosen=0, start=0, choices=0)
        self._choices = 0  # how many of them this copy of the sampler has seen
        self._fetcher: Any = None  # that of a loader without workers

    def __getstate__(self) -> dict[str, Any]:
        return {**vars(self), "_fetcher": None}

    def reset(self, epoch: int, start: int) -> None:
        """Forget the pass, because the program has set another epoch or loaded a state."""
        if get_worker_info() is None:
            self._fetcher, self._choices = None, self._choices + 1
            self._shared.update(worker=0, chosen=epoch, start=start, choices=self._choices)

    def missed_choice(self) -> tuple[int, int] | None:
        """Return the epoch and position that the program has set since this persistent worker copied the sampler."""
        seen, self._choices = self._choices, self._shared["choices"]
        return None if seen == self._choices else (self._shared["chosen"], self._shared["start"])

    def begin(self, epoch: int) -> None:
        """Record a pass that no DataLoader makes itself."""
        if get_worker_info() is not None:
            self._shared.update(epoch=epoch, worker=os.getpid())
        else:
            self._fetcher = getattr(calling_iterator(), "_dataset_fetcher", None)

    @property
    def epoch_of_workers(self) -> int | None:
        """The epoch of the pass, if the workers of this process make it."""
        return self._shared["epoch"] if self._shared["worker"] and get_worker_info() is None else None

    @property
    def exists(self) -> bool:
        # A dataset that asks for the state during a fetch knows what it holds back, and saves that itself.
        return (self._fetcher is not None or self.epoch_of_workers is not None) and calling_iterator() is None

    @property
    def finished(self) -> bool:
        if self._fetcher is not None:
            samples = getattr(self._fetcher, "dataset_iter", None)
            return getattr(self._fetcher, "ended", False) or getattr(samples, "gi_frame", True) is None
        loader = loader_of_worker(self._shared["worker"])
        return loader is not None and loader.get("_rcvd_idx") >= loader.get("_send_idx")

    @property
    def untouched(self) -> bool:
        """Whether workers have fetched ahead, but the loop has got no batch yet."""
        loader = loader_of_worker(self._shared["worker"]) if self._fetcher is None else None
        return loader is not None and not loader.get("_num_yielded")
