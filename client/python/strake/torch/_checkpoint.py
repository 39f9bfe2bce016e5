"""Storage for torch.distributed.checkpoint. docs/checkpoints.md describes the format."""

from __future__ import annotations

import contextlib
import copy
import dataclasses
import functools
import io
import math
import os
import pickle
import re
import time
import warnings
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple, TypeVar

import torch
from torch.distributed.checkpoint import (
    LoadPlan, LoadPlanner, Metadata, ReadItem, SavePlan, SavePlanner, StorageReader, StorageWriter, WriteItem,
)
from torch.distributed.checkpoint.metadata import MetadataIndex
from torch.distributed.checkpoint.planner import LoadItemType, WriteItemType
from torch.distributed.checkpoint.staging import AsyncStager
from torch.distributed.checkpoint.storage import WriteResult
from torch.futures import Future

from .. import _file, errors
from .._buffer import Buffer
from .._cell import Cell, resolve
from .._connection import Connection
from .._handle import Handle, integer
from .._tensors import Load, Reader, Stored, Writer, align
from .._values import StrPath

T = TypeVar("T")

# The version of the layout of the ranks' data and of Metadata.storage_data.
_VERSION = 1
_CLASS = "checkpoint"
_POLL_SECONDS = 0.25
_RUN = re.compile(r"([a-z0-9][a-z0-9._-]{0,62}/)?[a-z0-9][a-z0-9._-]{0,62}")


class _Location(NamedTuple):
    """Where an item is stored. It is pickled as a plain tuple."""

    rank: int
    offset: int
    dtype: str  # "uint8" for an item that is not a tensor
    shape: tuple[int, ...]


class _Storage:
    """What the writer and the reader have in common."""

    def __init__(self, name: StrPath, cell: Cell | str | None) -> None:
        self._handle: Handle | None = None
        self.cell, self.name = _resolve_run(name, cell)

    def reset(self, checkpoint_id: StrPath | None = None) -> None:
        """Prepare for another save or load. checkpoint_id, if given, must name the same run."""
        self.close()
        if not checkpoint_id:
            return
        with contextlib.suppress(errors.InvalidArgumentError):
            cell, name = _resolve_run(checkpoint_id, self.cell)
            if (cell.address, name) == (self.cell.address, self.name):
                return
        raise errors.InvalidArgumentError(
            f"checkpoint_id is {os.fspath(checkpoint_id)!r}, but this {type(self).__name__} is for the run {self.name}",
            "leave out checkpoint_id: the run and the step identify a checkpoint",
        )

    def close(self) -> None:
        """Give up a save or load that did not finish. Garbage collection does the same."""
        handle, self._handle = self._handle, None
        if handle is not None:
            with contextlib.suppress(errors.Error):  # it holds no data that could be lost
                handle.close()
            handle.cell.close()  # the handle has a connection of its own

    @classmethod
    def validate_checkpoint_id(cls, checkpoint_id: StrPath) -> bool:
        return os.fspath(checkpoint_id).startswith("strake://")


