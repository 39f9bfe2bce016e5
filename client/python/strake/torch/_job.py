"""What surrounds a dataset or a sampler: the process group, the DataLoader and the trainer."""

from __future__ import annotations

import collections
import weakref
from typing import Any

import torch.distributed
from torch.utils.data import BatchSampler
from torch.utils.data.dataloader import _BaseDataLoaderIter

from .._diagnostics import callers


def process_group() -> tuple[int, int] | None:
    """Return the number of ranks and this process's rank, if there is a process group."""
    if torch.distributed.is_available() and torch.distributed.is_initialized():
        return torch.distributed.get_world_size(), torch.distributed.get_rank()
    return None


def called_by_lightning() -> bool:
    """Return whether Lightning's Trainer is among the callers."""
    return any(module.startswith(("lightning.pytorch.", "pytorch_lightning.")) for module, _ in callers())


class LoaderProgress:
    """Tells how many of a sampler's indices a DataLoader has delivered, and not just fetched ahead.

    PyTorch has no interface for this, so it reads the counters of the loader's iterator.
    """

    @classmethod
    def of_caller(cls) -> LoaderProgress | None:
        """Find the DataLoader that is asking for an index."""
        for module, frame in callers():
            if module == _BaseDataLoaderIter.__module__:
                iterator = frame.f_locals.get("self")
                if isinstance(iterator, _BaseDataLoaderIter):
                    # torchdata's loader takes the sampler's state with each batch that it fetches, and
                    # keeps the one that belongs to the last batch delivered.
                    return None if hasattr(iterator, "state_dict") else cls(iterator)
        return None

    def __init__(self, iterator: _BaseDataLoaderIter) -> None:
        batches = iterator._index_sampler
        self._batch_size = batches.batch_size if type(batches) is BatchSampler else None
        if not iterator._auto_collation:
            self._batch_size = 1
        self.smallest_batch = (self._batch_size or 1) if getattr(batches, "drop_last", False) else 1
        # The batches in flight, each with the number of indices that were drawn before it.
        self._starts: collections.deque[tuple[int, int]] = collections.deque()
        # A reference to the iterator would keep its workers running after the loop has ended.
        self._counters: dict[str, Any] = vars(iterator)
        self._workers = "_send_idx" in self._counters
        self._iterator = weakref.ref(iterator, self._keep_counters)

    def _keep_counters(self, _: object) -> None:
        self._counters = {key: value for key, value in self._counters.items() if isinstance(value, int)}

    @property
    def running(self) -> bool:
        return self._iterator() is not None

    def _delivered_batches(self) -> int:
        return int(self._counters["_rcvd_idx" if self._workers else "_num_yielded"])

    def draw(self, drawn: int) -> None:
        """Record that the loader draws another index, after drawn others."""
        batch = self._counters["_send_idx" if self._workers else "_num_yielded"]
        if not self._starts or self._starts[-1][0] != batch:
            self._starts.append((batch, drawn))
            while self._starts[0][0] < self._delivered_batches():
                self._starts.popleft()

    def delivered(self, drawn: int) -> int:
        """Return how many of the drawn indices have reached the training loop."""
        batches = self._delivered_batches()
        count = next((start for batch, start in list(self._starts) if batch >= batches), drawn)
        # A subclass or a wrapper of the sampler may have drawn all indices for the first batch.
        return count if self._batch_size is None else min(count, batches * self._batch_size)
