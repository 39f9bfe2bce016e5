"""A distributed sampler that can resume in the middle of an epoch.

A pass is one iteration over the sampler. An index is drawn when the sampler yields it, and
delivered when its batch reaches the training loop (see _frameworks/progress.py). A prepared loader is one that
Hugging Face's Accelerate has wrapped, and a stateful loader is torchdata's StatefulDataLoader.
"""

from __future__ import annotations

import weakref
from collections.abc import Iterator, Mapping, Sized
from typing import Any, cast

import torch
import torch.utils.data

from .. import errors
from .._diagnostics import warn
from .._frameworks.accelerate import Prepared, calling_prepared
from .._frameworks.job import called_by_lightning, process_group
from .._frameworks.loader import is_stateful, replayed_batches, smallest_batch
from .._frameworks.progress import PreparedProgress, Progress, calling_loader
from .._handle import integer
from . import _fingerprint
from ._counter import EpochCounter
from ._order import ORDERS, Indices, indices_of_epoch
from ._unseen import UnseenPass

UNKNOWN = -1  # the position in a state that cannot say where the pass was


class DistributedSampler(torch.utils.data.DistributedSampler[int]):
    """A torch.utils.data.DistributedSampler with a state that can be saved.

    Indices go to the ranks round-robin, from one order that depends only on the seed and the epoch.
    The state is a position in that order, so it is the same on every rank, and a job can resume with
    another number of ranks. Until a process group exists, the sampler acts as rank 0 of 1.
    In a loader that Accelerate has prepared, it yields the whole order, and Accelerate divides that.

    order="torch" shuffles as PyTorch's sampler does, which takes 8 bytes for each sample on every rank.
    order="computed" gives another shuffle, which takes no memory for each sample and begins at once
    at any position.

    check_data=False loads a position even if the state names other data.
    """

    _order_kind = "torch"
    _check_data = True
    _marks: _fingerprint.Fingerprint | None = None  # computed again in each pass, since a Subset may change
    _replicas_given = False
    _awaits_group = False
    _epoch_counter = EpochCounter()
    _served = 1  # the number of ranks among which Accelerate divides the current pass
    _undivided = False  # the current pass has the indices of all ranks
    # The iterator of a stateful loader that has loaded the state of a finished epoch.
    # Only this iterator resumes at the end, and so yields nothing. Any other starts at position 0.
    _finished_for: weakref.ref[Any] | None = None
    _bypassed_by: Prepared | None = None  # the loader that takes this rank's batches from the sampler of rank 0
    _is_lost = False  # the loaded state has an unknown position
    _pass: Progress | None = None  # the pass that the state describes
    _order: tuple[int, int] | None = None  # the seed and the epoch of that pass, or of the loaded state
    # If a loader has fetched past the end of a pass: that pass, its number of batches, and its state at the time.
    _earlier: tuple[Progress, int, dict[str, int]] | None = None

    def __init__(
        self, dataset: Sized, num_replicas: int | None = None, rank: int | None = None, shuffle: bool = True,
        seed: int = 0, drop_last: bool = False, *, order: str = "torch", check_data: bool = True,
    ) -> None:
        if order not in ORDERS:
            raise errors.InvalidArgumentError(f"order={order!r} is unknown", 'use "torch" or "computed"')
        self._order_kind, self._check_data = order, check_data
        self._replicas_given = num_replicas is not None
        group = process_group()
        self._awaits_group = group is None and num_replicas is None and rank is None
        num_replicas = (group or (1, 0))[0] if num_replicas is None else num_replicas
        rank = (group or (1, 0))[1] if rank is None else rank
        if not 0 <= rank < num_replicas:
            raise errors.InvalidArgumentError(f"rank {rank} is not one of {num_replicas} ranks")
        super().__init__(cast(Any, dataset), num_replicas, rank, shuffle, seed, drop_last)
        self._size = len(dataset)
        self._marks = _fingerprint.of(dataset, order, shuffle)  # now, so that state_dict needs no request
        self._unseen = UnseenPass()
        self._start = 0  # the position at which the current pass began
        self._yielded = 0  # what the pass had delivered when the sampler was pickled
        self._resuming = False  # the next pass begins at _start

    def __getstate__(self) -> dict[str, Any]:
        of_process = dict.fromkeys(["_pass", "_earlier", "_finished_for", "_bypassed_by"])
        return {**vars(self), "_yielded": self._delivered(), **of_process}

    def __setstate__(self, state: dict[str, Any]) -> None:
        vars(self).update(state, _pass=None)
        self._undivided = self._undivided or self._served > 1
        if "num_samples" not in state:  # pickled by an earlier release
            self._divide()
        if "_unseen" not in state:
            self._unseen, self.dataset = UnseenPass(), state.get("dataset", ())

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
        self._yielded, self._pass, self._order, self._finished_for = 0, None, None, None
        self._marks, self._is_lost = None, False
        self._unseen.reset(self.epoch, start)

    def set_epoch(self, epoch: int) -> None:
        """Select the order of the next pass. Setting the epoch that was just loaded keeps its position."""
        self._epoch_counter = self._epoch_counter.after_set_epoch(epoch)
        if self._epoch_counter.epoch != self.epoch:
            if self._resuming and self._epoch_counter.epoch < self.epoch:
                self._note_discarded_state(epoch)
            self.epoch = self._epoch_counter.epoch
            self._reset(self._first_position(self.epoch), resuming=False)
        prepared = calling_prepared()  # This may be the only call that a bypassed sampler gets.
        self._bypassed_by = prepared if prepared and not prepared.reads else None
        if prepared and prepared.ranks > 1:
            self._leaves_division_to(prepared)  # fails on all ranks if it fails on rank 0

    def _note_discarded_state(self, epoch: int) -> None:
        warn(
            f"the sampler's loaded state is from epoch {self.epoch}, but set_epoch({epoch}) discards it, so samples "
            "will repeat; to resume, start the loop at sampler.epoch"
        )

    def __len__(self) -> int:
        """The length of a resumed pass until it is over, and otherwise that of a whole one."""
        self._join_group()
        over = self._pass and self._pass.exhausted and not self._pass.running and not self._pass.abandoned
        start = self._first_position(self.epoch) if over else self._start
        # Lightning has its own count of the batches before the checkpoint, and reuses the first length for all epochs.
        if start and called_by_lightning():
            start = 0
        prepared = calling_prepared(self.num_replicas)
        if self._is_skipped(start, prepared):
            start = 0
        return self._undivided_length(start) if self._leaves_division_to(prepared) else self._pass_length(start)

    def _leaves_division_to(self, prepared: Prepared | None) -> bool:
        if prepared is None or prepared.ranks == self.num_replicas == 1:
            return False
        return prepared.division.replaces(self.num_replicas, self._replicas_given)

    def _is_skipped(self, start: int, prepared: Prepared | None) -> bool:
        """Return whether skip_first_batches already skips to the position, so that the sampler must not."""
        return prepared is not None and min(prepared.skipped_samples, self._size) == start

    def _undivided_length(self, start: int) -> int:
        """Return the length of all ranks' passes without their padding. Accelerate adds its own."""
        total, rest = self._pass_length(start) * self.num_replicas, self._size - start
        return rest if 0 <= total - rest < self.num_replicas else total

    def _pass_length(self, start: int) -> int:
        return self._share(self._size - start) if start else self.num_samples

    def __iter__(self) -> Iterator[int]:
        self._join_group()
        if missed := self._unseen.missed_choice():
            self.set_epoch(missed[0])
            self._reset(missed[1], resuming=True)
        prepared = calling_prepared(self.num_replicas)
        if prepared and self.epoch == self._epoch_counter.epoch:  # otherwise the program assigns the attribute itself
            if prepared.resumes:
                self._epoch_counter = self._epoch_counter.after_iter(prepared)
                self.epoch = self._epoch_counter.epoch
            elif self.shuffle and prepared.division.epoch:
                self._epoch_counter.check_was_set()
        return self._indices(self.seed, self.epoch)

    def _indices(self, seed: int, epoch: int) -> Iterator[int]:
        # A DataLoader makes iterators that it never uses, so a pass begins only with its first index.
        loader, last = calling_loader(), self._pass
        if loader is None and last and last.running and not last.finished:  # such as a wrapper's __len__
            yield from self._share_of_order(seed, epoch, self._first_position(epoch))
            return
        if is_stateful(loader) and self.epoch == self._epoch_counter.epoch:
            # Unlike PyTorch's loader, a stateful one calls __iter__ long before it asks for an
            # index.
            seed, epoch = self.seed, self.epoch
        prepared = calling_prepared()
        start = self._starting_position(seed, epoch, loader, prepared)
        if start and self._pass_length(start) < smallest_batch(loader) and called_by_lightning():
            # After a finished epoch, Lightning starts the workers first and calls set_epoch later.
            self.epoch, epoch, start = self.epoch + 1, epoch + 1, 0
        if self._is_lost and self._order == (seed, epoch) and (prepared is None or prepared.reads):
            raise errors.InvalidArgumentError(
                f"the loaded state has no position in epoch {epoch}: it is from a rank whose sampler Accelerate "
                "did not use, or from a loader with in_order=False",
                "with dispatch_batches=True, save the state of rank 0; to go on, call set_epoch instead of loading",
            )
        self._reset(start, resuming=False)
        if loader is None:
            self._unseen.begin(epoch)
        mine = self._share_of_order(seed, epoch, start)
        if loader is not None and prepared:
            progress: Progress = PreparedProgress(mine, loader, prepared)
        else:
            progress = Progress(mine, self.num_replicas, loader)
        self._pass, self._order, self._undivided = progress, (seed, epoch), self._leaves_division_to(prepared)
        self._served = prepared.ranks if prepared and self._undivided else 1
        del loader, last  # the loader's workers end with the last reference to it
        may_be_early = self.shuffle and called_by_lightning()
        for index in mine:
            if may_be_early and self._epoch_counter.epoch > epoch:
                raise errors.InvalidArgumentError(
                    f"Lightning began this pass before set_epoch({self.epoch}), so it has the order of epoch {epoch}",
                    "save and load the sampler's state with the checkpoint, or call set_epoch in train_dataloader",
                )
            progress.drawn += 1
            yield index
        progress.exhaust(self._dataset_length())

    def _dataset_length(self) -> int:
        return self._size

    def _first_position(self, epoch: int) -> int:
        """Return where a pass begins that does not resume."""
        return 0

    def _starting_position(self, seed: int, epoch: int, loader: Any, prepared: Prepared | None) -> int:
        """Return where a pass begins. A loaded position applies until a pass from there has reached the end."""
        last = self._pass
        if self._order not in (None, (seed, epoch)):
            return self._first_position(epoch)
        if not self._resuming and not (last and (last.unused_by(loader) or last.abandoned)):
            return self._first_position(epoch)
        if self._finished_for is not None and self._finished_for() is not loader:
            return self._first_position(epoch)
        if replayed_batches(loader) or self._is_skipped(self._start, prepared):
            return 0
        if self._start and prepared and prepared.skipped_batches:
            raise errors.InvalidArgumentError(
                f"the sampler resumes after {self._start} samples, and skip_first_batches would then skip "
                f"{prepared.skipped_batches} more batches", "either load the sampler's state or skip batches",
            )
        return self._start

    def _share_of_order(self, seed: int, epoch: int, start: int) -> Indices:
        if self._leaves_division_to(calling_prepared()):
            positions = range(start, start + self._undivided_length(start))
        else:
            first = start + self.rank
            positions = range(first, first + self.num_replicas * self._pass_length(start), self.num_replicas)
        return self._indices_at(positions, seed, epoch)

    def _indices_at(self, positions: range, seed: int, epoch: int) -> Indices:
        return indices_of_epoch(positions, self._size, self._order_kind if self.shuffle else None, seed, epoch)

    def _delivered(self) -> int:
        return self._pass.delivered() if self._pass else self._yielded

    def _drawn(self) -> int:
        return self._pass.drawn if self._pass else self._yielded

    def state_dict(self, consumed: int | None = None) -> dict[str, Any]:
        """Return the state after the batches that the DataLoader has delivered, without those that it fetched ahead.

        If something else fetches ahead of the training loop, pass the number of samples that this
        rank has trained on in the current pass. That number may count a partial last batch as a full one.
        After a resume, it may also include the samples that were consumed before the resume.

        Within an epoch, consumed is required if the sampler cannot see which indices were delivered, as inside
        an IterableDataset. It is an error if no position describes them, as with in_order=False.
        """
        self._join_group()
        if is_stateful(calling_loader()):
            # Such a loader saves the state after each fetch, and keeps the state of the last delivered batch.
            state = self._state_of_pass(self._drawn())
            if self._pass and self._pass.unordered and _is_within_epoch(state):
                state["position"] = UNKNOWN  # It asks for the state even if the program never saves it.
        else:
            state = self._delivered_state(consumed)
        return self._describe_data(state)

    def _describe_data(self, state: dict[str, int]) -> dict[str, Any]:
        """Add to a state what its position refers to."""
        self._marks = self._marks or _fingerprint.of(self.dataset, self._order_kind, self.shuffle)
        return self._marks.mark(state, _is_within_epoch(state))

    def _delivered_state(self, consumed: int | None) -> dict[str, int]:
        if self._bypassed_by or self._is_lost:
            ended = self._bypassed_by and self._bypassed_by.ended
            return {**self._state(0), "position": self._size if ended else UNKNOWN}
        if self._unseen.exists:
            return self._unseen_state(consumed)
        if self._pass and self._pass.within:
            return self._state(self._consumed_within(self._pass, consumed))
        return self._state(self._consumed(consumed))

    def _unseen_state(self, consumed: int | None) -> dict[str, int]:
        if self._unseen.finished and consumed is None:
            consumed = self._pass_length(0)
        elif consumed is None and not self._unseen.untouched:
            raise _needs_consumed("an IterableDataset reads it")
        elif self._unseen.epoch_of_workers is None:
            consumed = self._consumed(consumed)
        state, epoch = self._state_of_pass(integer("consumed", consumed or 0)), self._unseen.epoch_of_workers
        if epoch is not None and epoch != state["epoch"]:  # the workers have set it themselves
            state.update(epoch=epoch, position=min((consumed or 0) * self.num_replicas, self._size))
        return state

    def _consumed_within(self, progress: Progress, consumed: int | None) -> int:
        """Return how many of the first indices the loop has trained on, or fail if that is unknown."""
        if progress.unordered:
            raise errors.InvalidArgumentError(
                "no position describes the batches that a DataLoader with in_order=False has delivered",
                "leave in_order on, or save the sampler's state only between epochs",
            )
        if consumed is None and (reason := progress.hidden_by()):
            raise _needs_consumed(reason)
        if consumed is None or not progress.reordered:
            return self._consumed(consumed)
        indices = integer("consumed", consumed) * self._served
        if not progress.stops_at(indices):
            raise errors.InvalidArgumentError(
                f"the DataLoader's batches do not follow the sampler's order, and have not held just its first "
                f"{indices} indices",
                "save the state when the batch sampler holds no index back, or between epochs",
            )
        return indices

    def _state(self, consumed: int) -> dict[str, int]:
        if self._earlier and not self._earlier[0].finished and self._earlier[0].delivered_batches() <= self._earlier[1]:
            return dict(self._earlier[2])
        return self._state_of_pass(consumed)

    def _state_of_pass(self, consumed: int) -> dict[str, int]:
        seed, epoch = self._order or (self.seed, self.epoch)
        position = min(self._position_after(consumed), self._size)
        if consumed and self._pass and self._pass.ends_after(consumed):
            position = self._size  # what drop_last leaves out does not belong to the epoch
        return {"size": self._size, "seed": seed, "epoch": epoch, "position": position}

    def _position_after(self, consumed: int) -> int:
        return self._start + consumed * (1 if self._undivided else self.num_replicas)

    def _consumed(self, given: int | None) -> int:
        delivered, drawn = self._delivered(), self._drawn()
        if given is None:
            return delivered
        if self._undivided and given >= 0:
            return min(given * self._served, delivered)
        if given > delivered and self._start and (self._pass and self._pass.has_loader or not drawn):
            return delivered
        if given > drawn == self._pass_length(self._start):
            return drawn
        consumed = given - self._start // self.num_replicas if given > drawn else given
        if not 0 <= consumed <= drawn:
            raise errors.InvalidArgumentError(f"consumed is {given}, and this pass has yielded {drawn}")
        return consumed

    def load_state_dict(self, state: Mapping[str, Any]) -> None:
        """Make the next pass continue where the state was taken.

        A state saved between epochs works with any dataset. One saved within an epoch needs the same samples.
        """
        if not {"seed", "epoch", "position", "size"} <= state.keys():
            raise errors.InvalidArgumentError(
                f"this is not a sampler's state: it has the keys {list(state)}", "pass what state_dict returned",
            )
        seed, _ = _fingerprint.split_seed(state["seed"])
        epoch, position = state["epoch"], state["position"]
        if _is_within_epoch(state):
            self._check_state(state)
        else:
            position = self._size if position > 0 else 0
        self._resume(seed, epoch, position, is_lost=state["position"] == UNKNOWN)

    def _resume(self, seed: int, epoch: int, position: int, is_lost: bool) -> None:
        # A stateful loader loads the state only when a pass begins, which is after the program's set_epoch.
        loader = calling_loader()
        finished_in_loader = is_stateful(loader) and position == self._size
        if finished_in_loader and self._epoch_counter.chosen and self.epoch != epoch:
            epoch, position = self.epoch, 0
        elif finished_in_loader and called_by_lightning():  # Lightning calls set_epoch only afterwards
            epoch, position = epoch + 1, 0
        self._reset(position, resuming=True)
        self._finished_for = weakref.ref(loader) if finished_in_loader else None
        self.seed, self.epoch = self._order = seed, epoch
        self._unseen.reset(epoch, position)
        self._epoch_counter, self._bypassed_by = EpochCounter(self.epoch, chosen=True), None
        self._is_lost = is_lost

    def _check_state(self, state: Mapping[str, Any]) -> None:
        if state["size"] != self._size:
            raise errors.InvalidArgumentError(
                f"the state is from within an epoch of {state['size']} samples, and the dataset has {self._size}",
                "resume with the same version of the dataset, or call set_epoch instead of loading this state",
            )
        if _fingerprint.of(self.dataset, self._order_kind, self.shuffle).matches(state):
            return
        if _fingerprint.has_other_order(state, self.dataset):
            raise errors.InvalidArgumentError(
                "the sampler's state is from within an epoch of another order= or shuffle=",
                "resume with the same ones, or call set_epoch instead of loading this state",
            )
        if self._check_data:
            raise errors.InvalidArgumentError(
                "the sampler's state is from within an epoch of another version, selection or subset of the "
                "dataset, or of another order=",
                "resume with the same ones, or call set_epoch instead of loading this state; if the samples and the "
                "order are the same, as in a copy of the data that release 0.6.0 trained on, pass check_data=False",
            )


def _needs_consumed(reason: str) -> errors.Error:
    return errors.InvalidArgumentError(
        f"the sampler cannot see its position in this epoch, because {reason}",
        "call state_dict(consumed=n) with the number of samples that this rank has trained on in this pass, "
        "or save the state between epochs",
    )


def _is_within_epoch(state: Mapping[str, int]) -> bool:
    return 0 < state["position"] < state["size"]
