"""A map-style dataset of fixed-size records or token windows in large files."""

from __future__ import annotations

import ast
import bisect
import itertools
import operator
from collections.abc import Callable, Sequence
from typing import Any

import torch

from .. import errors
from .._cell import Cell, whole_call
from .._diagnostics import warn
from .._file import File
from .._handle import Handle, Range, integer
from .._selection import Names, select_files
from .._wait import Wait
from ._batched import BatchedDataset, check_index, transformed

_NPY_MAGIC = b"\x93NUMPY"
_MAX_NPY_HEADER = 1 << 16
_NPY_KINDS = {"u": "uint", "i": "int", "f": "float", "c": "complex"}


class RecordDataset(BatchedDataset):
    """Records of one length in large files. A DataLoader reads each batch with one request.

    name is a file, a directory, a pattern such as "corpus@v1/train-*.bin", a volume or a snapshot,
    or a list of these. Without dtype, a record is length bytes. With it, a record is a tensor of
    length little-endian elements. A record begins every stride elements, which is length by default:
    length=1025, stride=1024 gives inputs and targets for a context of 1,024 tokens.

    header is the number of bytes to skip in each file; a .npy file's header is detected and checked. No
    record spans two files, and what is left at the end of a file is not used.
    """

    def __init__(
        self, name: Names, length: int, *, dtype: Any = None, stride: int | None = None, header: int | None = None,
        transform: Callable[[Any], Any] | None = None, qos: str | None = None, timeout: float | None = None,
        cell: Cell | str | None = None,
    ) -> None:
        self.length, self.stride = operator.index(length), operator.index(length if stride is None else stride)
        if self.length <= 0 or self.stride <= 0:
            raise errors.InvalidArgumentError(f"length {self.length} and stride {self.stride} must be positive")
        self.dtype, self.transform = None if dtype is None else _torch_dtype(dtype), transform
        self._itemsize = 1 if self.dtype is None else self.dtype.itemsize
        with whole_call("open records", cell, timeout):
            self._files = select_files(name, None, qos, timeout, cell)
            self._headers = [self._header(f) if header is None else integer("header", header) for f in self._files]
        self._strake_cell = self._files[0]._handle.cell
        self._starts = [0, *itertools.accumulate(map(self._count, self._files, self._headers))]
        if not len(self):
            raise errors.InvalidArgumentError(f"{name} has no file as long as a record of {self.length} elements")

    def _header(self, file: File) -> int:
        """Return the length of a .npy file's header, and 0 for another file."""
        if not file.name.lower().endswith(".npy") or not (start := file.pread(0, 12)).startswith(_NPY_MAGIC):
            return 0
        at = 10 if start[6:7] == b"\x01" else 12
        length = int.from_bytes(start[8:at], "little")
        try:
            fields = ast.literal_eval(file.pread(at, min(length, _MAX_NPY_HEADER)).decode())
            stored, by_column = fields["descr"], fields["fortran_order"]
        except (ValueError, SyntaxError, KeyError, TypeError, RecursionError):
            raise errors.CorruptError(f"{file.name} has a malformed header", "import an intact copy") from None
        if by_column:
            raise errors.InvalidArgumentError(f"{file.name} is in Fortran order", "save it in C order")
        if self.dtype is not None and _npy_dtype(stored) != self.dtype:
            raise errors.InvalidArgumentError(f"{file.name} holds elements of type {stored}, not {self.dtype}")
        return at + length

    def _count(self, file: File, header: int) -> int:
        elements, rest = divmod(file.size - header, self._itemsize)
        if elements < 0 or rest:
            raise errors.InvalidArgumentError(
                f"{file.name} has {file.size} bytes, which are not a header of {header} "
                f"and whole elements of {self._itemsize}", "check dtype and header",
            )
        if self.dtype is None and self.stride == self.length and elements % self.length:
            warn(f"{file.name} ends with {elements % self.length} bytes of a record; check length and header")
        return max((elements - self.length) // self.stride + 1, 0)

    def __len__(self) -> int:
        return self._starts[-1]

    def _data_version(self) -> object:
        return [(file._handle.info["id"], file._base) for file in self._files]

    def locate(self, index: int) -> tuple[str, int]:
        """Return the name of a record's file, and the record's offset in it in bytes."""
        file, offset = self._locate(index)
        return file.name, offset

    def _locate(self, index: int) -> tuple[File, int]:
        index = check_index(index, self._starts[-1])
        n = bisect.bisect_right(self._starts, index) - 1
        return self._files[n], self._headers[n] + (index - self._starts[n]) * self.stride * self._itemsize

    def _read(self, indices: Sequence[int]) -> list[Any]:
        batches: dict[Handle, dict[int, Range]] = {}
        for i, (file, offset) in enumerate(map(self._locate, indices)):
            batches.setdefault(file._handle, {})[i] = file._translate(offset, self.length * self._itemsize)
        records: dict[int, Any] = {}
        with Wait(self._files[0]._handle.timeout, "read records"):
            for handle, batch in batches.items():
                records.update(zip(batch, handle.read_ranges(list(batch.values()))))
        if self.dtype is not None:
            records = {i: torch.frombuffer(bytearray(data), dtype=self.dtype) for i, data in records.items()}
        return [
            transformed(self.transform, records[i], lambda: "{} at byte {}".format(*self.locate(index)))
            for i, index in enumerate(indices)
        ]


def _torch_dtype(dtype: Any) -> torch.dtype:
    """Return the torch type for one of torch or NumPy, or for a name."""
    name = dtype.__name__ if isinstance(dtype, type) and dtype.__module__ == "numpy" else str(dtype)
    found = _npy_dtype(name) or vars(torch).get(name.removeprefix("torch."))
    # "int" and "float" have 32 bits in torch, and 64 in NumPy.
    if not isinstance(found, torch.dtype) or name in ("int", "float"):
        raise errors.InvalidArgumentError(f"{dtype!r} is not a little-endian type of torch", 'write it like "uint16"')
    return found


def _npy_dtype(code: object) -> torch.dtype | None:
    """Return the torch type for a code such as "<u2"."""
    if code == "|b1":
        return torch.bool
    if isinstance(code, str) and code[:1] in "<|" and code[1:2] in _NPY_KINDS and code[2:].isdigit():
        return vars(torch).get(f"{_NPY_KINDS[code[1]]}{8 * int(code[2:])}")
    return None
