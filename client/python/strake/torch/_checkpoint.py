"""Storage for torch.distributed.checkpoint. client/checkpoint/FORMAT.md describes the format."""

from __future__ import annotations

import contextlib
import copy
import dataclasses
import functools
import io
import math
import os
import pickle
import tempfile
import threading
import time
import warnings
from collections.abc import Callable, Iterable, Iterator, Sequence
from traceback import StackSummary
from typing import IO, Any

import torch
from torch.distributed.checkpoint import (
    CheckpointException, LoadPlan, LoadPlanner, Metadata, ReadItem, SavePlan, SavePlanner, StorageReader,
    StorageWriter, WriteItem,
)
from torch.distributed.checkpoint.metadata import MetadataIndex
from torch.distributed.checkpoint.planner import LoadItemType, WriteItemType
from torch.distributed.checkpoint.staging import AsyncStager
from torch.distributed.checkpoint.storage import WriteResult
from torch.futures import Future

from .. import _caller, errors
from .._buffer import Buffer
from .._cell import Cell
from .._file import File
from .._handle import integer
from .._tensors import Load, Reader, Stored, Writer, align, from_random_start
from .._values import StrPath
from ._assignment import Assignment, assignment_of
from ._layout import Location, find_missing
from ._steps import Claim
from ._storage import CLASS, Deadline, Storage, TimedHandle, completed, split_step

# The version of the layout of the ranks' data and of Metadata.storage_data.
_VERSION = 1
_POLL_SECONDS = 0.25


