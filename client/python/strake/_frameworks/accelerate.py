"""Recognizes the loaders that Hugging Face's Accelerate has prepared, which include those of Trainer.

Such a loader divides what it reads among the ranks, so a dataset or a sampler must not divide it too.
Accelerate does not notify the dataset or the sampler. They look for the loader on the call stack,
which works through wrappers, and lets one dataset serve both prepared and plain loaders. A forked
worker inherits those callers, and a spawned worker's dataset is pickled under them.

Only Prepared reads a loader's attributes. If they are not as expected, the loader counts as a plain
one, but only for a dataset or a sampler that does not divide the samples.
"""

from __future__ import annotations

import sys
import threading
from collections.abc import Callable, Iterator, Mapping
from types import FrameType
from typing import Any

from torch.utils.data import DataLoader, DistributedSampler

from .. import errors
from .._diagnostics import callers
from ..torch._accelerate import Division
from ..torch._batched import datasets_in
from .job import accelerate_state

LOADERS = "accelerate.data_loader"
READ_BY_ACCELERATE = ("_drop_last", "_non_blocking", "_is_accelerate_prepared")  # private attributes of its loaders


class Prepared:
    """A loader of Accelerate. Either rank 0 reads and dispatches all batches, or each rank picks out its own."""

    def __init__(self, loader: Any, arguments: Mapping[str, Any]) -> None:
        # A stateful loader begins a pass in its constructor, before it has stored its arguments.
        settings = {**arguments, **vars(loader)}
        job = accelerate_state("PartialState")
        self._loader = loader
        self.dataset: object = loader.dataset
        self.dispatches = _is_a(loader, "DataLoaderDispatcher")
        layers = [loader.dataset, *_nested(loader.batch_sampler), *_nested(loader.sampler)]
        picker = next((layer for layer in layers if _is_a(layer, "IterableDatasetShard", "BatchSamplerShard")), None)
        self.ranks: int = job["num_processes"] if self.dispatches else getattr(picker, "num_processes", 1)
        self.reads = not self.dispatches or job["process_index"] == 0
        # For each batch of this rank's DataLoader, this many are taken from the dataset or the sampler.
        self.spread = 1 if self.dispatches else self.ranks
        self._batches_per_step = self.ranks if self.dispatches and not settings["split_batches"] else 1
        batch = (loader.batch_size or 1) * self.spread
        resumes_after = max(settings["skip_batches"] - 1, 0) * self._batches_per_step * batch
        epoch = settings.get("iteration", 0)  # early versions of Accelerate do not count their passes
        self.division = Division(self.ranks, batch, resumes_after, epoch, self._batches_per_step > 1)
        mesh = settings.get("torch_device_mesh") if self.dispatches else None
        sizes = {} if mesh is None else dict(zip(mesh.mesh_dim_names, mesh.shape))
        self._dispatches_within_replica = "tp" in sizes or sizes.get("cp", 1) > 1

        # For a map-style dataset, skip_first_batches adds a layer, through which set_epoch does not reach the sampler.
        skips: list[int] = [layer.skip_batches for layer in layers if _is_a(layer, "SkipBatchSampler")]
        self.skipped_batches = sum(skips)
        self.resumes = bool(skips or settings["skip_batches"])
        batch_size = next((layer.batch_size for layer in layers[1:] if getattr(layer, "batch_size", None)), 0)
        self.has_batch_size = bool(batch_size)
        step = batch_size if getattr(picker, "split_batches", False) else batch_size * self.spread
        self.skipped_samples: int = self.skipped_batches * step
        drops = any(getattr(layer, "drop_last", False) for layer in layers[1:])
        self.smallest_step: int = step * self._batches_per_step if drops and step else 1  # in samples of all ranks
        self._samplers = [getattr(layer, "sampler", None) for layer in layers[1:]]

    @property
    def identity(self) -> object:
        """A token that identifies the loader without keeping it, or its workers, alive."""
        return vars(self._loader).setdefault("_strake_identity", object())

    def count_from(self, epoch: int) -> None:
        self._loader.iteration = epoch

    def discard_early_pass(self) -> None:
        """Drop the pass that a stateful loader began in its constructor, before the epoch was known."""
        if getattr(self._loader, "_initial_iter_for_state_dict", False):
            self._loader.load_state_dict({})

    def count_empty_pass(self) -> None:
        """Accelerate counts only passes with a batch, so a rank without one would fall an epoch behind."""
        if not self.dispatches:
            self.count_from(self.division.epoch + 1)

    def check(self) -> None:
        """Fail if the loader would deliver the wrong samples."""
        if self.ranks == 1:
            return
        if self._dispatches_within_replica:
            raise errors.InvalidArgumentError(
                "with tensor or context parallelism, the loader that Accelerate dispatches has the wrong length, or "
                "gives the ranks of one replica different batches", "set dispatch_batches=False",
            )
        for sampler in self._samplers:
            if isinstance(sampler, DistributedSampler) and not _is_ours(sampler) and sampler.num_replicas > 1:
                raise errors.InvalidArgumentError(
                    f"PyTorch's DistributedSampler selects 1/{sampler.num_replicas} of the samples, which Accelerate "
                    f"divides again among {self.ranks} ranks", "use strake.torch.DistributedSampler, or no sampler",
                )
        if self.skipped_batches and self._batches_per_step > 1:
            raise errors.InvalidArgumentError(
                f"with dispatch_batches=True, Accelerate skips {self.skipped_batches} batches in all instead of on "
                f"each of {self.ranks} ranks, so the resume would repeat samples",
                "set dispatch_batches=False, or load the sampler's state instead of skipping batches",
            )

    @property
    def ended(self) -> bool:
        """Whether the loop has got the last batch of the pass."""
        return bool(getattr(self._loader, "end_of_dataloader", False))

    def passed_on(self, batches: int) -> int:
        """Return how many of the DataLoader's batches have reached the loop. Accelerate stays a step ahead of it."""
        if self.ended:
            return batches
        return max(batches - 1, 0) // self._batches_per_step * self._batches_per_step


