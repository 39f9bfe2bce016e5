"""Loads safetensors files into torch tensors by large reads, without mmap.

    weights = strake.safetensors.load("strake://llama@v1/model.safetensors")
    weights = strake.safetensors.load("strakefs://runs/llama/final")  # a directory of a file system
    mine = strake.safetensors.load(url, {"embed.weight": slice(rank * rows, (rank + 1) * rows)})
    weights = strake.safetensors.load(url, group=torch.distributed.group.WORLD)  # each rank reads a part
"""

from __future__ import annotations

import contextlib
import json
import math
import operator
import os
import re
from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

import torch

from . import _exchange, _file, _shared_path, errors
from ._cell import Cell, resolve, whole_call
from ._dataset import Dataset
from ._group import Device, Group
from ._model_files import ModelFiles
from ._tensors import Load, Reader, Shape, Stored, in_flight
from ._values import StrPath
from ._wait import Wait

Selection = Iterable[str] | Mapping[str, Any] | None

_MAX_HEADER_BYTES = 100_000_000
_DTYPES = {
    "BOOL": "bool", "U8": "uint8", "I8": "int8", "U16": "uint16", "I16": "int16", "U32": "uint32", "I32": "int32",
    "U64": "uint64", "I64": "int64", "F16": "float16", "BF16": "bfloat16", "F32": "float32", "F64": "float64",
    "C64": "complex64", "F8_E4M3": "float8_e4m3fn", "F8_E5M2": "float8_e5m2", "F8_E8M0": "float8_e8m0fnu",
    "F8_E4M3FNUZ": "float8_e4m3fnuz", "F8_E5M2FNUZ": "float8_e5m2fnuz", "F4": "float4_e2m1fn_x2",
}
_INDEX = ".index.json"
_LFS_POINTER = b"version https://git-lfs"
_MAX_LFS_POINTER_BYTES = 1024


class _Entry(NamedTuple):
    """A tensor as the header describes it. stored is None if torch cannot hold it."""

    code: str
    shape: Shape
    offset: int
    stored: Stored | None


class _Plan(NamedTuple):
    """Tensors that are allocated, but not yet read."""

    results: dict[str, torch.Tensor]  # in the order that the caller asked for
    loads: dict[str, Load]  # in the order that they are stored in, which is the same for all ranks


def load(
    name: StrPath, tensors: Selection = None, *, device: str | int | torch.device = "cpu", qos: str | None = None,
    cell: Cell | str | None = None, group: torch.distributed.ProcessGroup | None = None,
) -> dict[str, torch.Tensor]:
    """Load tensors from a safetensors file, the shards that an `.index.json` file lists, or a model's directory.

    name is in a dataset, or it is a `strakefs://` URL. A file that changes meanwhile raises ConflictError.

    tensors is None for all, a list of names, or a dict from names to indexes. An index is what
    goes in brackets: integers, slices with step 1, and `...`. Only the selected parts are read.

    With group, all ranks of that process group must make the same call. Each reads a share of the
    bytes and gets the rest from the others. If one rank fails, all raise its error.
    """
    ranks = None if group is None else Group(group, f"load {name}", device)
    with whole_call(f"load {name}", cell), ModelFiles(qos, cell) as files:
        with _step(ranks):
            plan = _plan(_find(files, os.fspath(name), tensors), device)
        _agree_on_version(ranks, files)
        return _run(plan, Reader(), files, ranks)


def _step(ranks: Group | None) -> contextlib.AbstractContextManager[None]:
    return contextlib.nullcontext() if ranks is None else ranks.step()


def _agree_on_version(ranks: Group | None, files: ModelFiles) -> None:
    if ranks is not None:
        ranks.agree(
            "the version of the model", files.version(),
            "name the same tag or files of the same cell on all ranks, and do not replace it while they start",
        )


