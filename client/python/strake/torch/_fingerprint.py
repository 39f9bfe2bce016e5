"""Marks a sampler's state with the data and the kind of order that its position refers to.

torch.distributed.checkpoint loads exactly the values that the receiving state has, and refuses a
checkpoint that lacks one, such as that of an earlier release. So the mark must not add a value. The fingerprint is
the only key of the item "fingerprint", whose value is an empty dict. Such a checkpoint leaves that item out, so the
fingerprint's low bits are also stored above those of the seed.
"""

from __future__ import annotations

import zlib
from collections.abc import Mapping
from typing import Any, NamedTuple

from ._batched import BatchedDataset, datasets_in
from ._identity import digest, identity_of
from ._order import ORDERS

_KEY = "fingerprint"
_SHORT = 1 << 16  # the number of fingerprints that fit into a seed
_MARKER = 0x5A3D  # the bits above the fingerprint
_NARROW, _WIDE = 1 << 32, 1 << 128  # the room for the seed itself; a narrow one keeps the whole within 63 bits


class Fingerprint(NamedTuple):
    """What a sampler's indices refer to. Both fields are None for PyTorch's order over data that is not in strake."""

    value: int | None
    of_snapshots: int | None  # that of release 0.6.0, which differs in a copy, and ignores subsets
    may_be_absent: bool  # from the state of an earlier release

    def mark(self, state: dict[str, int], within_epoch: bool) -> dict[str, Any]:
        if self.value is None or not within_epoch and self.may_be_absent:
            return state
        seed = int(state["seed"])
        if within_epoch:
            room = _NARROW if 0 <= seed < _NARROW else _WIDE
            seed = (_MARKER * _SHORT + self.value % _SHORT) * room + seed % room
        return {**state, "seed": seed, _KEY: {str(self.value): {}}}

    def matches(self, state: Mapping[str, Any]) -> bool:
        seed, short = split_seed(state["seed"])
        # After torch.distributed.checkpoint has loaded into a dict, the key is still that of the receiving state.
        whole = next(map(int, state.get(_KEY, ())), None)
        if short is None and whole is None:
            return self.may_be_absent or not 0 <= seed < _NARROW
        known = [value for value in (self.value, self.of_snapshots) if value is not None]
        return whole in (None, *known) and short in (None, *(value % _SHORT for value in known))


def of(dataset: object, order: str, shuffle: bool) -> Fingerprint:
    versions = [layer._data_version() for layer in datasets_in(dataset) if isinstance(layer, BatchedDataset)]
    identity = identity_of(dataset)
    if not versions and identity is None and order == "torch":
        return Fingerprint(None, None, True)
    of_snapshots = zlib.crc32(repr((order, versions)).encode()) % _SHORT
    value = of_snapshots if identity is None else int(digest(order if shuffle else None, identity), 16) >> 65
    return Fingerprint(value, of_snapshots, order == "torch")


def has_other_order(state: Mapping[str, Any], dataset: object) -> bool:
    """Return whether a state that does not fit a sampler is marked with its data, and so with another order."""
    _, short = split_seed(state["seed"])
    choices = [*((order, True) for order in ORDERS), ("torch", False)]
    marks = (of(dataset, order, shuffle) for order, shuffle in choices)
    return short is not None and any(mark.value is not None and mark.value % _SHORT == short for mark in marks)


def split_seed(stored: int) -> tuple[int, int | None]:
    """Return the seed of a state, and the low bits of its fingerprint if it has them."""
    for room in _NARROW, _WIDE:
        upper, seed = divmod(int(stored), room)
        marker, short = divmod(upper, _SHORT)
        if marker == _MARKER:
            return seed - _WIDE if seed >= _WIDE // 2 else seed, short
    return stored, None