def is_prepared(loader: object) -> bool:
    return _is_a(loader, "DataLoaderShard", "DataLoaderDispatcher")


def class_for(caller: FrameType, wrapper: object, loader: object, to_prepare: Callable[[Any], type]) -> type:
    """Return the __class__ that a loader's wrapper shows to a caller. to_prepare decides for Accelerator.prepare."""
    module = caller.f_globals.get("__name__")
    if module == LOADERS:  # skip_first_batches builds another loader of the same class
        return type(loader)
    if (module, caller.f_code.co_name) == ("accelerate.accelerator", "_prepare_one"):
        if isinstance(loader, DataLoader) and not is_prepared(loader):
            return to_prepare(loader)
    return type(wrapper)


def calling_prepared(num_replicas: int = 1) -> Prepared | None:
    """Find the prepared loader that is asking for samples or for a length. The caller would make that many shares."""
    return next((_inspect(loader, num_replicas) for loader, _ in _calls()), None)


def check_calling_loader() -> None:
    """Check the prepared loader that begins a pass, if it has a dataset of this package."""
    loader = next((loader for loader, _ in _calls()), None)
    if loader is None or not any(map(_is_ours, datasets_in(getattr(loader, "dataset", None)))):
        return
    prepared = _inspect(loader)
    if prepared:
        prepared.check()


def beginning_pass() -> Prepared | None:
    """Find the prepared loader that calls set_epoch because it begins a pass, and not on behalf of the program."""
    methods = [frame.f_code.co_name for _, frame in _calls()]
    if not methods or methods[0] != "set_epoch" or methods[-1] != "__iter__":
        return None
    check_calling_loader()  # On a rank that only receives batches, this may be the only chance to fail with the others.
    return calling_prepared()


def hidden_by_thread(dataset: object) -> bool:
    """Return whether a wrapper in a prepared loader seems to read a dataset in a thread, which has other callers."""
    state = getattr(sys.modules.get("accelerate.state"), "GradientState", None)
    if state is None or threading.current_thread() is threading.main_thread():
        return False
    loader = getattr(state(), "active_dataloader", None)
    prepared = _inspect(loader) if is_prepared(loader) and not calling_prepared() else None
    if prepared is None or prepared.ranks == 1:
        return False
    return any(layer is dataset for layer in datasets_in(prepared.dataset))


def _inspect(loader: object, num_replicas: int = 1) -> Prepared | None:
    arguments: dict[str, Any] = {}
    for caller, frame in _calls():
        if caller is loader and frame.f_code.co_name == "__init__":
            arguments.update(frame.f_locals)
    try:
        return Prepared(loader, arguments)
    except Exception as error:  # another version of Accelerate may differ in any way
        if num_replicas == 1:
            return None
        raise errors.InvalidArgumentError(
            f"cannot tell how this version of Accelerate divides the samples among the ranks ({error!r})",
            "pass num_replicas=1, rank=0 to ShardDataset or DistributedSampler, so that they are not divided twice",
        ) from error


def _calls() -> Iterator[tuple[Any, FrameType]]:
    """Yield the loader and the frame of each running method of a prepared loader, innermost first."""
    for module, frame in callers():
        if module == LOADERS and is_prepared(loader := frame.f_locals.get("self")):
            yield loader, frame


def _nested(batch_sampler: Any) -> Iterator[Any]:
    while batch_sampler is not None:
        yield batch_sampler
        batch_sampler = getattr(batch_sampler, "batch_sampler", None)


def _is_ours(value: object) -> bool:
    return any(cls.__module__.startswith("strake.") for cls in type(value).__mro__)


def _is_a(value: object, *names: str) -> bool:
    return any(cls.__module__ == LOADERS and cls.__name__ in names for cls in type(value).__mro__)