def _run(plan: _Plan, reader: Reader, files: ModelFiles, ranks: Group | None) -> dict[str, torch.Tensor]:
    if ranks is None:
        reader.load_shuffled(plan.loads.values())
    else:
        _exchange.load(ranks, reader, plan.loads)
    if files.in_file_system:
        with _step(ranks):
            files.check_unchanged()
    return plan.results


def _find(files: ModelFiles, name: str, tensors: Selection) -> dict[str, tuple[Stored, Any]]:
    """Return the selected tensors of a file, an index or a directory, each with the caller's index into it."""
    if not name.endswith((_INDEX, ".safetensors")):
        name = _model_in(files, name)
    if not name.endswith(_INDEX):
        file = files.open(name)
        return _find_in_file(file, _header_of(file)[0], tensors)
    shard_of = _read_index(files, name)
    wanted = _select(name, tensors, shard_of)
    parts: dict[str, dict[str, Any]] = {}
    for key, index in wanted.items():
        parts.setdefault(f"{name.rpartition('/')[0]}/{shard_of[key]}", {})[key] = index
    # An index that lists another index may form a cycle. Stay on this thread then, so that its recursion limit applies.
    each = in_flight if all(shard.endswith(".safetensors") for shard in parts) else map
    found = {}
    for part in each(lambda shard: _find(files, shard, parts[shard]), sorted(parts)):
        found.update(part)
    return {key: found[key] for key in wanted}


def _find_in_file(file: _file.File, entries: Mapping[str, _Entry], tensors: Selection) -> dict[str, tuple[Stored, Any]]:
    found = {}
    for key, index in _select(file.name, tensors, entries).items():
        entry = entries[key]
        if entry.stored is None:
            raise errors.VersionError(
                f"{file.name}: tensor {key!r} has type {entry.code} and shape {entry.shape}, "
                f"which strake cannot load into torch {torch.__version__}",
                "upgrade torch and strake, or load the other tensors by name",
            )
        found[key] = entry.stored, index
    return found


def _plan(found: Mapping[str, tuple[Stored, Any]], device: Device) -> _Plan:
    """Allocate the tensors. That happens in the caller's thread, whose current GPU and modes apply."""
    results, loads = {}, {}
    for key, (source, index) in found.items():
        starts, lengths, shape = _box(key, source.shape, index)
        target = torch.empty(lengths, dtype=source.dtype, device=device)
        results[key], loads[key] = target.view(shape), Load(source, starts, target)
    order = sorted(loads, key=lambda key: (loads[key].source.file.name, loads[key].source.offset, key))
    return _Plan(results, {key: loads[key] for key in order})


def _read_index(files: ModelFiles, name: str) -> dict[str, str]:
    with files.open(name) as index:
        _refuse_lfs_pointer(index)
        text = index.read()
    try:
        content = json.loads(text)
    except (ValueError, RecursionError) as error:
        raise errors.CorruptError(f"{name} is not a safetensors index: it is not valid JSON: {error}") from None
    try:
        return dict(content["weight_map"])
    except (ValueError, KeyError, TypeError):
        raise errors.CorruptError(f"{name} is not a safetensors index: it has no weight_map") from None


def _refuse_lfs_pointer(file: _file.File) -> None:
    if file.size < _MAX_LFS_POINTER_BYTES and file.pread(0, len(_LFS_POINTER)) == _LFS_POINTER:
        raise errors.CorruptError(
            f"{file.name} is a Git LFS pointer, and not the file that it stands for",
            "run `git lfs pull` in the clone that it came from, and import or copy it again",
        ) from None


