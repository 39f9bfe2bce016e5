"""Loads safetensors files into torch tensors by large reads, without mmap.

    weights = strake.safetensors.load("strake://llama@v1/model.safetensors")
    mine = strake.safetensors.load(url, {"embed.weight": slice(rank * rows, (rank + 1) * rows)})
"""

from __future__ import annotations

import json
import math
import operator
import os
import re
from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

import torch

from . import _file, errors
from ._cell import Cell, resolve, whole_call
from ._dataset import Dataset
from ._tensors import Load, Reader, Shape, Stored
from ._tree import basename
from ._values import StrPath

Selection = Iterable[str] | Mapping[str, Any] | None

_MAX_HEADER_BYTES = 100_000_000
_DTYPES = {
    "BOOL": "bool", "U8": "uint8", "I8": "int8", "U16": "uint16", "I16": "int16", "U32": "uint32", "I32": "int32",
    "U64": "uint64", "I64": "int64", "F16": "float16", "BF16": "bfloat16", "F32": "float32", "F64": "float64",
    "C64": "complex64", "F8_E4M3": "float8_e4m3fn", "F8_E5M2": "float8_e5m2", "F8_E8M0": "float8_e8m0fnu",
    "F8_E4M3FNUZ": "float8_e4m3fnuz", "F8_E5M2FNUZ": "float8_e5m2fnuz", "F4": "float4_e2m1fn_x2",
}
_INDEX = ".index.json"


class _Entry(NamedTuple):
    """A tensor as the header describes it. stored is None if torch cannot hold it."""

    code: str
    shape: Shape
    offset: int
    stored: Stored | None


def load(
    name: StrPath, tensors: Selection = None, *, device: str | int | torch.device = "cpu", qos: str | None = None,
    cell: Cell | str | None = None,
) -> dict[str, torch.Tensor]:
    """Load tensors from a safetensors file, the shards that an `.index.json` file lists, or a model's directory.

    tensors is None for all, a list of names, or a dict from names to indexes. An index is what
    goes in brackets: integers, slices with step 1, and `...`. Only the selected parts are read.
    """
    name = os.fspath(name)
    with whole_call(f"load {name}", cell):
        if not name.endswith((_INDEX, ".safetensors")):
            name = _model_in(name, cell)
        if not name.endswith(_INDEX):
            with safe_open(name, device=device, qos=qos, cell=cell) as file:
                return file.load(tensors)
        shard_of = _read_index(name, qos, cell)
        wanted = _select(name, tensors, shard_of)
        loaded = {}
        for shard in sorted({shard_of[key] for key in wanted}):
            part = {key: index for key, index in wanted.items() if shard_of[key] == shard}
            loaded.update(load(f"{name.rpartition('/')[0]}/{shard}", part, device=device, qos=qos, cell=cell))
    return {key: loaded[key] for key in wanted}


def _read_index(name: str, qos: str | None, cell: Cell | str | None) -> dict[str, str]:
    with _file.open(name, qos=qos, cell=cell) as index:
        try:
            return dict(json.loads(index.read())["weight_map"])
        except (ValueError, KeyError, TypeError):
            raise errors.CorruptError(f"{name} is not a safetensors index: it has no weight_map") from None


def _model_in(name: str, cell: Cell | str | None) -> str:
    """Return the file or the index with the model in a directory. Return any other name as it is."""
    at, tag, path = resolve(name, cell)
    try:
        with Dataset(tag, cell=at) as files:
            names = {basename(entry.path) for entry in files.scandir(path) if entry.type != "directory"}
    except errors.InvalidArgumentError:
        return name
    directory = name.rstrip("/")
    indexes = sorted(n for n in names if n.endswith(f".safetensors{_INDEX}"))
    singles = sorted(n for n in names if n.endswith(".safetensors") and not n.startswith("."))
    found = [n for n in ("model.safetensors", f"model.safetensors{_INDEX}") if n in names] or indexes or singles
    if found[1:] == [f"model.safetensors{_INDEX}"]:
        if set(_read_index(f"{directory}/{found[1]}", None, cell).values()) == {found[0]}:
            del found[1]
    if len(found) != 1 or not indexes and re.search(r"-\d+-of-(?!0*1\.)\d+\.", found[0]):
        raise errors.InvalidArgumentError(
            f"{name} is a dataset's directory, and does not hold exactly one whole model",
            f"add the path, as in {directory}/{(found or ['model.safetensors'])[0]}; "
            f"`strake dataset ls {tag}` lists the files",
        )
    return f"{directory}/{found[0]}"


class safe_open:
    """An open file, like safetensors.safe_open, for torch tensors and slices of step 1. For one thread."""

    def __init__(
        self, name: StrPath, framework: str = "pt", device: str | int | torch.device = "cpu", *,
        qos: str | None = None, cell: Cell | str | None = None,
    ) -> None:
        if framework not in ("pt", "torch", "pytorch"):
            raise errors.InvalidArgumentError(f"framework {framework!r} is not supported", 'use "pt"')
        with whole_call(f"open {name}", cell):
            self._file, self._device, self._reader = _file.open(name, qos=qos, cell=cell), device, Reader()
            try:
                self._tensors, self._metadata = _read_header(self._file)
            except errors.Error:
                with self._file:
                    _refuse_dataset(self._file)
                raise

    def __enter__(self) -> safe_open:
        return self

    def __exit__(self, *exception: object) -> None:
        self._file.close()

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
        loaded, loads = {}, []
        for key, index in _select(self._file.name, tensors, self._tensors).items():
            entry = self._tensors[key]
            if (source := entry.stored) is None:
                raise errors.VersionError(
                    f"{self._file.name}: tensor {key!r} has type {entry.code} and shape {entry.shape}, "
                    f"which strake cannot load into torch {torch.__version__}",
                    "upgrade torch and strake, or load the other tensors by name",
                )
            starts, lengths, shape = _box(key, source.shape, index)
            target = torch.empty(lengths, dtype=source.dtype, device=self._device)
            loads.append(Load(source, starts, target))
            loaded[key] = target.view(shape)
        with self._file._handle.bounded("read"):
            self._reader.load(sorted(loads, key=lambda load: load.source.offset))
        return loaded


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
        if code == "F4":  # the header counts values, and torch pairs of them
            dtype, elements = (dtype, (*shape[:-1], shape[-1] // 2)) if shape and shape[-1] % 2 == 0 else (None, shape)
        fits = dtype is None or span.stop - span.start == math.prod(elements) * dtype.itemsize
        if min(shape, default=0) < 0 or not 0 <= span.start <= span.stop or not fits:
            raise damaged(f"the offsets of tensor {key!r} do not match its shape")
        if 8 + length + span.stop > file.size:
            raise damaged(f"it is truncated within tensor {key!r}")
        offset = 8 + length + span.start
        tensors[key] = _Entry(code, shape, offset, None if dtype is None else Stored(file, offset, dtype, elements))
    return tensors, metadata
