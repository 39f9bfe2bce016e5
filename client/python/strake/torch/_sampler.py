"""A distributed sampler that can resume in the middle of an epoch."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sized

import torch
import torch.distributed
import torch.utils.data

from .. import errors

_CHUNK = 4096


class DistributedSampler(torch.utils.data.Sampler[int]):
    """Like torch.utils.data.DistributedSampler, with a state that can be saved.

    All ranks take turns in one order that depends only on the seed and the epoch. The state is
    a position in that order, so it is the same on every rank, and a job can resume with another
    number of ranks. Without a process group, the sampler is that of a single rank.
    """

    def __init__(
        self, dataset: Sized, num_replicas: int | None = None, rank: int | None = None, shuffle: bool = True,
        seed: int = 0, drop_last: bool = False,
    ) -> None:
        distributed = torch.distributed.is_available() and torch.distributed.is_initialized()
        if num_replicas is None:
            num_replicas = torch.distributed.get_world_size() if distributed else 1
        if rank is None:
            rank = torch.distributed.get_rank() if distributed else 0
        if not 0 <= rank < num_replicas:
            raise errors.InvalidArgumentError(f"rank {rank} is not one of {num_replicas} ranks")
        self.num_replicas, self.rank, self.shuffle, self.seed = num_replicas, rank, shuffle, seed
        self.drop_last = drop_last
        self.epoch = 0
        self._size = len(dataset)
        self._start = 0  # the position at which the current pass began
        self._yielded = 0  # by this rank, in the current pass
        self._resuming = False  # the next pass begins at _start

    def set_epoch(self, epoch: int) -> None:
        """Select the order of the next pass. Setting the epoch that was just loaded keeps its position."""
        if epoch != self.epoch:
            self.epoch, self._start, self._yielded, self._resuming = epoch, 0, 0, False

    def __len__(self) -> int:
        return self._pass_length(self._start if self._resuming else 0)

    def _pass_length(self, start: int) -> int:
        left = self._size - start
        return left // self.num_replicas if self.drop_last else -(-left // self.num_replicas)

    def __iter__(self) -> Iterator[int]:
        count = len(self)
        self._start, self._yielded, self._resuming = self._start if self._resuming else 0, 0, False
        # Positions past the end wrap around, so that all ranks get the same number of samples.
        mine = (self._start + self.rank + self.num_replicas * torch.arange(count)) % max(self._size, 1)
        if self.shuffle:
            mine = torch.randperm(self._size, generator=torch.Generator().manual_seed(self.seed + self.epoch))[mine]
        for first in range(0, count, _CHUNK):
            for index in mine[first:first + _CHUNK].tolist():
                self._yielded += 1
                yield index

    def state_dict(self, consumed: int | None = None) -> dict[str, int]:
        """Return the state after this rank has trained on consumed samples of the current pass.

        The default is all that the sampler has yielded. A DataLoader with workers fetches ahead,
        so pass consumed there, or the batches in flight are skipped on resuming. consumed may
        count a partial last batch as a full one.
        """
        if consumed is not None and self._yielded == self._pass_length(self._start):
            consumed = min(consumed, self._yielded)
        if consumed is not None and not 0 <= consumed <= self._yielded:
            raise errors.InvalidArgumentError(f"consumed is {consumed}, and this pass has yielded {self._yielded}")
        position = self._start + (self._yielded if consumed is None else consumed) * self.num_replicas
        return {"size": self._size, "seed": self.seed, "epoch": self.epoch, "position": min(position, self._size)}

    def load_state_dict(self, state: Mapping[str, int]) -> None:
        """Make the next pass continue where the state was taken."""
        if state["size"] != self._size:
            raise errors.InvalidArgumentError(
                f"the state is for {state['size']} samples, and the dataset has {self._size}",
                "resume with the same version of the dataset, or begin a new epoch",
            )
        self.seed, self.epoch = state["seed"], state["epoch"]
        self._start, self._yielded, self._resuming = state["position"], 0, True
