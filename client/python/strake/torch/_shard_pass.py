"""One worker's pass over a ShardDataset, with a state that torchdata's StatefulDataLoader saves."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Generator, Iterator, Sequence
from typing import Any, NamedTuple

from torch.utils.data import get_worker_info

from .._diagnostics import warn
from ._loader import batch_being_filled, batches_taken_from

# A worker may fetch a few batches ahead for a loop that has left the pass. Beyond this, the pass is in use.
_MAX_PREFETCHED_BATCHES = 16


class Start(NamedTuple):
    """The parameters of a pass that are known only when its first sample is requested."""

    seed: int
    epoch: int
    batch: int  # the loader's batch size
    resumes: bool


class ShardPass(Generator[Any, None, None]):
    """Yields the samples of read, passed through transform. A resume reads the earlier ones again, and drops them.

    layout identifies everything that the order depends on, apart from Start. dispatched says that Accelerate
    takes a batch for each of several ranks in every step.
    """

    def __init__(
        self, read: Callable[[Start], Iterator[Any]], transform: Callable[[Any], Any], *,
        seed: int, epoch: Callable[[], int], layout: int, dispatched: bool,
    ) -> None:
        self._read, self._transform = read, transform
        self._seed, self._epoch, self._layout, self._dispatched = seed, epoch(), layout, dispatched
        self._dataset_epoch = epoch
        self._late_batches = 0  # batches begun after the dataset had gone on to a later epoch
        self._samples: Iterator[Any] | None = None
        self._batch = 0  # unknown until the first sample
        self._yielded = 0
        self._ended = self._loaded = False

    def send(self, value: None) -> Any:
        if self._ended:
            raise StopIteration
        if self._samples is None:
            self._samples = self._begin()
        if self._yielded % self._batch == 0 and self._dataset_epoch() > self._epoch:
            self._count_late_batch()
        try:
            sample = next(self._samples)
        except StopIteration:
            self._ended = True
            raise
        self._yielded += 1
        try:
            return self._transform(sample)
        except StopIteration as error:  # it would otherwise end the epoch silently
            raise RuntimeError("the transform raised StopIteration") from error

    def throw(self, kind: Any, value: Any = None, traceback: Any = None) -> Any:
        self._samples, self._ended = None, True
        raise kind if value is None else value

    def _begin(self) -> Iterator[Any]:
        self._batch = self._batch or batch_being_filled()
        # A loader that an earlier release saved has only its own count of batches. Accelerate's
        # dispatcher saves in the middle of a step, and then corrects only that count.
        if not self._loaded or self._dispatched:
            self._yielded = batches_taken_from(self) * self._batch or self._yielded
        samples = self._read(Start(self._seed, self._epoch, self._batch, self._loaded or self._yielded > 0))
        return itertools.islice(samples, self._yielded, None)

    def _count_late_batch(self) -> None:
        if self._late_batches == (0 if get_worker_info() is None else _MAX_PREFETCHED_BATCHES):
            warn(
                f"this pass over the ShardDataset began before set_epoch({self._dataset_epoch()}), so it has the "
                f"samples of epoch {self._epoch}; call set_epoch earlier: under Lightning, also in train_dataloader, "
                "with trainer.fit_loop.epoch_progress.current.processed",
            )
        self._late_batches += 1

    def state_dict(self) -> tuple[int, ...]:
        """Return the state as one value, since torch.distributed.checkpoint refuses keys that a checkpoint lacks."""
        return self._layout, self._seed, self._epoch, self._batch, self._yielded, self._ended

    def load_state_dict(self, state: Sequence[int]) -> None:
        layout, seed, epoch, batch, yielded, ended = state
        if epoch < self._epoch:  # the program has gone on to a later epoch, which begins at its start
            self._loaded, self._dispatched = True, False
            return
        self._seed, self._epoch, self._batch, self._yielded = seed, epoch, batch, yielded
        self._samples, self._ended, self._loaded = None, bool(ended), True
        if ended or not self._yielded:
            return
        if layout != self._layout:
            warn(
                "the loader's state is for other shards or options of the ShardDataset, or another number of ranks, "
                "so the rest of this epoch repeats some samples and leaves out others",
            )
        if self._dispatched and get_worker_info() is not None:
            warn(
                "with dispatch_batches=True and workers, Accelerate saves a stateful loader's state too late, so "
                "the resume leaves out a batch for each rank but one; set dispatch_batches=False",
            )
