"""Checks that a file of records holds nothing else, and finds where its records begin."""

from __future__ import annotations

import ast
import contextlib
import math
import re

import torch

from .. import errors
from .._file import File, find_file

START_BYTES = 265  # enough to recognize every format below

_NPY_MAGIC = b"\x93NUMPY"
_MAX_NPY_HEADER = 1 << 16
_NPY_KINDS = {"u": "uint", "i": "int", "f": "float", "c": "complex"}
_MEGATRON_MAGIC = b"MMIDIDX\0\0"
_MEGATRON_TYPE_AT = 17
# Releases of Megatron disagree on the floating-point codes, which no tokens use.
_MEGATRON_TYPES = {1: "uint8", 2: "int8", 3: "int16", 4: "int32", 5: "int64", 8: "uint16"}
_LLM_C_TYPES = {20240520: "uint16", 20240801: "uint32"}  # by the first number of the header

_DECOMPRESS = "import it with --decompress"
_CONVERT = "save the elements as a .npy or a raw file"
# For each pattern of a file's first bytes: what the file is, and what to do.
_FORMATS = {
    rb"PK\x03\x04": ("a zip archive, such as numpy.savez and torch.save write", _CONVERT),
    re.escape(_MEGATRON_MAGIC): ("the index of a Megatron dataset", "select the *.bin files"),
    rb"PAR1": ("a Parquet file", _CONVERT),
    rb"ARROW1\0\0|\xff{4}...\0\x10\0\0\0\0\0\x0a\0": ("an Arrow file", _CONVERT),
    rb"\x89HDF\r\n\x1a\n": ("an HDF5 file", _CONVERT),
    rb'....\0{4}\{"[ -~]{3}': ("a safetensors file", "load it with strake.safetensors"),
    rb"\x80[\x04\x05]\x95....\0{4}": ("a pickle", _CONVERT),
    rb".{257}ustar(\x0000|  \0)": ("a tar archive", "import it as a source, or use strake.torch.ShardDataset"),
    rb"\x1f\x8b\x08[\0-\x1f]....[\0\x02\x04]": ("compressed with gzip", _DECOMPRESS),
    rb"BZh[1-9]1AY&SY": ("compressed with bzip2", _DECOMPRESS),
    rb"\xfd7zXZ\0": ("compressed with xz", _DECOMPRESS),
    rb"\x28\xb5\x2f\xfd": ("compressed with zstd", _DECOMPRESS),
    rb"\x04\x22\x4d\x18": ("compressed with LZ4", "decompress it before the import"),
    rb"(?i:\s*<(!doctype html|html[ >]))": ("a web page", "download it again"),
    rb"version https://git-lfs": ("a Git LFS pointer", "run `git lfs pull` before the import"),
}


def header_length(file: File, start: bytes, dtype: torch.dtype | None) -> int:
    """Return the length of a .npy file's header, or 0 for a file of plain records. start is its first bytes."""
    if start.startswith(_NPY_MAGIC):
        return _npy_header_length(file, start, dtype)
    if tokens := _LLM_C_TYPES.get(int.from_bytes(start[:4], "little")):
        raise errors.InvalidArgumentError(
            f"{file.name} begins with the header of llm.c", f'pass header=1024, dtype="{tokens}"',
        )
    for pattern, (what, hint) in _FORMATS.items():
        if re.match(pattern, start, re.DOTALL):
            raise errors.InvalidArgumentError(
                f"{file.name} is not plain records: it is {what}", f"{hint}; header=0 reads it as it is",
            )
    if dtype is not None:
        _check_megatron_type(file, dtype)
    return 0


def _npy_header_length(file: File, start: bytes, dtype: torch.dtype | None) -> int:
    at = 10 if start[6:7] == b"\x01" else 12
    length = int.from_bytes(start[8:at], "little")
    try:
        fields = ast.literal_eval(file.pread(at, min(length, _MAX_NPY_HEADER)).decode())
        stored, by_column, elements = fields["descr"], fields["fortran_order"], math.prod(fields["shape"])
    except (ValueError, SyntaxError, KeyError, TypeError, RecursionError):
        raise errors.CorruptError(f"{file.name} has a malformed header", "import an intact copy") from None
    if by_column:
        raise errors.InvalidArgumentError(f"{file.name} is in Fortran order", "save it in C order")
    element = npy_dtype(stored)
    if dtype is not None and element != dtype:
        raise errors.InvalidArgumentError(
            f"{file.name} holds elements of type {stored}, not {dtype}",
            f"pass dtype={element}" if element else "save it with a little-endian type of torch",
        )
    if element is not None and file.size != (size := at + length + elements * element.itemsize):
        raise errors.CorruptError(
            f"{file.name} has {file.size} bytes, and its header describes {size}",
            "import an intact copy, with one array in each file",
        )
    return at + length


def _check_megatron_type(file: File, dtype: torch.dtype) -> None:
    """Compare dtype with the type in the index beside a .bin file, which is that file's header."""
    path, index = file.name.removeprefix(file._handle.name), b""
    if path.endswith(".bin"):
        with contextlib.suppress(errors.NotFoundError, errors.InvalidArgumentError):
            offset, size = find_file(file._handle, path[1:].removesuffix(".bin") + ".idx")
            index = file._handle.read(offset, _MEGATRON_TYPE_AT + 1) if size > _MEGATRON_TYPE_AT else b""
    stored = _MEGATRON_TYPES.get(index[_MEGATRON_TYPE_AT]) if index.startswith(_MEGATRON_MAGIC) else None
    # Tokens are not negative, so the unsigned type of the same width reads them too.
    if stored and str(dtype) not in (f"torch.{stored}", f"torch.u{stored}"):
        raise errors.InvalidArgumentError(
            f"the index beside {file.name} says that it holds elements of type {stored}, not {dtype}",
            f'pass dtype="{stored}"',
        )


def npy_dtype(code: object) -> torch.dtype | None:
    """Return the torch type for a code such as "<u2"."""
    if code == "|b1":
        return torch.bool
    if isinstance(code, str) and code[:1] in "<|" and code[1:2] in _NPY_KINDS and code[2:].isdigit():
        return vars(torch).get(f"{_NPY_KINDS[code[1]]}{8 * int(code[2:])}")
    return None
