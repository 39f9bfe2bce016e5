"""Loads a checkpoint without the model that it was saved from."""

from __future__ import annotations

import io
from collections.abc import Iterable, Sequence
from typing import Any

import torch
from torch.distributed.checkpoint import DefaultLoadPlanner, LoadPlan, Metadata, ReadItem
from torch.distributed.checkpoint.metadata import MetadataIndex, TensorStorageMetadata
from torch.distributed.checkpoint.planner import LoadItemType

from .. import errors
from .._cell import Cell
from .._values import StrPath
from ._checkpoint import CheckpointReader
from ._storage import split_step


def load_checkpoint(
    name: StrPath, step: int | None = None, *, keys: str | Iterable[str] | None = None,
    cell: Cell | str | None = None, timeout: float | None = None,
) -> dict[str, Any]:
    """Return a checkpoint's state, nested as it was saved, with whole tensors on the CPU.

    Without step, it is the most recent checkpoint. keys selects items, such as "model.fc.weight",
    or all that lies below a key, such as "model". No other rank takes part. The checkpoint
    contains pickles, so load only those that you trust.
    """
    run, named = split_step(name)
    if None not in (step, named) and step != named:
        raise errors.InvalidArgumentError(f"{name} names step {named}, but step is {step}")
    wanted = None if keys is None else [keys] if isinstance(keys, str) else list(keys)
    reader = CheckpointReader(run, named if step is None else step, cell=cell, timeout=timeout)
    metadata = reader._read_metadata(lambda metadata: _select(metadata, wanted))
    try:
        planner = _WholePlanner(metadata, _select(metadata, wanted))
        reader.set_up_storage_reader(metadata, True)
        reader.read_data(LoadPlan(planner.items), planner)
    finally:
        reader.close()
    paths = metadata.planner_data if isinstance(metadata.planner_data, dict) else {}
    state: dict[str, Any] = {}
    for key, value in planner.values.items():
        _insert(state, paths.get(key, (key,)), value)
    return state


def _select(metadata: Metadata, keys: list[str] | None) -> list[str]:
    names = list(metadata.state_dict_metadata)
    if keys is None:
        return names
    chosen: set[str] = set()
    for key in keys:
        below = [name for name in names if name == key or name.startswith(key + ".")]
        if not below:
            top = sorted({name.partition(".")[0] for name in names})
            raise errors.NotFoundError(f"the checkpoint has no item {key}", f"its keys start with {top[:20]}")
        chosen.update(below)
    return [name for name in names if name in chosen]


class _WholePlanner(DefaultLoadPlanner):
    """Reads every stored part of the named items into new objects."""

    def __init__(self, metadata: Metadata, names: list[str]) -> None:
        super().__init__()
        self.values: dict[str, Any] = dict.fromkeys(names)
        self.items: list[ReadItem] = []
        for name in names:
            described, whole, zero = metadata.state_dict_metadata[name], MetadataIndex(name), torch.Size([0])
            if not isinstance(described, TensorStorageMetadata):
                self.items.append(ReadItem(LoadItemType.BYTE_IO, whole, zero, whole, zero, zero))
                continue
            self.values[name] = torch.empty(described.size, dtype=described.properties.dtype, device="cpu")
            for chunk in described.chunks:
                if all(chunk.sizes):
                    part, start = MetadataIndex(name, chunk.offsets), torch.Size([0] * len(chunk.sizes))
                    self.items.append(ReadItem(LoadItemType.TENSOR, whole, chunk.offsets, part, start, chunk.sizes))

    def resolve_tensor(self, read_item: ReadItem) -> torch.Tensor:
        box = tuple(slice(start, start + n) for start, n in zip(read_item.dest_offsets, read_item.lengths))
        tensor: torch.Tensor = self.values[read_item.dest_index.fqn]
        return tensor[box]

    def load_bytes(self, read_item: ReadItem, value: io.BytesIO) -> None:
        self.values[read_item.dest_index.fqn] = torch.load(value, map_location="cpu", weights_only=False)


def _insert(container: Any, path: Sequence[str | int], value: Any) -> None:
    """Store a value at a path, whose strings are keys of dicts and whose numbers are indices of lists."""
    key, *rest = path
    if isinstance(key, int):
        container.extend([None] * (key + 1 - len(container)))
    else:
        container.setdefault(key, None)
    if not rest:
        container[key] = value
        return
    if container[key] is None:
        container[key] = [] if isinstance(rest[0], int) else {}
    _insert(container[key], rest, value)
