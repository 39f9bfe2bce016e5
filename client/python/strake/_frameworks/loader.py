"""Inspects the calling DataLoader, which may be PyTorch's or torchdata's stateful one.

Neither has an interface for this. If an attribute is missing, the functions behave as if there were
no loader.
"""

from __future__ import annotations

import collections
import itertools
import weakref
from typing import Any

from torch.utils.data.dataloader import _BaseDataLoaderIter

from .._diagnostics import callers

_ITERATORS = (_BaseDataLoaderIter.__module__, "torchdata.stateful_dataloader.stateful_dataloader")
_FETCHERS = "torch.utils.data._utils.fetch"
# The latest loaders whose workers read an iterable dataset, each with the process IDs of its workers.
_with_workers: collections.deque[tuple[list[int], Counters]] = collections.deque(maxlen=16)


class Counters:
    """The counters of a loader's iterator. They outlive it, because a reference would keep its workers running."""

    def __init__(self, iterator: _BaseDataLoaderIter) -> None:
        self._values: dict[str, Any] = vars(iterator)
        this = weakref.ref(self)  # a cycle would delay the collection of these values
        self.iterator = weakref.ref(iterator, lambda _: alive._keep_numbers() if (alive := this()) else None)

    def _keep_numbers(self) -> None:
        self._values = {key: value for key, value in self._values.items() if isinstance(value, int)}

    def __contains__(self, name: str) -> bool:
        return name in self._values

    def get(self, name: str, default: int = 0) -> int:
        return int(self._values.get(name, default))


def note_workers(iterator: _BaseDataLoaderIter) -> None:
    workers = [worker.pid for worker in getattr(iterator, "_workers", ())]
    if all(workers != known for known, _ in list(_with_workers)):
        _with_workers.append((workers, Counters(iterator)))


def loader_of_worker(pid: int) -> Counters | None:
    return next((counters for workers, counters in reversed(list(_with_workers)) if pid in workers), None)


def calling_iterator() -> _BaseDataLoaderIter | None:
    for module, frame in callers():
        owner = frame.f_locals.get("self") if module in _ITERATORS else None
        if isinstance(owner, _BaseDataLoaderIter):
            return owner
    return None


def is_stateful(iterator: _BaseDataLoaderIter | None) -> bool:
    return hasattr(iterator, "state_dict")


def smallest_batch(iterator: _BaseDataLoaderIter | None) -> int:
    batches = getattr(iterator, "_index_sampler", None)
    return (getattr(batches, "batch_size", None) or 1) if getattr(batches, "drop_last", False) else 1


def replayed_batches(iterator: _BaseDataLoaderIter | None) -> int:
    """Return how many batches a stateful loader discards to resume, because it cannot reach its sampler's state."""
    replays = isinstance(getattr(iterator, "_sampler_iter", None), itertools.islice)
    return getattr(iterator, "_sampler_iter_yielded", 0) if replays else 0


def batches_taken_from(samples: object) -> int:
    """Return how many batches the calling loader has counted, if it reads an iterator directly and has no workers."""
    iterator = calling_iterator()
    reads_it = getattr(getattr(iterator, "_dataset_fetcher", None), "dataset_iter", None) is samples
    return getattr(iterator, "_num_yielded", 0) if reads_it else 0


def batch_being_filled() -> int:
    """Return the size of the batch for which a loader or its worker is asking an iterable dataset for a sample."""
    fetching = next((frame.f_locals for module, frame in callers() if module == _FETCHERS), {})
    slots = fetching.get("possibly_batched_index")
    return len(slots) if isinstance(slots, list) else 1
