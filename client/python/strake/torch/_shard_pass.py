"""One worker's pass over a ShardDataset, with a state that torchdata's StatefulDataLoader saves."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Generator, Iterator, Sequence
from typing import Any, NamedTuple

from .. import errors
from .._frameworks.loader import batch_being_filled, batches_taken_from
from ._passes import Passes


class Start(NamedTuple):
    """The parameters of a pass that are known only when its first sample is requested."""

    seed: int
    epoch: int
    batch: int  # the loader's batch size


class ShardPass(Generator[Any, None, None]):
    """Yields the samples of read, passed through transform. A resume reads the earlier ones again, and drops them.

    layouts are checksums of everything that the order depends on, apart from Start. A state gets the first, and
    may have any of them. dispatched says that Accelerate takes a batch for each of several ranks in every step.
    """

    def __init__(
        self, read: Callable[[Start], Iterator[Any]], transform: Callable[[Any], Any], *,
        seed: int, passes: Passes, shuffled: bool, layouts: Sequence[int], dispatched: bool, worker: int | None,
        divided: bool,
    ) -> None:
        self._read, self._transform, self._worker = read, transform, worker
        self._seed, self._passes, self._layouts, self._dispatched = seed, passes, layouts, dispatched
        self._epoch = None if shuffled else passes.epoch  # a shuffled pass gets it with the first sample
        self._divided = divided  # among several ranks
        self._on_use: Callable[[], None] | None = None
        self._samples: Iterator[Any] | None = None
        self._batch = 0  # unknown until the first sample
        self._yielded = 0
        self._ended = self._loaded = False

    def send(self, value: None) -> Any:
        if self._ended:
            raise StopIteration
        if self._samples is None:
            self._samples = self._begin()
        if self._yielded >= self._batch:
            self._use()
        try:
            sample = next(self._samples)
        except StopIteration:
            self._ended = True
            self._use()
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
        if self._epoch is None:
            self._epoch, self._on_use = self._passes.begin(self._worker, self._divided)
        self._batch = self._batch or batch_being_filled()
        # A loader that an earlier release saved has only its own count of batches. Accelerate's
        # dispatcher saves in the middle of a step, and then corrects only that count.
        if not self._loaded or self._dispatched:
            self._yielded = batches_taken_from(self) * self._batch or self._yielded
        return itertools.islice(self._read(Start(self._seed, self._epoch, self._batch)), self._yielded, None)

    def _use(self) -> None:
        if self._on_use is not None:
            self._on_use()
            self._on_use = None

    def state_dict(self) -> tuple[int, ...]:
        """Return the state as one value, since torch.distributed.checkpoint refuses keys that a checkpoint lacks."""
        epoch = self._passes.upcoming if self._epoch is None else self._epoch
        return self._layouts[0], self._seed, epoch, self._batch, self._yielded, self._ended

    def load_state_dict(self, state: Sequence[int]) -> None:
        layout, seed, epoch, batch, yielded, ended = state
        if epoch < self._passes.chosen:  # the program has gone on to a later epoch, which begins at its start
            self._loaded, self._dispatched = True, False
            return
        if yielded and not ended:
            self._check_resume(layout)
        if self._epoch is None:
            self._passes.resume(epoch, self._worker, self._divided)
        self._seed, self._epoch, self._batch, self._yielded = seed, epoch, batch, yielded
        self._samples, self._ended, self._loaded = None, bool(ended), True

    def _check_resume(self, layout: int) -> None:
        if layout not in self._layouts:
            raise errors.InvalidArgumentError(
                "the loader's state is from within an epoch of other shards or options of the ShardDataset, "
                "or of another number of ranks or workers",
                "resume with the same ones, or call set_epoch with the next epoch",
            )
        if self._dispatched and self._worker is not None:
            raise errors.InvalidArgumentError(
                "with dispatch_batches=True and workers, Accelerate saves a stateful loader's state too late, so "
                "the resume would leave out a batch for each rank but one",
                "call set_epoch with the next epoch, and set dispatch_batches=False or num_workers=0",
            )
