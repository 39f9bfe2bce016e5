"""A distributed sampler that can resume in the middle of an epoch."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sized
from typing import Any, cast

import torch
import torch.utils.data

from .. import errors
from .._diagnostics import warn
from ._accelerate import calling_prepared
from ._counter import EpochCounter
from ._job import called_by_lightning, process_group
from ._progress import PreparedProgress, Progress, calling_loader, smallest_batch

_CHUNK = 4096


class DistributedSampler(torch.utils.data.DistributedSampler[int]):
    """A torch.utils.data.DistributedSampler with a state that can be saved.

    All ranks take turns in one order that depends only on the seed and the epoch. The state is
    a position in that order, so it is the same on every rank, and a job can resume with another
    number of ranks. Without a process group, the sampler is that of a single rank until there is one.
    In a loader that Accelerate has prepared, it yields the whole order, and Accelerate divides that.
    """

    _awaits_group = False
    _epoch_counter = EpochCounter()
    _served = 1  # the number of ranks among which Accelerate divides the current pass
    _bypassed = False  # Accelerate takes this rank's batches from the sampler of rank 0
    _pass: Progress | None = None  # the one that the state describes
    _order: tuple[int, int] | None = None  # the seed and the epoch of that pass, or of the loaded state
    # If a loader has fetched past the end of a pass: that pass, its number of batches, and its state at the time.
    _earlier: tuple[Progress, int, dict[str, int]] | None = None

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
        self._yielded = 0  # what the pass had delivered when the sampler was pickled
        self._resuming = False  # the next pass begins at _start

    def __getstate__(self) -> dict[str, Any]:
        return {**vars(self), "_yielded": self._delivered(), "_pass": None, "_earlier": None}

    def __setstate__(self, state: dict[str, Any]) -> None:
        vars(self).update(state, _pass=None)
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
        if self._pass and self._pass.fetching:
            self._earlier = self._pass, self._pass.fetched_batches(), self._state(self._delivered())
        elif self._earlier and not self._earlier[0].fetching:
            self._earlier = None
        self._start, self._resuming = start, resuming
        self._yielded, self._pass, self._order = 0, None, None

    def set_epoch(self, epoch: int) -> None:
        """Select the order of the next pass. Setting the epoch that was just loaded keeps its position."""
        self._epoch_counter = self._epoch_counter.after_set_epoch(epoch)
        if self._epoch_counter.epoch != self.epoch:
            self.epoch = self._epoch_counter.epoch
            self._reset(0, resuming=False)
        prepared = calling_prepared()  # This may be the only call that a bypassed sampler gets.
        self._bypassed = prepared is not None and not prepared.reads

    def __len__(self) -> int:
        """The length of a resumed pass until it is over, and otherwise that of a whole one."""
        self._join_group()
        over = self._pass and self._pass.exhausted and not self._pass.running
        # Lightning counts the batches before the checkpoint itself, and keeps the first length for all epochs.
        start = 0 if over or self._start and called_by_lightning() else self._start
        return self._undivided_length(start) if self._ranks_served() > 1 else self._pass_length(start)

    def _ranks_served(self) -> int:
        """Return among how many ranks the calling loader divides the indices, in place of the sampler."""
        prepared = calling_prepared()
        return prepared.ranks if prepared and prepared.division.replaces(self.num_replicas) else 1

    def _undivided_length(self, start: int) -> int:
        """Return the length of all ranks' passes without their padding. Accelerate adds its own."""
        total, rest = self._pass_length(start) * self.num_replicas, self._size - start
        return rest if 0 <= total - rest < self.num_replicas else total

    def _pass_length(self, start: int) -> int:
        return self._share(self._size - start) if start else self.num_samples

    def __iter__(self) -> Iterator[int]:
        self._join_group()
        prepared = calling_prepared()
        if prepared and self.epoch == self._epoch_counter.epoch:  # otherwise the program assigns the attribute itself
            if prepared.resumes:
                self._epoch_counter = self._epoch_counter.after_iter(prepared)
                self.epoch = self._epoch_counter.epoch
            elif self.shuffle and prepared.division.epoch:
                self._epoch_counter.warn_if_never_set("DistributedSampler")
        return self._indices(self.seed, self.epoch)

    def _indices(self, seed: int, epoch: int) -> Iterator[int]:
        # A DataLoader makes iterators that it never uses, so a pass begins only with its first index.
        loader, last = calling_loader(), self._pass
        if loader is None and last and last.running and not last.finished:  # such as a wrapper's __len__
            yield from self._share_of_order(seed + epoch, 0).tolist()
            return
        resuming = self._resuming or last and last.unused_by(loader)
        start = self._start if resuming and self._order in (None, (seed, epoch)) else 0
        if start and self._pass_length(start) < smallest_batch(loader) and called_by_lightning():
            # After a finished epoch, Lightning starts the workers first and calls set_epoch later.
            self.epoch, epoch, start = self.epoch + 1, epoch + 1, 0
        self._reset(start, resuming=False)
        mine = self._share_of_order(seed + epoch, start)
        prepared = calling_prepared()
        if loader is not None and prepared:
            progress: Progress = PreparedProgress(mine, loader, prepared)
        else:
            progress = Progress(mine, self.num_replicas, loader)
        self._pass, self._order, self._served = progress, (seed, epoch), self._ranks_served()
        del loader, last  # the loader's workers end with the last reference to it
        for chunk in mine.split(_CHUNK):
            for index in chunk.tolist():
                progress.drawn += 1
                yield index
        progress.exhaust(self._size)

    def _share_of_order(self, seed: int, start: int) -> torch.Tensor:
        if self._ranks_served() > 1:
            offsets = torch.arange(self._undivided_length(start))
        else:
            offsets = self.rank + self.num_replicas * torch.arange(self._pass_length(start))
        # Positions past the end wrap around, so that all ranks get the same number of samples.
        mine = (start + offsets) % max(self._size, 1)
        return torch.randperm(self._size, generator=torch.Generator().manual_seed(seed))[mine] if self.shuffle else mine

    def _delivered(self) -> int:
        return self._pass.delivered() if self._pass else self._yielded

    def state_dict(self, consumed: int | None = None) -> dict[str, int]:
        """Return the state after the batches that the DataLoader has delivered, without those that it fetched ahead.

        If something else fetches ahead of the training loop, pass the number of samples that this
        rank has trained on in the current pass. It may count a partial last batch as a full one, and
        after a resume the samples before it.
        """
        self._join_group()
        if self._bypassed:
            warn(
                "a resume from this rank's state will repeat samples of this epoch, because Accelerate uses only "
                "the sampler of rank 0; save the state of rank 0, or set dispatch_batches=False",
            )
            return self._state(0)
        if self._pass and self._pass.lost:
            warn(
                "a resume will repeat samples of this epoch: the DataLoader's batches do not follow the sampler's "
                "order, or there are several ranks and the batch sampler has no batch_size",
            )
            return self._state(min(self._consumed(consumed), self._delivered()))
        return self._state(self._consumed(consumed))

    def _state(self, consumed: int) -> dict[str, int]:
        if self._earlier and not self._earlier[0].finished and self._earlier[0].delivered_batches() <= self._earlier[1]:
            return dict(self._earlier[2])
        seed, epoch = self._order or (self.seed, self.epoch)
        position = min(self._start + consumed * (1 if self._served > 1 else self.num_replicas), self._size)
        return {"size": self._size, "seed": seed, "epoch": epoch, "position": position}

    def _consumed(self, given: int | None) -> int:
        delivered, drawn = self._delivered(), self._pass.drawn if self._pass else self._yielded
        if given is None:
            return delivered
        if self._served > 1 and given >= 0:
            return min(given * self._served, delivered)
        if given > delivered and self._start and (self._pass and self._pass.has_loader or not drawn):
            return delivered
        if given > drawn == self._pass_length(self._start):
            return drawn
        consumed = given - self._start // self.num_replicas if given > drawn else given
        if not 0 <= consumed <= drawn:
            raise errors.InvalidArgumentError(f"consumed is {given}, and this pass has yielded {drawn}")
        return consumed

    def load_state_dict(self, state: Mapping[str, int]) -> None:
        """Make the next pass continue where the state was taken."""
        if state["size"] != self._size:
            raise errors.InvalidArgumentError(
                f"the state is for {state['size']} samples, and the dataset has {self._size}",
                "resume with the same version of the dataset, or begin a new epoch",
            )
        self._reset(state["position"], resuming=True)
        self.seed, self.epoch = self._order = state["seed"], state["epoch"]
        self._epoch_counter, self._bypassed = EpochCounter(self.epoch, chosen=True), False
