"""Tracks how many of a sampler's indices a DataLoader has delivered, and not just fetched ahead.

PyTorch has no interface for this. So this module reads the counters of the loader's iterator, and
wraps its _next_index to see the batches that subclasses, wrappers and batch samplers make of the indices.

A pass is one iteration over the sampler. An index is drawn when the sampler yields it, and
delivered when its batch reaches the training loop.
"""

from __future__ import annotations

import collections
import weakref
from collections.abc import Collection, Sized
from typing import Any

from torch.utils.data import IterableDataset
from torch.utils.data.dataloader import _BaseDataLoaderIter

from ._accelerate import Prepared, check_calling_loader
from ._loader import calling_iterator, is_stateful, replayed_batches, smallest_batch
from ._order import Indices

_FOLLOWERS = "_strake_progress"  # the attribute of an iterator that holds the passes that feed it
# Passes that ended outside a loader, as in list(sampler), each with its dataset's length. The
# next loader of such a dataset, or of a Subset with the indices, is assumed to deliver them.
_listed: weakref.WeakKeyDictionary[Progress, int] = weakref.WeakKeyDictionary()


def calling_loader() -> _BaseDataLoaderIter | None:
    """Find the iterator of the DataLoader that is asking for an index."""
    iterator = calling_iterator()
    return iterator if iterator is not None and _can_follow(iterator) else None


def _can_follow(iterator: _BaseDataLoaderIter) -> bool:
    return not isinstance(getattr(iterator, "_dataset", None), IterableDataset)


class Progress:
    """One rank's pass over its indices. Without a loader, an index is delivered when it is drawn."""

    def __init__(self, indices: Indices, ranks: int, iterator: _BaseDataLoaderIter | None) -> None:
        self._indices, self._ranks = indices, ranks
        self.drawn = 0
        self.exhausted = False
        self.fetching = False  # the loader is asking for a batch after its first
        self.has_loader = False
        self._in_order = True  # the batches so far hold the first indices, on every rank
        self._batched = 0  # the indices in the batches that were in order
        self._ended = False  # the loader has found no further batch
        self._drained = False  # the loader has ended, and has delivered every batch that it fetched
        self._skipped = replayed_batches(iterator)  # the batches that are discarded before the first
        self._smallest_batch = smallest_batch(iterator)
        # The numbers of the batches in flight, each with the value of _batched before it.
        self._starts: collections.deque[tuple[int, int]] = collections.deque()
        if iterator is not None:
            self._follow(iterator)

    def _follow(self, iterator: _BaseDataLoaderIter) -> None:
        # A reference to the iterator would keep its workers running after the loop has ended.
        self._counters: dict[str, Any] = vars(iterator)
        this = weakref.ref(self)  # a cycle would keep the indices of earlier passes in memory
        self._iterator = weakref.ref(iterator, lambda _: alive._keep_counters() if (alive := this()) else None)
        self._counters.setdefault(_FOLLOWERS, weakref.WeakSet()).add(self)
        self.has_loader = True

    def _keep_counters(self) -> None:
        self._counters = {key: value for key, value in self._counters.items() if isinstance(value, int)}

    def exhaust(self, size: int) -> None:
        self.exhausted = True
        if not self.has_loader:
            _listed[self] = size

    @property
    def running(self) -> bool:
        return self.has_loader and self._iterator() is not None and not self._counters.get("_finished")

    @property
    def abandoned(self) -> bool:
        """Whether batches were left when the loop last asked for one."""
        if "_send_idx" in getattr(self, "_counters", ()):  # persistent workers reset the counters for the next pass
            return not self._drained
        return not self._ended and not self.ends_after(self.delivered())

    def ends_after(self, indices: int) -> bool:
        """Return whether the rest of the pass is too short for a batch."""
        return len(self._indices) - indices < self._smallest_batch

    @property
    def finished(self) -> bool:
        return self._ended and self.delivered_batches() >= self.fetched_batches()

    @property
    def lost(self) -> bool:
        """Whether the loader may have delivered more than delivered() says."""
        return not self._in_order and not self.finished

    def unused_by(self, iterator: _BaseDataLoaderIter | None) -> bool:
        return self.running and self._iterator() is iterator and not self._starts and not self._ended

    def fetched_batches(self) -> int:
        return _count(self._counters, "_send_idx")

    def delivered_batches(self) -> int:
        return _count(self._counters, "_rcvd_idx")

    def delivered(self) -> int:
        """Return how many of the first indices have all reached the training loop."""
        if not self.has_loader or self.finished and not self._in_order:
            return self.drawn
        batches = self.delivered_batches()
        return next((start for batch, start in list(self._starts) if batch >= batches), self._batched)

    def _end(self) -> None:
        self._ended = True
        self._drained = _count(self._counters, "_rcvd_idx") >= self.fetched_batches()

    def _add(self, iterator: _BaseDataLoaderIter, batch: Any) -> None:
        self._starts.append((self.fetched_batches(), self._batched))
        while self._starts[0][0] < self.delivered_batches():
            self._starts.popleft()
        self._advance(iterator, batch.tolist() if hasattr(batch, "tolist") else batch)

    def _advance(self, iterator: _BaseDataLoaderIter, batch: Any) -> None:
        if not iterator._auto_collation and not isinstance(batch, list):
            batch = [batch]
        elif self._ranks > 1 and not getattr(iterator._index_sampler, "batch_size", None):
            self._in_order = False  # other ranks may have had fewer samples
        if self._skipped and not self._batched:
            self._batched = self._skipped * (getattr(iterator._index_sampler, "batch_size", None) or 0)
        self._in_order = self._in_order and isinstance(batch, Sized) and self._is_next(batch)
        if self._in_order:
            self._batched = min(self._batched + len(batch), self.drawn)

    def _is_next(self, batch: Any) -> bool:
        end = self._batched + len(batch)
        if end >= self.drawn:  # nothing is held back, even if a wrapper translates the indices
            return True
        return all(isinstance(i, int) for i in batch) and set(batch) == set(self._indices.between(self._batched, end))