def _model_in(files: ModelFiles, name: str) -> str:
    """Return the file or the index with the model in a directory. Return any other name as it is."""
    names = files.names_in(name)
    if names is None:
        return name
    directory = name.rstrip("/")
    indexes = sorted(n for n in names if n.endswith(f".safetensors{_INDEX}"))
    singles = sorted(n for n in names if n.endswith(".safetensors") and not n.startswith("."))
    found = [n for n in ("model.safetensors", f"model.safetensors{_INDEX}") if n in names] or indexes or singles
    if found[1:] == [f"model.safetensors{_INDEX}"]:
        if set(_read_index(files, f"{directory}/{found[1]}").values()) == {found[0]}:
            del found[1]
    if len(found) != 1 or not indexes and re.search(r"-\d+-of-(?!0*1\.)\d+\.", found[0]):
        hint = f"add the path, as in {directory}/{(found or ['model.safetensors'])[0]}"
        if _shared_path.is_url(name):
            raise errors.InvalidArgumentError(f"{name} is a directory, and does not hold exactly one whole model", hint)
        raise errors.InvalidArgumentError(
            f"{name} is a dataset's directory, and does not hold exactly one whole model",
            f"{hint}; `strake dataset ls {resolve(name, files.cell)[1]}` lists the files",
        )
    return f"{directory}/{found[0]}"


class safe_open:
    """An open file, like safetensors.safe_open, for torch tensors and slices of step 1. For one thread.

    With group, all ranks of that process group must open the file, and then read the same tensors in the
    same order. They share each read, as in load.
    """

    def __init__(
        self, name: StrPath, framework: str = "pt", device: str | int | torch.device = "cpu", *,
        qos: str | None = None, cell: Cell | str | None = None, group: torch.distributed.ProcessGroup | None = None,
    ) -> None:
        self._device, self._reader = device, Reader()
        self._ranks = None if group is None else Group(group, f"load {name}", device)
        with whole_call(f"open {name}", cell), contextlib.ExitStack() as on_failure:
            self._files = on_failure.enter_context(ModelFiles(qos, cell))
            with _step(self._ranks):
                if framework not in ("pt", "torch", "pytorch"):
                    raise errors.InvalidArgumentError(f"framework {framework!r} is not supported", 'use "pt"')
                self._file = self._files.open(name)
                self._tensors, self._metadata = _header_of(self._file)
            _agree_on_version(self._ranks, self._files)
            on_failure.pop_all()

    def __enter__(self) -> safe_open:
        return self

    def __exit__(self, *exception: object) -> None:
        self._files.close()

    def keys(self) -> list[str]:
        return sorted(self._tensors)

    def offset_keys(self) -> list[str]:
        return sorted(self._tensors, key=lambda key: self._tensors[key].offset)

    def metadata(self) -> dict[str, str] | None:
        return self._metadata

    def get_tensor(self, key: str) -> torch.Tensor:
        return self.load([key])[key]

    def get_tensors(self) -> dict[str, torch.Tensor]:
        return self.load()

    def get_slice(self, key: str) -> Slice:
        _select(self._file.name, [key], self._tensors)
        return Slice(self, key)

    def load(self, tensors: Selection = None) -> dict[str, torch.Tensor]:
        """Load many tensors or parts of them at once, which is faster than one by one."""
        handle = self._file._handle
        # Only a Wait without an owner bounds the steps of a group.
        with handle.bounded("read") if self._ranks is None else Wait(handle.timeout, f"read {handle.name}"):
            with _step(self._ranks):
                plan = _plan(_find_in_file(self._file, self._tensors, tensors), self._device)
            return _run(plan, self._reader, self._files, self._ranks)


class Slice:
    """A tensor that is read when it is indexed."""

    def __init__(self, file: safe_open, key: str) -> None:
        self._file, self._key = file, key

    def get_shape(self) -> list[int]:
        return list(self._file._tensors[self._key].shape)

    def get_dtype(self) -> str:
        return self._file._tensors[self._key].code

    def __getitem__(self, index: Any) -> torch.Tensor:
        return self._file.load({self._key: index})[self._key]


def _header_of(file: _file.File) -> tuple[dict[str, _Entry], dict[str, str] | None]:
    try:
        return _read_header(file)
    except errors.CorruptError:
        _refuse_lfs_pointer(file)
        if not _shared_path.is_url(file.name):
            _refuse_dataset(file)
        raise


