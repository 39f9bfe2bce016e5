"""Tracks how many of a sampler's indices a DataLoader has delivered, and not just fetched ahead.

PyTorch has no interface for this. So this module reads the counters of the loader's iterator, and
wraps its _next_index to see the batches that subclasses, wrappers and batch samplers make of the indices.

A pass is one iteration over the sampler. An index is drawn when the sampler yields it, and
delivered when its batch reaches the training loop.
"""

from __future__ import annotations

import collections
import threading
import weakref
from collections.abc import Collection, Sized
from typing import Any

from torch.utils.data import IterableDataset
from torch.utils.data.dataloader import _BaseDataLoaderIter

from ..torch._batched import datasets_in
from ..torch._order import Indices
from ..torch._shards import ShardDataset
from .accelerate import Prepared, check_calling_loader
from .loader import Counters, calling_iterator, is_stateful, note_workers, replayed_batches, smallest_batch

_FOLLOWERS = "_strake_progress"  # the attribute of an iterator that holds the passes that feed it
_ON_BATCH = "_strake_on_batch"  # holds each result of Passes.follow, with the batches before a resume
_REMEMBERED_STOPS = 1024  # more than any loader fetches ahead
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
        self.smallest_step = 1  # delivered() may exceed a multiple of this by indices that drop_last has left out
        self._thread = threading.get_ident()
        self._in_order = True  # the batches so far hold the first indices
        self._even = True  # the batches of all ranks have the same sizes
        self._taken = 0  # the indices in all batches
        # The latest values of _taken at which no index was held back, so that the batches held the first indices.
        self._stops: collections.deque[int] = collections.deque(maxlen=_REMEMBERED_STOPS)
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
        self._counters = Counters(iterator)
        vars(iterator).setdefault(_FOLLOWERS, weakref.WeakSet()).add(self)
        self.has_loader = True

    def exhaust(self, size: int) -> None:
        self.exhausted = True
        if not self.has_loader:
            _listed[self] = size

    @property
    def running(self) -> bool:
        return self.has_loader and self._counters.iterator() is not None and not self._counters.get("_finished")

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
    def complete(self) -> bool:
        """Whether the loop has got the last batch, even if it has not asked for another."""
        if not self.has_loader:
            return self.exhausted
        return (self._ended or self.ends_after(self._taken)) and self.delivered_batches() >= self.fetched_batches()

    @property
    def within(self) -> bool:
        """Whether the loop has got the first batch, but not the last."""
        return bool(self.delivered_batches() if self.has_loader else self.drawn) and not self.complete

    @property
    def unordered(self) -> bool:
        """Whether the loader has in_order=False."""
        return self.has_loader and not self._counters.get("_in_order", True)

    @property
    def reordered(self) -> bool:
        """Whether the loader may have delivered more than delivered() says."""
        return not self._in_order

    def hidden_by(self) -> str | None:
        """Return why only the program knows how far the training loop has come, or None."""
        if self.reordered:
            return "the DataLoader's batches do not follow the sampler's order"
        if not self._even:
            return "there are several ranks and the batch sampler has no batch_size"
        if not self.has_loader and self._thread != threading.get_ident():
            return "another thread reads the sampler"
        return None

    def stops_at(self, indices: int) -> bool:
        """Return whether some number of batches held exactly that many of the first indices."""
        return indices <= self._batched or indices in self._stops

    def unused_by(self, iterator: _BaseDataLoaderIter | None) -> bool:
        return self.running and self._counters.iterator() is iterator and not self._starts and not self._ended

    def fetched_batches(self) -> int:
        return self._counters.get("_send_idx", self._counters.get("_num_yielded"))

    def delivered_batches(self) -> int:
        return self._received_batches()

    def _received_batches(self) -> int:
        yielded = self._counters.get("_num_yielded")
        # In an unordered loader, _rcvd_idx is only the oldest batch that is outstanding.
        return yielded if self.unordered else self._counters.get("_rcvd_idx", yielded)

    def delivered(self) -> int:
        """Return how many of the first indices have all reached the training loop."""
        if not self.has_loader or self.complete and not self._in_order:
            return self.drawn
        batches = self.delivered_batches()
        return next((start for batch, start in list(self._starts) if batch >= batches), self._batched)

    def _end(self) -> None:
        self._ended = True
        self._drained = self._received_batches() >= self.fetched_batches()

    def _add(self, iterator: _BaseDataLoaderIter, batch: Any) -> None:
        self._starts.append((self.fetched_batches(), self._batched))
        while self._starts[0][0] < self.delivered_batches():
            self._starts.popleft()
        self._advance(iterator, batch.tolist() if hasattr(batch, "tolist") else batch)

    def _advance(self, iterator: _BaseDataLoaderIter, batch: Any) -> None:
        if not iterator._auto_collation and not isinstance(batch, list):
            batch = [batch]
        elif self._ranks > 1 and not getattr(iterator._index_sampler, "batch_size", None):
            self._even = False
        if self._skipped and not self._batched:
            self._batched = self._taken = self._skipped * (getattr(iterator._index_sampler, "batch_size", None) or 0)
        self._taken += len(batch) if isinstance(batch, Sized) else 0
        if self._taken == self.drawn:
            self._stops.append(self._taken)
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
        self._prepared, self.smallest_step = prepared, prepared.smallest_step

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


def _adopt_listed(iterator: _BaseDataLoaderIter) -> None:
    for progress, size in list(_listed.items()):
        if not isinstance(iterator._dataset, Sized) or len(iterator._dataset) in (size, progress.drawn):
            _listed.pop(progress, None)
            progress._follow(iterator)


def _follow_workers(iterator: _BaseDataLoaderIter) -> None:
    """Begin a pass in which workers read an iterable dataset."""
    note_workers(iterator)
    shuffled = (layer for layer in datasets_in(iterator._dataset) if isinstance(layer, ShardDataset) and layer.shuffle)
    vars(iterator)[_ON_BATCH] = [(shards._follow(iterator._num_workers), iterator._num_yielded) for shards in shuffled]


def _next_index(iterator: _BaseDataLoaderIter, original: Any = _BaseDataLoaderIter._next_index) -> Any:
    attributes = vars(iterator)
    first = not attributes.get("_send_idx", attributes.get("_num_yielded"))
    if first:
        check_calling_loader()
    if first and "_send_idx" in attributes and not _can_follow(iterator):
        _follow_workers(iterator)
    for on_batch, before in attributes.get(_ON_BATCH, ()):
        on_batch(iterator._num_yielded - before)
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
