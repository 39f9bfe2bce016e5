"""Marks a sampler's state with the version of the data and the kind of order that its position refers to.

torch.distributed.checkpoint loads exactly the values that the receiving state has, and refuses a
checkpoint that lacks one, such as that of an earlier release. So the mark must not add a value. It is the
only key of the item "fingerprint", and its value is an empty dict, which such a checkpoint leaves
out. When torch.distributed.checkpoint itself asks for the state, the mark is stored in the upper
half of the seed, on which neither order depends.
"""

from __future__ import annotations

import zlib
from collections.abc import Mapping
from typing import Any

from ._batched import BatchedDataset, datasets_in
from ._job import called_by

_KEY = "fingerprint"
_SEEDS = 1 << 32
_FINGERPRINTS = 1 << 16
_MARKED_SEED = 0x5A3D  # the bits above the fingerprint


def of(dataset: object, order: str) -> int | None:
    """Return the fingerprint, or None for PyTorch's order over data that is not in strake."""
    versions = [layer._data_version() for layer in datasets_in(dataset) if isinstance(layer, BatchedDataset)]
    if not versions and order == "torch":
        return None
    return zlib.crc32(repr((order, versions)).encode()) % _FINGERPRINTS


def mark(state: dict[str, int], fingerprint: int | None) -> dict[str, Any]:
    if fingerprint is None:
        return state
    if not called_by("torch.distributed.checkpoint."):
        return {**state, _KEY: {str(fingerprint): {}}}
    if not has_room(state["seed"]):
        return state
    return {**state, "seed": (_MARKED_SEED * _FINGERPRINTS + fingerprint) * _SEEDS + int(state["seed"])}


def has_room(seed: int) -> bool:
    return 0 <= seed < _SEEDS


def read(state: Mapping[str, Any]) -> tuple[int, int | None]:
    """Return a state's seed, and its fingerprint if it has one."""
    upper_half, seed = divmod(int(state["seed"]), _SEEDS)
    marker, fingerprint = divmod(upper_half, _FINGERPRINTS)
    if marker == _MARKED_SEED:
        return seed, fingerprint
    return state["seed"], next(map(int, state.get(_KEY, ())), None)