def _refuse_dataset(file: _file.File) -> None:
    """Raise an error if the file is a whole dataset."""
    try:
        Dataset(file.name, cell=file._handle.cell).close()
    except errors.Error:
        return
    raise errors.InvalidArgumentError(
        f"{file.name} is a dataset, not a file",
        f"add the path, as in {file.name}/model.safetensors; `strake dataset ls {file.name}` lists the files",
    ) from None


def _select(name: str, tensors: Selection, known: Mapping[str, object]) -> dict[str, Any]:
    if not isinstance(tensors, Mapping):
        tensors = dict.fromkeys(known if tensors is None else [tensors] if isinstance(tensors, str) else tensors, ...)
    for key in tensors:
        if key not in known:
            raise errors.NotFoundError(f"{name} has no tensor {key!r}", "safe_open(...).keys() lists the tensors")
    return dict(tensors)


def _box(key: str, shape: Shape, index: Any) -> tuple[Shape, Shape, Shape]:
    """Return where an index starts, how far it reaches, and the shape of its result."""
    parts = list(index) if isinstance(index, tuple) else [index]
    at = next((i for i, part in enumerate(parts) if part is ...), len(parts))
    del parts[at:at + 1]
    if len(parts) > len(shape):
        raise errors.InvalidArgumentError(f"too many indexes for {key}, which has shape {shape}")
    parts[at:at] = [slice(None)] * (len(shape) - len(parts))
    starts, lengths, result = [], [], []
    for part, size in zip(parts, shape):
        if isinstance(part, slice) and part.step in (None, 1):
            span = range(size)[part]
            result.append(len(span))
        elif not hasattr(part, "__index__"):
            raise errors.InvalidArgumentError(f"cannot index {key} with {part!r}", "use integers, and slices of step 1")
        elif -size <= operator.index(part) < size:
            span = range(size)[part % size:][:1]
        else:
            raise errors.OutOfRangeError(f"index {part} is outside {key}, which has shape {shape}")
        starts.append(span.start if span else 0)
        lengths.append(len(span))
    return tuple(starts), tuple(lengths), tuple(result)


def _read_header(file: _file.File) -> tuple[dict[str, _Entry], dict[str, str] | None]:
    def damaged(why: str) -> errors.Error:
        return errors.CorruptError(f"{file.name} is not a valid safetensors file: {why}", "import an intact copy")

    length = int.from_bytes(file.pread(0, 8), "little")
    if not 0 < length <= min(_MAX_HEADER_BYTES, file.size - 8):
        raise damaged(f"its header cannot have {length} bytes")
    text = file.pread(8, length)
    try:
        header = dict(json.loads(text))
        metadata = header.pop("__metadata__", None)
        entries = [
            (key, str(entry["dtype"]), tuple(map(operator.index, entry["shape"])), range(*entry["data_offsets"]))
            for key, entry in header.items()
        ]
    except (ValueError, KeyError, TypeError, RecursionError):
        raise damaged("its header is malformed") from None
    tensors = {}
    for key, code, shape, span in entries:
        dtype, elements = getattr(torch, _DTYPES.get(code, ""), None), shape
        if code == "F4":  # the header counts values, but torch counts pairs of them
            dtype, elements = (dtype, (*shape[:-1], shape[-1] // 2)) if shape and shape[-1] % 2 == 0 else (None, shape)
        fits = dtype is None or span.stop - span.start == math.prod(elements) * dtype.itemsize
        if min(shape, default=0) < 0 or not 0 <= span.start <= span.stop or not fits:
            raise damaged(f"the offsets of tensor {key!r} do not match its shape")
        if 8 + length + span.stop > file.size:
            raise damaged(f"it is truncated within tensor {key!r}")
        offset = 8 + length + span.start
        tensors[key] = _Entry(code, shape, offset, None if dtype is None else Stored(file, offset, dtype, elements))
    return tensors, metadata
