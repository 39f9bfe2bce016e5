"""Tells each rank which save it writes to.

The coordinator puts that into the rank's plan. But a planner that caches plans discards the new
plan, and hands the writer an earlier save's plan. PyTorch has no other channel to the ranks, and
a search of the cell by each rank would grow with the square of their number. So an Assignment
also records itself in a thread-local of the thread that unpickles it. That thread then does the write.
"""

from __future__ import annotations

import dataclasses
import threading
from typing import Any

from torch.distributed.checkpoint import SavePlan

from .. import errors


@dataclasses.dataclass(frozen=True)
class Assignment:
    run: str
    step: int
    save: str
    rank: int
    buffered: bool
    coordinator: str  # its process

    def __post_init__(self) -> None:
        _thread.latest = self

    def __reduce__(self) -> tuple[Any, ...]:
        return Assignment, (self.run, self.step, self.save, self.rank, self.buffered, self.coordinator)

    def __deepcopy__(self, memo: object) -> Assignment:
        return self  # copying a cached plan must not update _thread.latest


class _Thread(threading.local):
    latest: Assignment | None = None


_thread = _Thread()


def assignment_of(plan: SavePlan, run: str, step: int | None) -> Assignment:
    """Return the current assignment of the rank that has a plan. A step of None matches any."""
    planned = plan.storage_data if isinstance(plan.storage_data, Assignment) else None
    for found in _thread.latest, planned:
        if found is not None and found.run == run and step in (None, found.step):
            return dataclasses.replace(found, rank=(planned or found).rank)
    other = _thread.latest or planned
    raise errors.InvalidArgumentError(
        f"this rank saves {run} step {step}, but the coordinator saves "
        + (f"{other.run} step {other.step}" if other else "no strake checkpoint"),
        "give all ranks a CheckpointWriter of the same run and step",
    )
