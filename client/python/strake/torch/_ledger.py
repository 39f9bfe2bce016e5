"""The part of a MixtureSampler's state that says how far each source has come.

It is one string of JSON. torch.distributed.checkpoint loads exactly the values that the receiving state has, so with
a value for each source, it would refuse a checkpoint that lacks a new source, and drop the position of a removed one.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping
from typing import Any, NamedTuple

from .. import errors
from . import _fingerprint


class _Entry(NamedTuple):
    taken: int  # the samples that the source has given, in all its epochs
    size: int
    fingerprint: int | None  # None if the data is not in strake


class Ledger:
    """The sources of a run. Those that a loaded state has and the mixture lacks are kept, since they may return."""

    def __init__(self, sources: Mapping[str, Any], restart: Collection[str]) -> None:
        self._sizes = {name: len(source) for name, source in sources.items()}
        # With this order, data that is not in strake has no fingerprint.
        self._marks = {name: _fingerprint.of(source, "torch", True) for name, source in sources.items()}
        self._restart = restart
        self._removed: dict[str, _Entry] = {}

    def dump(self, taken: Mapping[str, int], position: int, surplus: int) -> str:
        """Describe the sources at a state's position. In fact, they have given surplus samples more than that."""
        present = {name: _Entry(taken[name], size, self._marks[name].value) for name, size in self._sizes.items()}
        entries = {name: entry._asdict() for name, entry in {**self._removed, **present}.items()}
        return json.dumps({"position": position, "surplus": surplus, "entries": entries}, sort_keys=True)

    def load(self, text: str, position: int) -> tuple[dict[str, int], int]:
        """Return how many samples each source has given, unless it is new or begins again, and the surplus."""
        ledger = json.loads(text)
        if ledger["position"] != position:  # torch.distributed.checkpoint takes each value from any of the ranks
            raise errors.InvalidArgumentError(
                "the sampler's state has its position and its sources from different steps or ranks",
                "save it at the same step on all ranks; with dispatch_batches=True, save the state of rank 0",
            )
        saved = {name: _Entry(**entry) for name, entry in ledger["entries"].items()}
        removed = {name: entry for name, entry in saved.items() if name not in self._sizes}
        taken = {name: entry.taken for name, entry in saved.items() if name not in removed and self._fits(name, entry)}
        conflicts = [
            conflict for name in self._sizes if name not in taken and name not in self._restart
            if (conflict := self._conflict(name, saved.get(name), removed))
        ]
        if conflicts:
            raise errors.InvalidArgumentError(
                f"the sampler's state does not fit the mixture: {'; '.join(conflicts)}",
                "resume with the same data under the same name, or list the source in restart=[...] to begin it again",
            )
        self._removed = removed
        return taken, ledger["surplus"]

    def _fits(self, name: str, entry: _Entry) -> bool:
        marks = self._marks[name]
        return entry.size == self._sizes[name] and entry.fingerprint in (marks.value, marks.of_snapshots)

    def _conflict(self, name: str, entry: _Entry | None, removed: Mapping[str, _Entry]) -> str | None:
        """Return why a source that has no position in the state must not begin at its start, or None."""
        if entry is not None and entry.size != self._sizes[name]:
            return f"source {name!r} had {entry.size} samples, and now has {self._sizes[name]}"
        if entry is not None:
            return f"source {name!r} is another version, selection or subset of its data"
        for earlier, candidate in removed.items():
            if candidate.taken and candidate.fingerprint is not None and self._fits(name, candidate):
                return f"source {name!r} was named {earlier!r}"
        return None
