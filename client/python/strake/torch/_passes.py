"""Gives each pass over a shuffled ShardDataset an epoch of its own, also if the program does not call set_epoch.

A pass is used once the loop asks for its second batch, and the pass after a used one has the next epoch. So a look at
the first batch changes nothing, and one rank may take it alone. That is unsafe for a pass that is divided
among ranks: their shares would overlap if one had made more passes than another. Such a pass needs set_epoch.

Workers cannot tell a look from a pass, because they fetch ahead. So the loader's process follows their passes
for them (see _frameworks/progress.py), and they read the epoch when they are asked for their first sample.
"""

from __future__ import annotations

from collections.abc import Callable

from .. import errors
from ._shared import Shared

_FRESH, _USED = range(2)
_RESUMED = 2  # workers have loaded the state of a pass, which their loader is about to begin


class Passes:
    """The epoch of a dataset, which all its workers share."""

    def __init__(self, epoch: int = 0) -> None:
        # turn counts the calls of set_epoch and the passes of loaders. followed is set once a loader has begun one.
        # divided says that the latest pass was one of several ranks.
        self._shared = Shared(epoch=epoch, chosen=epoch, phase=_FRESH, turn=0, followed=False, divided=False)
        self._chosen_here: int | None = None  # what this process has passed to set_epoch since the loader began
        self._repeats = 0, 0  # in a worker: a turn, and the number of passes that the worker has used in it

    @property
    def epoch(self) -> int:
        """The epoch of the latest pass, or the one that the program has set since."""
        return self._shared["epoch"]

    @property
    def chosen(self) -> int:
        """The epoch that the program has set last."""
        return self._shared["chosen"]

    @property
    def upcoming(self) -> int:
        return self.epoch + (self._shared["phase"] == _USED)

    def choose(self, epoch: int) -> None:
        self._chosen_here = epoch
        self._shared.update(epoch=epoch, chosen=epoch, phase=_FRESH, turn=self._shared["turn"] + 1)

    def resume(self, epoch: int, worker: int | None, divided: bool) -> None:
        self._shared.update(epoch=epoch, phase=_USED if worker is None else _RESUMED, divided=divided)

    def begin(self, worker: int | None, divided: bool) -> tuple[int, Callable[[], None]]:
        """Begin a pass, in a worker or without one. Return its epoch, and a function to call once it is used."""
        turn = self._shared["turn"]
        if worker is None:
            self._advance(divided)
        elif self._shared["followed"]:
            # A wrapper may make several passes within one pass of the loader.
            repeats = self._repeats[1] if self._repeats[0] == turn else 0
            return self.epoch + repeats, lambda: setattr(self, "_repeats", (turn, repeats + 1))
        elif worker > 0:
            return self.epoch, lambda: None
        elif self._shared["phase"] == _USED:
            raise _needs_set_epoch("a wrapper hides the dataset from its DataLoader")
        return self.epoch, lambda: self._use(turn)

    def _advance(self, divided: bool) -> None:
        phase, epoch = self._shared["phase"], self.upcoming
        if divided and phase != _RESUMED:
            if phase == _USED and self._shared["divided"]:
                raise _needs_set_epoch("strake cannot tell whether the other ranks have made the same passes")
            epoch = self.chosen
        self._shared.update(epoch=epoch, phase=_USED if phase == _RESUMED else _FRESH, divided=divided)

    def _use(self, turn: int) -> None:
        if self._shared["turn"] == turn:
            self._shared.update(phase=_USED)

    def follow(self, workers: int, divided: bool) -> Callable[[int], None]:
        """Begin a pass for a loader's workers. Return a function that takes the number of batches delivered so far."""
        self._advance(divided)
        epoch, turn = self.epoch, self._shared["turn"] + 1
        self._shared.update(turn=turn, followed=True)
        self._chosen_here = None

        def on_batch(delivered: int) -> None:
            if delivered < workers and self._chosen_here not in (None, epoch):
                raise errors.InvalidArgumentError(
                    f"the workers began this pass over the ShardDataset with epoch {epoch}, "
                    f"before set_epoch({self._chosen_here})",
                    "call set_epoch earlier: under Lightning, also in train_dataloader, "
                    "with trainer.fit_loop.epoch_progress.current.processed",
                )
            if delivered:
                self._use(turn)

        return on_batch


def _needs_set_epoch(reason: str) -> errors.Error:
    return errors.InvalidArgumentError(
        f"this pass over the ShardDataset would repeat the order of the last one, and {reason}",
        "call the dataset's set_epoch before each pass; under Lightning, in train_dataloader and on_train_epoch_start",
    )
