"""Chooses step numbers for saves that specify none. It takes no lock, because a signal handler may save."""

from __future__ import annotations

import itertools
import weakref
from collections.abc import Callable, Hashable

_by_call: weakref.WeakValueDictionary[int, Claim] = weakref.WeakValueDictionary()
_by_step: weakref.WeakValueDictionary[tuple[Hashable, int], Claim] = weakref.WeakValueDictionary()


class Claim:
    """A save's claim to a step of a run. Overlapping saves get their steps in the order of their calls."""

    def __init__(self, run: Hashable, call: int) -> None:
        self._run, self._call, self._step = run, call, -1
        _by_call[call] = self

    def step(self, lowest_unused: Callable[[], int]) -> int:
        # These references keep a save's step reserved, even if the save ends while the run is being
        # listed.
        claims = [claim for ref in _by_call.valuerefs() if (claim := ref()) and claim._run == self._run]
        lowest = lowest_unused()
        for claim in sorted({self, *claims}, key=lambda claim: claim._call):
            if claim._step < 0:
                steps = itertools.count(lowest)
                claim._step = next(step for step in steps if _by_step.setdefault((self._run, step), claim) is claim)
        return self._step
