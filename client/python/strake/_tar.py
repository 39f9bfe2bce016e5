"""Reads the members of a tar file in order, and notices when it is damaged."""

from __future__ import annotations

import importlib
import io
import re
import tarfile
from collections.abc import Callable, Iterator
from typing import IO, Any

from . import errors
from ._file import File

ENDINGS = (".tar", ".tar.gz", ".tgz", ".tar.bz2", ".tar.xz", ".tar.zst")

READ_BYTES = 4 << 20
_HEAD_FILES = 200  # enough to estimate the mean size of all files
# The modules that decompress, by a pattern for the first bytes of a file. An interpreter may lack any of them.
_MODULES = {b"\x1f\x8b\x08": "gzip", b"BZh[1-9]1AY": "bz2", b"\xfd7zXZ": "lzma", b".\xb5/\xfd": "compression.zstd"}
_METADATA = re.compile(r"__[^/]*__($|/)")  # the members that WebDataset skips


def members(file: File, wanted: Callable[[str], bool]) -> Iterator[tuple[str, bytes]]:
    """Yield the path and the content of each wanted file."""
    return _members(_buffered(file), file.name, wanted)


def head(file: File, wanted: Callable[[str], bool]) -> tuple[list[str], float]:
    """Return the paths of the first wanted files, and the fraction of the archive that holds them."""
    source, paths = _buffered(file), []
    for path, _ in _members(source, file.name, wanted):
        paths.append(path)
        if len(paths) >= _HEAD_FILES and source.tell() >= READ_BYTES:
            return paths, source.tell() / file.size
    return paths, 1.0


def _buffered(file: File) -> io.BufferedReader:
    view = File(file._handle, file.name, file._base, file.size, owns_handle=False)  # with a position of its own
    return io.BufferedReader(view, READ_BYTES)


def _members(source: io.BufferedReader, name: str, wanted: Callable[[str], bool]) -> Iterator[tuple[str, bytes]]:
    with _decompress(source, name) as stream:
        try:
            with tarfile.open(fileobj=stream, mode="r:", ignore_zeros=True, tarinfo=_strict_header()) as archive:
                for member in archive:
                    path = "/".join(part for part in member.name.split("/") if part not in ("", "."))
                    is_file = member.isreg() or member.islnk() or member.issym()
                    if is_file and not _METADATA.match(path) and wanted(path):
                        if member.isreg() and not member.issparse():
                            yield path, _content(stream, member)
                        elif content := archive.extractfile(member):
                            yield path, content.read()
        except (errors.Error, MemoryError):
            raise
        except Exception as error:  # each decompressor has errors of its own
            hint = "import an intact copy"
            if not name.lower().endswith(ENDINGS):
                hint += "; for lines of JSONL or text, import with --index and use strake.torch.Samples"
            raise errors.CorruptError(f"{name} is not a valid tar file: {error}", hint) from None


def _content(stream: IO[bytes], member: tarfile.TarInfo) -> bytes:
    """Return the bytes of a plain member. TarFile.extractfile would copy them twice more."""
    stream.seek(member.offset_data)
    data = stream.read(member.size)
    if len(data) < member.size:
        raise ValueError("it is truncated")
    return data


def _decompress(stream: io.BufferedReader, name: str) -> IO[bytes]:
    start = stream.peek()
    for magic, module in _MODULES.items():
        if re.match(magic, start):
            try:
                decompressed: IO[bytes] = importlib.import_module(module).open(stream)
            except ImportError:
                raise errors.InvalidArgumentError(
                    f"cannot decompress {name}: this Python has no module {module}",
                    "import the archives as sources, and read them with strake.torch.Dataset(..., group=True)",
                ) from None
            return decompressed
    return stream


def _strict_header() -> type[tarfile.TarInfo]:
    """Return a class for the headers of one archive. Unlike tarfile's, it does not mistake a
    damaged header for the end of the archive.
    """
    ended = False

    class Header(tarfile.TarInfo):
        @classmethod
        def fromtarfile(cls, archive: tarfile.TarFile) -> Any:
            nonlocal ended
            try:
                header = super().fromtarfile(archive)
            except tarfile.HeaderError as error:
                kind = type(error).__name__
                ended = ended or kind == "EOFHeaderError"
                if kind == "EOFHeaderError" or kind == "EmptyHeaderError" and ended:
                    raise
                raise ValueError("it is truncated" if kind == "EmptyHeaderError" else str(error)) from None
            ended = False
            return header

    return Header