class CheckpointWriter(_Storage, StorageWriter, AsyncStager):
    """Saves a step of the run `[tenant/]name`, with dcp.save or dcp.async_save.

    The checkpoint appears atomically when all ranks have written, and replaces an earlier one of
    the same step. With keep, only that many of the run's most recent checkpoints remain.

    With buffered, each rank writes to its node's burst buffer, and the save returns before the
    cell has the data. state and wait then tell when the checkpoint is durable.
    """

    _synchronize_after_execute = False

    def __init__(
        self, name: StrPath, step: int, keep: int | None = None, *, buffered: bool = False,
        cell: Cell | str | None = None,
    ) -> None:
        super().__init__(name, cell)
        self.buffered = buffered
        self._save: str | None = None
        self.step = integer("step", step)
        self.keep = None if keep is None else integer("keep", keep)
        if keep == 0:
            raise errors.InvalidArgumentError("keep is 0", "keep at least 1 checkpoint, or None for all")

    def state(self) -> str:
        """Return the state of the last save: "writing", "buffered", "durable" or "gone"."""
        if self._save is None:
            raise errors.ClosedError(f"no save of {self.name} step {self.step} has begun", "call dcp.save first")
        return str(self.cell._query("checkpoint.state", {"id": self._save})["state"])

    def wait(self, timeout: float | None = None) -> None:
        """Wait until the last save is durable. Raises NotFoundError if it failed or was removed."""
        deadline = math.inf if timeout is None else time.monotonic() + timeout
        while (state := self.state()) != "durable":
            what = f"checkpoint {self.name} step {self.step}"
            if state == "gone":
                raise errors.NotFoundError(f"{what} has failed or was removed", "see the logs of the ranks' agents")
            if time.monotonic() >= deadline:
                raise errors.DeadlineError(f"{what} is still {state}", "check that the ranks' agents are running")
            time.sleep(_POLL_SECONDS)

    def stage(self, state_dict: dict[str, Any]) -> dict[str, Any]:
        """Copy the state to host memory, so that training may change it during an asynchronous save."""
        return {key: _copy_to_host(value) for key, value in state_dict.items()}

    def synchronize_staging(self) -> None:
        """Return at once, because stage has finished its copies."""

    def set_up_storage_writer(self, is_coordinator: bool, *args: Any, **options: Any) -> None:
        if not options.get("use_collectives", True):
            raise errors.InvalidArgumentError("strake publishes all ranks at once", "leave use_collectives on")
        self.close()

    def prepare_local_plan(self, plan: SavePlan) -> SavePlan:
        return plan

    def prepare_global_plan(self, plans: list[SavePlan]) -> list[SavePlan]:
        params = {"name": self.name, "step": self.step}
        self._handle = Handle(self.cell, params, method="checkpoint.begin", exclusive=True)
        save = self._handle.info["id"]
        return [dataclasses.replace(plan, storage_data=(save, rank)) for rank, plan in enumerate(plans)]

    def write_data(self, plan: SavePlan, planner: SavePlanner) -> Future[list[WriteResult]]:
        self._save = plan.storage_data[0]
        try:
            return _completed(self._write(plan, planner) if plan.items else [])
        except BaseException:
            self.close()
            raise

    def _write(self, plan: SavePlan, planner: SavePlanner) -> list[WriteResult]:
        save, rank = plan.storage_data
        # Other objects are serialized first, because the plan does not know their sizes.
        objects = {i.index: _resolve(planner, i) for i in plan.items if i.type == WriteItemType.BYTE_IO}
        size = sum(align(_planned_bytes(i) if i.index not in objects else len(objects[i.index])) for i in plan.items)
        results = []
        with self._open_rank(save, rank, max(size, 1)) as file, Writer(file) as writer:
            for item in plan.items:
                tensor = objects.pop(item.index) if item.index in objects else _resolve(planner, item)
                dtype = str(tensor.dtype).removeprefix("torch.")
                location = _Location(rank, writer.append(tensor), dtype, tuple(tensor.shape))
                results.append(WriteResult(item.index, tensor.nbytes, tuple(location)))
        return results

    def _open_rank(self, save: str, rank: int, size: int) -> _file.File:
        if self.buffered:
            params = {"name": save, "rank": rank, "size": size}
            return _file.File(Handle(self.cell, params, method="checkpoint.buffer_rank", exclusive=True), save, 0, size)
        volume = self.cell._change("checkpoint.create_rank", {"id": save, "rank": rank, "size": size})["name"]
        return _file.open(volume, "r+b", qos=_CLASS, cell=self.cell)

    def finish(self, metadata: Metadata, results: list[list[WriteResult]]) -> None:
        handle = self._handle
        if handle is None:
            raise errors.ClosedError(f"the save of {self.name} step {self.step} was given up")
        metadata.storage_data = {result.index: result.storage_data for rank in results for result in rank}
        sizes = [max((r.storage_data[1] + r.size_in_bytes for r in rank), default=0) for rank in results]
        data = pickle.dumps((_VERSION, metadata), protocol=4)
        with contextlib.closing(self), Buffer(len(data)) as buffer:
            buffer.write(data)
            if self.buffered:
                _call_with(handle, buffer, "checkpoint.commit_buffered", rank_bytes=sizes, keep=self.keep or 0)
                return
            _call_with(handle, buffer, "checkpoint.commit", rank_bytes=sizes)
        try:
            self.cell._query("checkpoint.prune", {"name": self.name, "keep": self.keep})
        except errors.Error as error:
            warnings.warn(f"step {self.step} is saved, but older saves could not be freed: {error}")


