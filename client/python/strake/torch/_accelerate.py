"""Recognizes the loaders that Hugging Face's Accelerate has prepared, which include those of Trainer.

Such a loader divides what it reads among the ranks, so a dataset or a sampler must not divide it too.
Accelerate does not tell them. They look for the loader among their callers, which works through
wrappers, and lets one dataset serve both prepared and plain loaders. A forked worker inherits
those callers, and a spawned worker's dataset is pickled under them.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, NamedTuple

from .._diagnostics import callers, warn
from ._job import process_group

LOADERS = "accelerate.data_loader"


class Division(NamedTuple):
    """How a prepared loader divides its samples."""

    ranks: int
    batch: int  # it drops or repeats samples wherever a worker yields less than a multiple of this
    resumes_after: int  # a pass that skips its first batches must have more samples than this; 0 if it skips none

    def replaces(self, num_replicas: int) -> bool:
        """Return whether this does the job of a division into num_replicas shares. Warn if both will apply."""
        if self.ranks == 1:
            return num_replicas == 1
        if num_replicas in (1, self.ranks, (process_group() or (1, 0))[0]):
            return True
        warn(
            f"num_replicas={num_replicas} selects 1/{num_replicas} of the samples, which Accelerate divides again "
            f"among {self.ranks} ranks; to use all samples, leave out num_replicas and rank",
        )
        return False


class Prepared:
    """A loader of Accelerate. Either rank 0 reads and dispatches all batches, or each rank picks out its own."""

    def __init__(self, loader: Any) -> None:
        self._loader = loader
        self.dispatches = _is_a(loader, "DataLoaderDispatcher")
        layers = [loader.dataset, *_nested(loader.batch_sampler), *_nested(loader.sampler)]
        picker = next((layer for layer in layers if _is_a(layer, "IterableDatasetShard", "BatchSamplerShard")), None)
        self.ranks: int = loader.state.num_processes if self.dispatches else getattr(picker, "num_processes", 1)
        self.reads = not self.dispatches or loader.state.process_index == 0
        # For each batch of this rank's DataLoader, this many are taken from the dataset or the sampler.
        self.spread = 1 if self.dispatches else self.ranks
        self._batches_per_step = self.ranks if self.dispatches and not loader.split_batches else 1
        batch = (loader.batch_size or 1) * self.spread
        self.division = Division(self.ranks, batch, max(loader.skip_batches - 1, 0) * self._batches_per_step * batch)

        # For a map-style dataset, skip_first_batches adds a layer, through which set_epoch does not reach the sampler.
        skips: list[int] = [layer.skip_batches for layer in layers if _is_a(layer, "SkipBatchSampler")]
        self.skipped_batches = sum(skips)
        self.withheld_epoch: int = loader.iteration if skips else 0
        self.has_batch_size = any(getattr(layer, "batch_size", None) for layer in layers[1:])

    def passed_on(self, batches: int) -> int:
        """Return how many of the DataLoader's batches have reached the loop. Accelerate stays a step ahead of it."""
        if self._loader.end_of_dataloader:
            return batches
        return max(batches - 1, 0) // self._batches_per_step * self._batches_per_step


def is_prepared(loader: object) -> bool:
    return _is_a(loader, "DataLoaderShard", "DataLoaderDispatcher")


def calling_prepared() -> Prepared | None:
    """Find the prepared loader that is asking for samples or for a length."""
    return next((Prepared(loader) for loader, _ in _calls()), None)


def resolve_epoch(epoch: int, chosen: int | None) -> tuple[int, int | None]:
    """Return the epoch that a call of set_epoch selects, and the value of chosen for the next call.

    As a pass begins, a prepared loader sets the epoch to the number of its own passes. That would undo
    the epoch that the program has just chosen or loaded, so the loader counts on from that one instead.
    """
    calls = list(_calls())
    if not calls or calls[0][1] != "set_epoch" or calls[-1][1] != "__iter__":
        return epoch, epoch
    if chosen is None:
        return epoch, None
    calls[0][0].iteration = chosen
    return chosen, None


def _calls() -> Iterator[tuple[Any, str]]:
    """Yield the loader and the name of each running method of a prepared loader, innermost first."""
    for module, frame in callers():
        if module == LOADERS and is_prepared(loader := frame.f_locals.get("self")):
            yield loader, frame.f_code.co_name


def _nested(batch_sampler: Any) -> Iterator[Any]:
    while batch_sampler is not None:
        yield batch_sampler
        batch_sampler = getattr(batch_sampler, "batch_sampler", None)


def _is_a(value: object, *names: str) -> bool:
    return any(cls.__module__ == LOADERS and cls.__name__ in names for cls in type(value).__mro__)