class CheckpointWriter(Storage, StorageWriter, AsyncStager):
    """Saves a step of the run `[tenant/]name`, with dcp.save or dcp.async_save.

    The checkpoint appears atomically when all ranks have written, and replaces an earlier one of
    the same step unless that is held. With keep, only that many of the run's most recent
    checkpoints remain, besides held ones and higher steps. What is freed or replaced of another
    job's checkpoints causes a warning, and can be undeleted for 24 hours, or the cell's own setting.

    A save at or below a step that other processes have saved is refused, unless one of the ranks
    has loaded from the run, or overwrite is set.

    With buffered, each rank writes to its node's burst buffer, and the save returns before the
    cell has the data. state and wait then tell when the checkpoint is durable.

    timeout bounds a whole save, in seconds. It defaults to the cell's.
    """

    _synchronize_after_execute = False
    _takes_next_step = False
    _claim: Claim | None = None  # the last save's claim, if it takes the next step
    _save: str | None = None  # the ID of the last save
    # The next save's sequence number, for a save that begins in a different thread from its caller.
    _call: _caller.Call | None = None
    _calling_thread: threading.Thread | None = None
    _this_call: _caller.Call | None = None  # the sequence number of the save in progress
    _history = _caller.History()  # that of the calling process, for a copy that saves in another one
    # The path of a file in which pickled copies record the ID of their save. The original writer
    # keeps the file open in _receipt.
    _receipt_path: str | None = None
    _receipt: IO[bytes] | None = None

    def __init__(
        self, name: StrPath, step: int, keep: int | None = None, *, buffered: bool = False, overwrite: bool = False,
        cell: Cell | str | None = None, timeout: float | None = None,
    ) -> None:
        super().__init__(name, cell, timeout)
        self.buffered, self.overwrite = buffered, overwrite
        self.step = integer("step", step)
        self.keep = None if keep is None else integer("keep", keep)
        if keep == 0:
            raise errors.InvalidArgumentError("keep is 0", "keep at least 1 checkpoint, or None for all")
        # With another stager, async_save next calls the writer from its background thread.
        self._note_call()

    def __getstate__(self) -> dict[str, Any]:
        # Process-based async_save saves through a copy, and returns nothing to the original.
        if self._receipt_path is None:
            with contextlib.suppress(OSError):  # only state and wait need it
                self._receipt = tempfile.NamedTemporaryFile(prefix="strake-save-")
                self._receipt_path = self._receipt.name
        return {**super().__getstate__(), "_receipt": None, "_calling_thread": None, "_claim": None}

    def state(self) -> str:
        """Return the state of the last save: "writing", "buffered", "durable" or "gone"."""
        return self._state(Deadline(self.timeout, f"look up {self._what()}"))

    def wait(self, timeout: float | None = None) -> None:
        """Wait until the last save is durable. Raises NotFoundError if it failed or was removed.

        timeout defaults to the writer's. With 0, the state is checked once.
        """
        timeout = self.timeout if timeout is None else timeout
        once = timeout is not None and timeout <= 0
        deadline = Deadline(self.timeout if once else timeout, f"wait for {self._what()}")
        waiting = deadline.wait()
        while (state := self._state(deadline)) != "durable":
            if state == "gone":
                raise errors.NotFoundError(f"{self._what()} has failed or was removed", "see the ranks' agents' logs")
            if once:
                raise errors.DeadlineError(f"{self._what()} is still {state}", "check that the ranks' agents run")
            time.sleep(min(_POLL_SECONDS, waiting.tick(f"it is still {state}")))
            waiting.tick(f"it is still {state}")

    def _state(self, deadline: Deadline) -> str:
        save = self._save
        if self._receipt is not None:
            save = os.pread(self._receipt.fileno(), 256, 0).decode().strip() or save
        if save is None:
            raise errors.ClosedError(
                f"no save of {self.name} step {self.step} has begun",
                "call dcp.save first, or wait for the result of dcp.async_save",
            )
        return str(self._request(deadline, "checkpoint.state", {"id": save})["state"])

    def _note_save(self, save: str | None) -> None:
        self._save = save
        if self._receipt_path is not None:
            with contextlib.suppress(OSError), open(self._receipt_path, "r+") as receipt:  # the original may be gone
                receipt.write((save or "").ljust(256))

    def _note_call(self) -> None:
        self._call, self._calling_thread = _caller.next_call(), threading.current_thread()
        self._claim, self._history = None, _caller.history([self._history])

    def _claim_step(self) -> None:
        if self._takes_next_step and self._call is not None and self._claim is None:
            self._claim = Claim((self.cell.address, self.name), self._call.number)

    def stage(self, state_dict: dict[str, Any]) -> dict[str, Any]:
        """Copy the state to host memory, so that training may change it during an asynchronous save."""
        self._note_call()
        self._claim_step()
        self._note_save(None)
        return {key: _copy_to_host(value) for key, value in state_dict.items()}

    def synchronize_staging(self) -> None:
        """Return at once, because stage has finished its copies."""

    # PyTorch passes its options only to a parameter that is called kwargs.
    def set_up_storage_writer(self, is_coordinator: bool, *args: Any, **kwargs: Any) -> None:
        if not kwargs.get("use_collectives", True) and (kwargs.get("rank") or _world_size() > 1):
            raise errors.InvalidArgumentError(
                "use_collectives is off, but strake publishes all ranks at once",
                "leave use_collectives on; plan caching makes it cheaper",
            )
        self.close()
        self._note_save(None)
        self._deadline = Deadline(self.timeout, f"save {self._what()}")
        if self._call is None or self._calling_thread is threading.current_thread():
            self._note_call()
        self._claim_step()
        self._this_call, self._call = self._call, None

    def prepare_local_plan(self, plan: SavePlan) -> SavePlan:
        return dataclasses.replace(plan, storage_data=self._history)

    def prepare_global_plan(self, plans: list[SavePlan]) -> list[SavePlan]:
        try:
            return self._begin(plans)
        except errors.Error as error:
            if len(plans) == 1:
                raise
            # Each rank raises an exception that it gets in place of its plan. PyTorch would add a traceback, which
            # some of its releases cannot pickle on Python 3.13, and the other ranks would then hang.
            failure: Any = CheckpointException("plan", {torch.distributed.get_rank(): (error, StackSummary())})
            return [failure] * len(plans)

    def _begin(self, plans: list[SavePlan]) -> list[SavePlan]:
        if self._claim is not None:
            self.step = self._claim.step(self._next_step)
        # A planner that caches plans passes on the other ranks' histories only the first time, so they are kept.
        sent = (plan.storage_data for plan in plans if isinstance(plan.storage_data, _caller.History))
        history = _caller.history([self._history, *sent])
        _caller.record(history)
        caller = self.cell._identity(self._this_call)
        # An agent of release 0.6.0 refuses no step, so it needs no extras.
        self._handle = _caller.with_extras(
            lambda params: TimedHandle(self._deadline, self.cell, params, "checkpoint.begin", exclusive=True),
            {"name": self.name, "step": self.step, "caller": caller},
            overwrite=self.overwrite or self._run() in history.loaded, peers=sorted(history.coordinators),
        )
        self._ranks = len(plans)
        task = functools.partial(
            Assignment, self.name, self.step, self._handle.info["id"],
            buffered=self.buffered, coordinator=caller["process"],
        )
        return [dataclasses.replace(plan, storage_data=task(rank)) for rank, plan in enumerate(plans)]

    def _next_step(self) -> int:
        listed = self._request(self._deadline, "checkpoint.list", {"name": self.name})["checkpoints"]
        return int(max((c["step"] + 1 for c in listed), default=0))

    def write_data(self, plan: SavePlan, planner: SavePlanner) -> Future[list[WriteResult]]:
        try:
            task = assignment_of(plan, self.name, None if self._takes_next_step else self.step)
            self.step = task.step
            self._note_save(task.save)
            _caller.record(_caller.History(coordinators=frozenset([task.coordinator])))
            return completed(self._write(task, plan, planner) if plan.items else [])
        except BaseException:
            self.close()
            raise

    def _write(self, task: Assignment, plan: SavePlan, planner: SavePlanner) -> list[WriteResult]:
        # Other objects are serialized first, because the plan does not know their sizes.
        objects = {i.index: _resolve(planner, i) for i in plan.items if i.type == WriteItemType.BYTE_IO}
        size = sum(align(_planned_bytes(i) if i.index not in objects else len(objects[i.index])) for i in plan.items)
        results = []
        with self._open_rank(task, max(size, 1)) as file, Writer(file) as writer:
            for item in plan.items:
                tensor = objects.pop(item.index) if item.index in objects else _resolve(planner, item)
                dtype = str(tensor.dtype).removeprefix("torch.")
                location = Location(task.rank, writer.append(tensor), dtype, tuple(tensor.shape))
                results.append(WriteResult(item.index, tensor.nbytes, (task.save, tuple(location))))
        return results

    def _open_rank(self, task: Assignment, size: int) -> File:
        if task.buffered:
            method, params = "checkpoint.buffer_rank", {"name": task.save, "rank": task.rank, "size": size}
        else:
            params = {"id": task.save, "rank": task.rank, "size": size}
            volume = self._request(self._deadline, "checkpoint.create_rank", params, idempotent=False)["name"]
            method, params = "open", {"name": volume, "write": True, "class": CLASS}
        handle = TimedHandle(self._deadline, self.cell, params, method, exclusive=True)
        return handle.as_file(handle.info["size"])

    def finish(self, metadata: Metadata, results: list[list[WriteResult]]) -> None:
        handle = self._handle
        if handle is None:
            raise errors.ClosedError(f"the save of {self.name} step {self.step} was given up")
        with contextlib.closing(self):
            metadata.storage_data = {result.index: result.storage_data[1] for rank in results for result in rank}
            self._check_whole(handle.info["id"], metadata, results)
            sizes = [max((r.storage_data[1][1] + r.size_in_bytes for r in rank), default=0) for rank in results]
            data = pickle.dumps((_VERSION, metadata), protocol=4)
            with Buffer(len(data)) as buffer:
                buffer.write(data)
                if self.buffered:
                    keep = self.keep or 0
                    _caller.warn(handle.call_with(buffer, "checkpoint.commit_buffered", rank_bytes=sizes, keep=keep))
                    return
                handle.call_with(buffer, "checkpoint.commit", rank_bytes=sizes)
        try:
            params = {"name": self.name, "keep": self.keep, "after": handle.info["id"]}
            _caller.warn(self._request(self._deadline, "checkpoint.prune", params))
        except errors.Error as error:
            warnings.warn(f"{self._what()} is saved, but older saves could not be freed: {error}")

    def _check_whole(self, save: str, metadata: Metadata, results: list[list[WriteResult]]) -> None:
        problem: str | None
        if len(results) != self._ranks:
            problem = f"{len(results)} of {self._ranks} ranks have reported"
        elif any((r.storage_data[0], r.storage_data[1][0]) != (save, n) for n, of in enumerate(results) for r in of):
            problem = "a rank has written to another save"
        else:
            problem = find_missing(metadata, metadata.state_dict_metadata)
        if problem:
            raise errors.InvalidArgumentError(
                f"{self._what()} is not saved, because it is incomplete: {problem}",
                "every rank that has a part of the state must take part, and overlapping saves need a writer each",
            )