class CheckpointReader(_Storage, StorageReader):
    """Loads a step of a run with dcp.load, on any number of ranks.

    Without step, it loads the most recent checkpoint, and loaded_step then says which that was.
    A checkpoint's metadata is a pickle, so load only checkpoints that you trust.
    """

    def __init__(self, name: StrPath, step: int | None = None, *, cell: Cell | str | None = None) -> None:
        super().__init__(name, cell)
        self.step = None if step is None else integer("step", step)
        self.loaded_step: int | None = None
        self._locations: dict[MetadataIndex, Any] = {}

    def read_metadata(self, *args: Any, **options: Any) -> Metadata:
        """Open the checkpoint, which protects it from removal until the load ends."""
        if self._handle is None:
            # On its own connection, the protection ends as soon as this object is collected.
            params = {"name": self.name, "step": self.step}
            self._handle = Handle(self.cell._separate(), params, method="checkpoint.open")
        self.loaded_step = self._handle.info["step"]
        with Buffer(max(self._handle.info["metadata_bytes"], 1)) as buffer:
            _call_with(self._handle, buffer, "checkpoint.metadata")
            try:
                version, metadata = pickle.loads(buffer[:])
            except (pickle.UnpicklingError, EOFError, TypeError, ValueError):
                version = metadata = None
        if version != _VERSION or not isinstance(metadata, Metadata):
            self.close()
            raise errors.VersionError(
                f"{self.name} step {self.loaded_step} is not a PyTorch checkpoint of format version {_VERSION}",
                "load it with the library that saved it",
            )
        return metadata

    def set_up_storage_reader(self, metadata: Metadata, is_coordinator: bool, *args: Any, **options: Any) -> None:
        self._locations = metadata.storage_data

    def prepare_local_plan(self, plan: LoadPlan) -> LoadPlan:
        return dataclasses.replace(plan, storage_data=self._opened().info["id"])

    def prepare_global_plan(self, plans: list[LoadPlan]) -> list[LoadPlan]:
        if len({plan.storage_data for plan in plans}) > 1:
            self.close()
            raise errors.ConflictError(
                f"the ranks opened different checkpoints of {self.name}",
                "give all ranks the same step; without one, a save may have finished just as the load began",
            )
        return plans

    def read_data(self, plan: LoadPlan, planner: LoadPlanner) -> Future[None]:
        with contextlib.closing(self):
            Reader().load(self._loads(plan.items, planner))
        return _completed(None)

    def _opened(self) -> Handle:
        if self._handle is None:
            raise errors.ClosedError(f"checkpoint {self.name} is not open", "call read_metadata first")
        return self._handle

    def _loads(self, items: Sequence[ReadItem], planner: LoadPlanner) -> Iterator[Load]:
        """Yield what to read in the order in which it is stored. A rank's file closes after its last use."""
        handle = self._opened()
        rank = None
        for item in sorted(items, key=lambda item: self._locations[item.storage_index][:2]):
            at = _Location(*self._locations[item.storage_index])
            if not math.prod(at.shape):
                continue
            if at.rank != rank:
                # Asking through the handle renews the protection if the agent has restarted.
                snapshot = handle.call("checkpoint.rank", rank=at.rank)["snapshot"]
                rank, file = at.rank, _file.open(snapshot, qos=_CLASS, cell=handle.cell)
            source = Stored(file, at.offset, getattr(torch, at.dtype), at.shape)
            if item.type == LoadItemType.BYTE_IO:
                data = bytearray(at.shape[0])
                target = torch.frombuffer(data, dtype=torch.uint8)
                yield Load(source, (0,), target, functools.partial(_load_object, planner, item, data))
                continue
            target = planner.resolve_tensor(item).detach()
            if target.shape != item.lengths:
                raise errors.InvalidArgumentError(
                    f"{item.dest_index.fqn} has shape {tuple(target.shape)}, and the plan has {tuple(item.lengths)}",
                )
            commit = functools.partial(planner.commit_tensor, item, target)
            yield Load(source, tuple(item.storage_offsets), target, commit)


def _resolve_run(name: StrPath, cell: Cell | str | None) -> tuple[Cell, str]:
    with contextlib.suppress(errors.InvalidArgumentError):
        cell, run, _ = resolve(name, cell)
        if _RUN.fullmatch(run):
            return cell, run.removeprefix("default/")
    raise errors.InvalidArgumentError(
        f"{os.fspath(name)!r} is not the name of a run",
        "write [tenant/]run, each 1 to 63 of a-z, 0-9 and, after the first, . _ -; pass the step separately",
    )


def _call_with(handle: Handle, buffer: Buffer, method: str, **params: Any) -> None:
    def call(connection: Connection, number: int) -> None:
        connection.call(method, {"handle": number, "buffer": connection.buffer_number(buffer), **params})

    handle.run(call)


def _completed(value: T) -> Future[T]:
    future: Future[T] = Future()
    future.set_result(value)
    return future


def _planned_bytes(item: WriteItem) -> int:
    assert item.tensor_data is not None
    return math.prod(item.tensor_data.chunk.sizes) * item.tensor_data.properties.dtype.itemsize


def _resolve(planner: SavePlanner, item: WriteItem) -> torch.Tensor:
    """Return an item as a tensor; a serialized object becomes a tensor of bytes."""
    data = planner.resolve_data(item)
    if isinstance(data, io.BytesIO):
        view = data.getbuffer()
        return torch.frombuffer(view, dtype=torch.uint8) if view else torch.empty(0, dtype=torch.uint8)
    if data.layout != torch.strided or data.is_quantized or data.is_meta:
        raise errors.InvalidArgumentError(
            f"{item.index.fqn} is a sparse, quantized or meta tensor", "convert it to a dense tensor first",
        )
    return data


def _load_object(planner: LoadPlanner, item: ReadItem, data: bytearray) -> None:
    planner.load_bytes(item, io.BytesIO(data))


def _copy_to_host(value: Any) -> Any:
    # torch's own staging leaves CPU tensors shared with the model.
    if isinstance(value, dict):
        return {key: _copy_to_host(inner) for key, inner in value.items()}
    if type(value) in (list, tuple):
        return type(value)(_copy_to_host(inner) for inner in value)
    if not isinstance(value, torch.Tensor):
        return copy.deepcopy(value)
    if hasattr(value, "local_shards"):  # a ShardedTensor
        moved = value.cpu()
        return copy.deepcopy(moved) if moved is value else moved
    return value.detach().to("cpu", copy=True)
