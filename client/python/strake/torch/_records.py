"""A map-style dataset of fixed-size records or token windows in large files."""

from __future__ import annotations

import bisect
import itertools
import operator
from collections.abc import Callable, Sequence
from typing import Any

import torch

from .. import errors
from .._cell import Cell, whole_call
from .._file import File
from .._handle import Handle, Range, integer
from .._selection import Names, select_files
from .._wait import Wait
from ._batched import BatchedDataset, check_index, transformed
from ._headers import START_BYTES, header_length, npy_dtype
from ._identity import digest


class RecordDataset(BatchedDataset):
    """Records of one length in large files. A DataLoader reads each batch with one request.

    name is a file, a directory, a pattern such as "corpus@v1/train-*.bin", a volume or a snapshot,
    or a list of these. Without dtype, a record is length bytes. With it, a record is a tensor of
    length little-endian elements. A record begins every stride elements, which is length by default:
    length=1025, stride=1024 gives inputs and targets for a context of 1,024 tokens.

    header is the number of bytes to skip in each file. Without it, a .npy file's header is skipped, and a file
    in another known format is refused. No record spans two files, so what is left at the end of a file is not
    used. For records of bytes, that is an error unless stride is given.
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
            self._headers = self._find_headers() if header is None else [integer("header", header)] * len(self._files)
        if dtype is None and stride is None:
            self._check_whole_records()
        self._strake_cell = self._files[0]._handle.cell
        self._starts = [0, *itertools.accumulate(map(self._count, self._files, self._headers))]
        if not len(self):
            raise errors.InvalidArgumentError(f"{name} has no file as long as a record of {self.length} elements")

    def _find_headers(self) -> list[int]:
        starts = _read_ranges([(file, 0, min(file.size, START_BYTES)) for file in self._files])
        return [header_length(file, start, self.dtype) for file, start in zip(self._files, starts)]

    def _check_whole_records(self) -> None:
        for file, header in zip(self._files, self._headers):
            if rest := max(file.size - header, 0) % self.length:
                raise errors.InvalidArgumentError(
                    f"{file.name} ends with {rest} bytes of a record",
                    f"check length and header; to leave those bytes out, pass stride={self.length}",
                )

    def _count(self, file: File, header: int) -> int:
        elements, rest = divmod(file.size - header, self._itemsize)
        if elements < 0 or rest:
            raise errors.InvalidArgumentError(
                f"{file.name} has {file.size} bytes, which are not a header of {header} "
                f"and whole elements of {self._itemsize}", "check dtype and header",
            )
        return max((elements - self.length) // self.stride + 1, 0)

    def __len__(self) -> int:
        return self._starts[-1]

    def _data_version(self) -> object:
        return [(file._handle.info["id"], file._base) for file in self._files]

    def _identity(self) -> str | None:
        files = [(file._handle.data_id(), file._base, file.size) for file in self._files]
        known = all(data for data, _, _ in files)
        return digest(files, self._headers, self.length, self.stride, self._itemsize) if known else None

    def locate(self, index: int) -> tuple[str, int]:
        """Return the name of a record's file, and the record's offset in it in bytes."""
        file, offset = self._locate(index)
        return file.name, offset

    def _locate(self, index: int) -> tuple[File, int]:
        index = check_index(index, self._starts[-1])
        n = bisect.bisect_right(self._starts, index) - 1
        return self._files[n], self._headers[n] + (index - self._starts[n]) * self.stride * self._itemsize

    def _read(self, indices: Sequence[int]) -> list[Any]:
        size = self.length * self._itemsize
        with Wait(self._files[0]._handle.timeout, "read records"):
            records: list[Any] = _read_ranges([(*self._locate(index), size) for index in indices])
        if self.dtype is not None:
            records = [torch.frombuffer(bytearray(data), dtype=self.dtype) for data in records]
        return [
            transformed(self.transform, records[i], lambda: "{} at byte {}".format(*self.locate(index)))
            for i, index in enumerate(indices)
        ]


def _read_ranges(ranges: Sequence[tuple[File, int, int]]) -> list[bytes]:
    """Read ranges of files, each given by its offset and length, with one request for each dataset."""
    batches: dict[Handle, dict[int, Range]] = {}
    for i, (file, offset, length) in enumerate(ranges):
        if length:
            batches.setdefault(file._handle, {})[i] = file._translate(offset, length)
    found: dict[int, bytes] = {}
    for handle, batch in batches.items():
        found.update(zip(batch, handle.read_ranges(list(batch.values()))))
    return [found.get(i, b"") for i in range(len(ranges))]


def _torch_dtype(dtype: Any) -> torch.dtype:
    """Return the torch type for one of torch or NumPy, or for a name."""
    name = dtype.__name__ if isinstance(dtype, type) and dtype.__module__ == "numpy" else str(dtype)
    found = npy_dtype(name) or vars(torch).get(name.removeprefix("torch."))
    # "int" and "float" have 32 bits in torch, and 64 in NumPy.
    if not isinstance(found, torch.dtype) or name in ("int", "float"):
        raise errors.InvalidArgumentError(f"{dtype!r} is not a little-endian type of torch", 'write it like "uint16"')
    return found