class CheckpointReader(Storage, StorageReader):
    """Loads a step of a run with dcp.load, on any number of ranks.

    Without step, it loads the most recent checkpoint, and loaded_step then says which that was.
    timeout bounds a whole load, in seconds, and defaults to the cell's.
    A checkpoint's metadata is a pickle, so load only checkpoints that you trust.
    """

    def __init__(
        self, name: StrPath, step: int | None = None, *, cell: Cell | str | None = None, timeout: float | None = None,
    ) -> None:
        super().__init__(name, cell, timeout)
        self.step = None if step is None else integer("step", step)
        self.loaded_step: int | None = None
        self._locations: dict[MetadataIndex, Any] = {}

    # With a parameter called kwargs, PyTorch would retry a failed load without collectives.
    def read_metadata(self, *args: Any, **options: Any) -> Metadata:
        """Open the checkpoint, which protects it from removal until the load ends."""
        return self._read_metadata(lambda metadata: metadata.state_dict_metadata)

    def _read_metadata(self, needed: Callable[[Metadata], Iterable[str]]) -> Metadata:
        self._deadline = Deadline(self.timeout, f"load {self._what()}")
        if self._handle is None:
            # On its own connection, the protection ends as soon as this object is collected.
            params = {"name": self.name, "step": self.step}
            self._handle = TimedHandle(self._deadline, self.cell._separate(), params, "checkpoint.open")
        self._handle._deadline, self.loaded_step = self._deadline, self._handle.info["step"]
        try:
            metadata = self._unpickle(self._handle)
            if problem := find_missing(metadata, needed(metadata)):
                raise self._incomplete(problem)
        except BaseException:
            self.close()
            raise
        return metadata

    def _unpickle(self, handle: TimedHandle) -> Metadata:
        with Buffer(max(handle.info["metadata_bytes"], 1)) as buffer:
            handle.call_with(buffer, "checkpoint.metadata")
            try:
                version, metadata = pickle.loads(buffer[:])
            except (pickle.UnpicklingError, EOFError, TypeError, ValueError):
                version = metadata = None
        if version != _VERSION or not isinstance(metadata, Metadata):
            raise errors.VersionError(
                f"{self.name} step {self.loaded_step} is not a PyTorch checkpoint of format version {_VERSION}",
                "load it with the library that saved it",
            )
        return metadata

    def _incomplete(self, problem: str) -> errors.Error:
        return errors.CorruptError(
            f"checkpoint {self.name} step {self.loaded_step} is incomplete: {problem}",
            "load another step; strake.torch.load_checkpoint(keys=...) reads the items that are whole",
        )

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
        _caller.record(_caller.History(loaded=frozenset([self._run()])))
        return completed(None)

    def _opened(self) -> TimedHandle:
        if self._handle is None:
            raise errors.ClosedError(f"checkpoint {self.name} is not open", "call read_metadata first")
        return self._handle

    def _loads(self, items: Sequence[ReadItem], planner: LoadPlanner) -> Iterator[Load]:
        """Yield the loads in stored order, from a random start. A rank's file closes after its last use."""
        rank = None
        stored = sorted(items, key=lambda item: self._locations[item.storage_index][:2])
        for item in from_random_start(stored, [self._size(item) for item in stored]):
            at = Location(*self._locations[item.storage_index])
            if not math.prod(at.shape):
                continue
            if at.rank != rank:
                rank, file = at.rank, self._open_rank(at.rank)
            source = Stored(file, at.offset, getattr(torch, at.dtype), at.shape)
            if at.offset + math.prod(at.shape) * source.dtype.itemsize > file.size:
                raise self._incomplete(f"{item.storage_index.fqn} lies past the data of rank {rank}")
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

    def _size(self, item: ReadItem) -> int:
        dtype: torch.dtype = getattr(torch, Location(*self._locations[item.storage_index]).dtype)
        return math.prod(item.lengths) * dtype.itemsize

    def _open_rank(self, rank: int) -> File:
        handle = self._opened()
        # Asking through the handle renews the protection if the agent has restarted.
        data = handle.call("checkpoint.rank", rank=rank)
        if not data["bytes"]:
            raise self._incomplete(f"rank {rank} has no data")
        params = {"name": data["snapshot"], "class": CLASS}
        return TimedHandle(self._deadline, handle.cell, params, "open").as_file(data["bytes"])


def storage_for(url: str, reader: bool, cell: Cell | str | None) -> Storage:
    """Return the reader or the writer for the checkpoint_id `strake://run[@step-N]`."""
    run, step = split_step(url)
    if reader:
        return CheckpointReader(run, step, cell=cell)
    writer = CheckpointWriter(run, step or 0, cell=cell)
    writer._takes_next_step = step is None
    return writer


def _world_size() -> int:
    return torch.distributed.get_world_size() if torch.distributed.is_initialized() else 1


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