class PreparedProgress(Progress):
    """A pass through a loader that Accelerate has prepared. The indices are those of all the ranks that it serves."""

    def __init__(self, indices: Indices, iterator: _BaseDataLoaderIter, prepared: Prepared) -> None:
        super().__init__(indices, prepared.ranks, iterator)
        self._prepared = prepared

    def delivered_batches(self) -> int:
        return self._prepared.passed_on(super().delivered_batches())

    def _end(self) -> None:
        if not self._ended and not self._starts:
            self._prepared.count_empty_pass()
        super()._end()

    def _advance(self, iterator: _BaseDataLoaderIter, batch: Any) -> None:
        if not isinstance(batch, Collection) or self._ranks > 1 and not self._prepared.has_batch_size:
            self._in_order = False
        if not self._in_order:
            return
        batches = 1 if self._batched else 1 + self._skipped + self._prepared.skipped_batches
        step = len(batch) * self._prepared.spread
        end = self._batched + batches * step
        self._in_order = end >= self.drawn or set(batch) <= set(self._indices.between(end - step, end))
        if self._in_order:
            self._batched = min(end, self.drawn)

    def delivered(self) -> int:
        # The ranks' last batches may differ in size, so this rank's last batch does not show where the pass ended.
        return self.drawn if self.finished else super().delivered()


def _count(counters: dict[str, Any], with_workers: str) -> int:
    return int(counters.get(with_workers, counters.get("_num_yielded", 0)))


def _adopt_listed(iterator: _BaseDataLoaderIter) -> None:
    for progress, size in list(_listed.items()):
        if not isinstance(iterator._dataset, Sized) or len(iterator._dataset) in (size, progress.drawn):
            _listed.pop(progress, None)
            progress._follow(iterator)


def _next_index(iterator: _BaseDataLoaderIter, original: Any = _BaseDataLoaderIter._next_index) -> Any:
    attributes = vars(iterator)
    first = not _count(attributes, "_send_idx")
    if first:
        check_calling_loader()
    if first and _listed and _can_follow(iterator) and not is_stateful(iterator):
        _adopt_listed(iterator)
    for progress in attributes.get(_FOLLOWERS, ()):
        progress.fetching = not first
    try:
        batch = original(iterator)
    except StopIteration:
        for progress in attributes.get(_FOLLOWERS, ()):
            progress._end()
        raise
    finally:
        for progress in attributes.get(_FOLLOWERS, ()):
            progress.fetching = False
    for progress in attributes.get(_FOLLOWERS, ()):
        progress._add(iterator, batch)
    return batch


setattr(_BaseDataLoaderIter, "_next_index", _next_index)
