"""A distributed sampler that can resume in the middle of an epoch."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sized
from typing import Any, cast

import torch
import torch.utils.data

from .. import errors
from ._job import LoaderProgress, called_by_lightning, process_group

_CHUNK = 4096


class DistributedSampler(torch.utils.data.DistributedSampler[int]):
    """A torch.utils.data.DistributedSampler with a state that can be saved.

    All ranks take turns in one order that depends only on the seed and the epoch. The state is
    a position in that order, so it is the same on every rank, and a job can resume with another
    number of ranks. Without a process group, the sampler is that of a single rank until there is one.
    """

    _awaits_group = False
    _exhausted = False  # the current pass has yielded its last index
    _loader: LoaderProgress | None = None  # of the current pass
    _pass: object = None  # identifies the iterator that the state describes

    def __init__(
        self, dataset: Sized, num_replicas: int | None = None, rank: int | None = None, shuffle: bool = True,
        seed: int = 0, drop_last: bool = False,
    ) -> None:
        group = process_group()
        self._awaits_group = group is None and num_replicas is None and rank is None
        num_replicas = (group or (1, 0))[0] if num_replicas is None else num_replicas
        rank = (group or (1, 0))[1] if rank is None else rank
        if not 0 <= rank < num_replicas:
            raise errors.InvalidArgumentError(f"rank {rank} is not one of {num_replicas} ranks")
        super().__init__(cast(Any, dataset), num_replicas, rank, shuffle, seed, drop_last)
        self._size = len(dataset)
        self._start = 0  # the position at which the current pass began
        self._yielded = 0  # by this rank, in the current pass
        self._resuming = False  # the next pass begins at _start

    def __getstate__(self) -> dict[str, Any]:
        return {**vars(self), "_yielded": self._delivered(), "_loader": None, "_pass": None}

    def __setstate__(self, state: dict[str, Any]) -> None:
        vars(self).update(state)
        if "num_samples" not in state:  # pickled by an earlier release
            self._divide()

    def _divide(self) -> None:
        self.num_samples = self._share(self._size)
        self.total_size = self.num_samples * self.num_replicas

    def _share(self, samples: int) -> int:
        return samples // self.num_replicas if self.drop_last else -(-samples // self.num_replicas)

    def _join_group(self) -> None:
        """Adopt a process group that began after the sampler was made, as under Lightning."""
        if self._awaits_group and (group := process_group()):
            self._awaits_group = False
            self.num_replicas, self.rank = group
            self._divide()

    def _reset(self, start: int, resuming: bool) -> None:
        self._start, self._resuming = start, resuming
        self._yielded, self._exhausted, self._loader, self._pass = 0, False, None, None

    def set_epoch(self, epoch: int) -> None:
        """Select the order of the next pass. Setting the epoch that was just loaded keeps its position."""
        if epoch != self.epoch:
            self.epoch = epoch
            self._reset(0, resuming=False)

    def __len__(self) -> int:
        """The length of a resumed pass until it is over, and otherwise that of a whole one."""
        self._join_group()
        over = self._exhausted and not (self._loader and self._loader.running)
        # Lightning counts the batches before the checkpoint itself, and keeps the first length for all epochs.
        return self._pass_length(0 if over or self._start and called_by_lightning() else self._start)

    def _pass_length(self, start: int) -> int:
        return self._share(self._size - start) if start else self.num_samples

    def __iter__(self) -> Iterator[int]:
        self._join_group()
        return self._indices(self.seed + self.epoch)

    def _indices(self, seed: int) -> Iterator[int]:
        # A DataLoader makes iterators that it never uses, so a pass begins only with its first index.
        loader, start = LoaderProgress.of_caller(), self._start if self._resuming else 0
        if start and self._pass_length(start) < (loader.smallest_batch if loader else 1) and called_by_lightning():
            # After a finished epoch, Lightning starts the workers first and calls set_epoch later.
            self.epoch, seed, start = self.epoch + 1, seed + 1, 0
        self._reset(start, resuming=False)
        self._pass = this = object()
        self._loader = loader
        count = self._pass_length(self._start)
        # Positions past the end wrap around, so that all ranks get the same number of samples.
        mine = (self._start + self.rank + self.num_replicas * torch.arange(count)) % max(self._size, 1)
        if self.shuffle:
            mine = torch.randperm(self._size, generator=torch.Generator().manual_seed(seed))[mine]
        for first in range(0, count, _CHUNK):
            for index in mine[first:first + _CHUNK].tolist():
                if self._pass is this:
                    if self._loader is not None:
                        self._loader.draw(self._yielded)
                    self._yielded += 1
                yield index
        if self._pass is this:
            self._exhausted = True

    def _delivered(self) -> int:
        return self._yielded if self._loader is None else self._loader.delivered(self._yielded)

    def state_dict(self, consumed: int | None = None) -> dict[str, int]:
        """Return the state after the batches that the DataLoader has delivered, without those that it fetched ahead.

        If something else fetches ahead of the training loop, pass the number of samples that this
        rank has trained on in the current pass. It may count a partial last batch as a full one, and
        after a resume the samples before it.
        """
        self._join_group()
        position = self._start + self._consumed(consumed) * self.num_replicas
        return {"size": self._size, "seed": self.seed, "epoch": self.epoch, "position": min(position, self._size)}

    def _consumed(self, given: int | None) -> int:
        delivered = self._delivered()
        if given is None:
            return delivered
        if given > delivered and self._start and (self._loader is not None or not self._yielded):
            return delivered
        if given > self._yielded == self._pass_length(self._start):
            return self._yielded
        consumed = given - self._start // self.num_replicas if given > self._yielded else given
        if not 0 <= consumed <= self._yielded:
            raise errors.InvalidArgumentError(f"consumed is {given}, and this pass has yielded {self._yielded}")
        return consumed

    def load_state_dict(self, state: Mapping[str, int]) -> None:
        """Make the next pass continue where the state was taken."""
        if state["size"] != self._size:
            raise errors.InvalidArgumentError(
                f"the state is for {state['size']} samples, and the dataset has {self._size}",
                "resume with the same version of the dataset, or begin a new epoch",
            )
        self.seed, self.epoch = state["seed"], state["epoch"]
        self._reset(state["position"], resuming=True)
