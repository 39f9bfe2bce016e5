"""What a checkpoint's metadata says is stored, and whether that is all of it."""

from __future__ import annotations

import math
from collections.abc import Iterable
from typing import NamedTuple

from torch.distributed.checkpoint import Metadata
from torch.distributed.checkpoint.metadata import MetadataIndex, TensorStorageMetadata


class Location(NamedTuple):
    """Where an item is stored. It is pickled as a plain tuple."""

    rank: int
    offset: int
    dtype: str  # "uint8" for an item that is not a tensor
    shape: tuple[int, ...]


def find_missing(metadata: Metadata, names: Iterable[str]) -> str | None:
    """Describe the first of the named items that is not stored in full."""
    stored = metadata.storage_data
    for name in names:
        described = metadata.state_dict_metadata[name]
        if not isinstance(described, TensorStorageMetadata):
            if MetadataIndex(name) not in stored:
                return f"{name} is missing"
            continue
        parts = {chunk.offsets: tuple(chunk.sizes) for chunk in described.chunks if math.prod(chunk.sizes)}
        for offsets, shape in parts.items():
            at = stored.get(MetadataIndex(name, offsets))
            if at is None:
                return f"the part of {name} at {list(offsets)} is missing"
            if at[3] != shape:
                return f"the part of {name} at {list(offsets)} has shape {at[3]}, not {shape}"
        # PyTorch's planners refuse parts that overlap, so their sizes tell whether any is missing.
        present, elements = sum(map(math.prod, parts.values())), math.prod(described.size)
        if present < elements:
            return f"it has only {present} of the {elements} elements of {name}"
    return None
