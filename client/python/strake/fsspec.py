"""The fsspec file system for `strake://` URLs.

A dataset is a read-only directory tree. Any other snapshot, and a volume, is one file.
"""

from __future__ import annotations

import contextlib
import datetime
import functools
import hashlib
import os
import uuid
from collections.abc import Callable, Iterator, Sequence
from typing import Any, TypeVar, cast

import fsspec

from . import _file, errors
from ._cell import Cell, resolve, whole_call
from ._dataset import Dataset, Entry
from ._diagnostics import warn
from ._frameworks import dcp, fsspec_cache
from ._fsspec_file import BufferedFile, open_for_writing
from ._handle import Handle, Range
from ._tree import basename, contains, resolve_link

_MAX_OPEN_DATASETS = 64
# The errors that mean that a path does not exist. fsspec itself treats every error that way, even
# an outage.
_ABSENT = errors.NotFoundError, errors.InvalidArgumentError

_Key = tuple[Cell, str]
_Method = TypeVar("_Method", bound=Callable[..., Any])


def _bounded(method: _Method) -> _Method:
    """Apply the file system's timeout to all requests of a method together."""
    @functools.wraps(method)
    def run(self: StrakeFileSystem, *args: Any, **options: Any) -> Any:
        what = f"{method.__name__.lstrip('_')} {args[0] if args and isinstance(args[0], str) else 'strake://'}"
        with whole_call(what, self._cell, self._options["timeout"]):
            return method(self, *args, **options)

    return cast(_Method, run)


class _NotPermitted(errors.ReadOnlyError, PermissionError):
    """fsspec.open creates a file's parent before it writes, and goes on only after a PermissionError."""


class StrakeFileSystem(fsspec.AbstractFileSystem):  # type: ignore[misc]
    """cell is a strake.Cell or the address of the metadata servers. qos and timeout are those of strake.open.

    Datasets stay open between calls, and each call checks that its tag has not been replaced.
    """

    protocol = "strake"

    def __init__(
        self, cell: Cell | str | None = None, qos: str | None = None, timeout: float | None = None, **options: Any,
    ) -> None:
        super().__init__(**options)
        self._cell = cell
        self._options: dict[str, Any] = {"qos": qos, "timeout": timeout}
        self._datasets: dict[_Key, tuple[str, Dataset]] = {}  # each with its version

    @staticmethod
    def _get_kwargs_from_urls(path: str) -> dict[str, Any]:
        dcp.install()  # torch.distributed.checkpoint may be asking about a checkpoint_id
        return {}

    def invalidate_cache(self, path: str | None = None) -> None:
        self._datasets.clear()
        super().invalidate_cache(path)

    def _record(self, cell: Cell, name: str) -> dict[str, Any]:
        return cell.snapshot(name) if "@" in name else cell.volume(name)

    def _version(self, cell: Cell, name: str, while_written: str = "") -> str:
        """Return a string that changes with the content. It includes while_written if a volume has a writer."""
        record = self._record(cell, name)
        version = str([record.get(field) for field in ("id", "created_at", "epoch", "size_bytes")])
        return version if record.get("state", "idle") == "idle" else version + while_written

    @_bounded
    def _find(self, path: str, checked: set[_Key] | None = None) -> tuple[Dataset | None, str]:
        """Return the dataset that a path lies in, if any, and the path within it.

        checked has the datasets whose version the current call has already checked.
        """
        cell, name, inner = resolve(path, self._cell)
        if "@" not in name:
            return None, ""
        known, dataset = self._datasets.get((cell, name), ("", None))
        if dataset is not None and (cell, name) in (checked or ()):
            return dataset, inner
        if (version := self._version(cell, name)) != known:
            try:
                dataset = Dataset(name, cell=cell, **self._options)
            except errors.InvalidArgumentError:
                if inner:
                    raise
                return None, ""
            if len(self._datasets) >= _MAX_OPEN_DATASETS:
                self._datasets.clear()
            self._datasets[cell, name] = version, dataset
        if checked is not None:
            checked.add((cell, name))
        return dataset, inner

    @_bounded
    def info(self, path: str, **options: Any) -> dict[str, Any]:
        path = self._strip_protocol(path)
        if not path:
            return {"name": "", "type": "directory", "size": 0}
        dataset, inner = self._find(path)
        if dataset is not None:
            return _describe(path, dataset.stat(inner))
        return {"name": path, "type": "file", "size": self._record(*resolve(path, self._cell)[:2])["size_bytes"]}

    def _type(self, path: str) -> str | None:
        try:
            return str(self.info(path)["type"])
        except _ABSENT:
            return None

    def exists(self, path: str, **options: Any) -> bool:
        return self._type(path) is not None

    def isdir(self, path: str) -> bool:
        return self._type(path) == "directory"

    def isfile(self, path: str) -> bool:
        return self._type(path) == "file"

    @_bounded
    def modified(self, path: str) -> datetime.datetime:
        """Return a file's modification time, or when a snapshot was taken."""
        info = self.info(path)
        if "mtime" in info:
            return datetime.datetime.fromtimestamp(info["mtime"], datetime.timezone.utc)
        return self.created(path)

    @_bounded
    def created(self, path: str) -> datetime.datetime:
        """Return when the snapshot or the tag was taken."""
        cell, name, _ = resolve(self.info(path)["name"], self._cell)
        if not (text := "@" in name and cell.snapshot(name).get("created_at")):
            raise NotImplementedError(f"strake keeps no times for {path}; use ukey to detect changes")
        zone = "+00:00" if text.endswith("Z") else text[-6:]  # Python 3.10 parses neither Z nor nanoseconds
        return datetime.datetime.fromisoformat(text[:19] + zone).astimezone(datetime.timezone.utc)

    def ukey(self, path: str) -> str:
        return self._key(path, while_written=str(uuid.uuid4()))

    @_bounded
    def _key(self, path: str, while_written: str) -> str:
        info = self.info(path)
        cell, name, _ = resolve(info["name"], self._cell)
        return hashlib.sha256(f"{info} {name and self._version(cell, name, while_written)}".encode()).hexdigest()

    def checksum(self, path: str) -> int:
        return int(self.ukey(path), 16)

    @_bounded
    def ls(self, path: str, detail: bool = True, **options: Any) -> list[Any]:
        path = self._strip_protocol(path)
        dataset, inner = self._find(path)
        if not path:
            volumes = resolve(path, self._cell)[0].volumes()
            listing = [{"name": v["name"], "type": "file", "size": v["size_bytes"]} for v in volumes]
        elif dataset is not None and dataset.stat(inner).type == "directory":
            listing = [
                _describe(f"{path}/{basename(entry.path)}", _follow(dataset, inner, entry))
                for entry in dataset.scandir(inner)
            ]
        else:
            listing = [self.info(path)]
        listing.sort(key=lambda entry: entry["name"])
        return listing if detail else [entry["name"] for entry in listing]

    def walk(
        self, path: str, maxdepth: int | None = None, topdown: bool = True, on_error: Any = None, **options: Any,
    ) -> Iterator[Any]:
        """By default, only a directory that does not exist is omitted. Any other error is raised."""
        yield from super().walk(path, maxdepth, topdown, on_error or _raise_unless_absent, **options)

    @_bounded
    def _open(
        self, path: str, mode: str = "rb", block_size: int | None = None, autocommit: bool = True,
        size: int | str | None = None, cache_type: str | None = None, cache_options: dict[str, Any] | None = None,
        **options: Any,
    ) -> _file.File:
        if mode == "rb":
            return BufferedFile(self, path, self._open_raw(path), block_size, cache_type, cache_options)
        if not autocommit:
            raise errors.ReadOnlyError(
                f"cannot write {path} in a transaction: writes to a volume take effect at once",
                "write outside the transaction; `strake snapshot create` keeps the present content",
            )
        return open_for_writing(path, mode, size, cell=self._cell, **self._options)

    def _open_raw(self, path: str, checked: set[_Key] | None = None) -> _file.File:
        dataset, inner = self._find(path, checked)
        if dataset is not None and inner:
            return dataset.open(inner)
        return _file.open(path, cell=self._cell, **self._options)

    @_bounded
    def cat_file(self, path: str, start: int | None = None, end: int | None = None, **options: Any) -> bytes:
        with self._open_raw(self._strip_protocol(path)) as file:
            return file.pread(*_span(file, start, end))

    @_bounded
    def cat_ranges(
        self, paths: Sequence[str], starts: Any, ends: Any, max_gap: int | None = None, on_error: str = "return",
        **options: Any,
    ) -> list[bytes | Exception]:
        """Read the ranges with one batch for each dataset or volume. strake merges nearby ones itself."""
        if isinstance(paths, str):
            raise TypeError("paths must be a list")
        starts, ends = (x if hasattr(x, "__len__") else [x] * len(paths) for x in (starts, ends))
        if not len(paths) == len(starts) == len(ends):
            raise errors.InvalidArgumentError("paths, starts and ends differ in length")
        results: dict[int, bytes | Exception] = {}
        files: dict[str, _file.File] = {}
        batches: dict[Handle, dict[int, Range]] = {}
        checked: set[_Key] = set()
        with contextlib.ExitStack() as stack:
            for i, (path, start, end) in enumerate(zip(paths, starts, ends)):
                try:
                    if path not in files:
                        files[path] = stack.enter_context(self._open_raw(self._strip_protocol(path), checked))
                    file = files[path]
                    batches.setdefault(file._handle, {})[i] = file._translate(*_span(file, start, end))
                except errors.Error as error:
                    results[i] = error
            for handle, batch in batches.items():
                try:
                    results.update(zip(batch, handle.read_ranges(list(batch.values()))))
                except errors.Error as error:
                    results.update(dict.fromkeys(batch, error))
        ordered = [results[i] for i in range(len(paths))]
        for result in ordered:
            if isinstance(result, Exception) and on_error != "return":
                raise result
        return ordered

    @_bounded
    def get_file(self, rpath: str, lpath: Any = None, *args: Any, **options: Any) -> None:
        dataset, inner = self._find(self._strip_protocol(rpath))
        if dataset is not None and inner:
            parent, _, name = inner.rpartition("/")
            entry = dataset.stat(f"{dataset.stat(parent).path}/{name}", follow_symlinks=False)
            if _follow(dataset, parent, entry).type == "symlink" and self.isdir(rpath):
                warn(f"{rpath} is a link to a directory that contains it, and is not followed")
        is_new = isinstance(lpath, (str, os.PathLike)) and not os.path.lexists(lpath) and not options.get("outfile")
        if not is_new or dataset is not None and dataset.stat(inner).type == "directory":
            super().get_file(rpath, lpath, *args, **options)
            return
        # The caching wrappers assume that any file that exists is complete.
        partial = os.path.join(os.path.dirname(os.path.abspath(lpath)), f".strake-{uuid.uuid4().hex}")
        try:
            super().get_file(rpath, partial, *args, **options)
            os.rename(partial, lpath)
        finally:
            with contextlib.suppress(OSError):
                os.remove(partial)

    @_bounded
    def put_file(
        self, lpath: str, rpath: str, callback: Any = fsspec.callbacks.NoOpCallback(), mode: str = "overwrite",
        **options: Any,
    ) -> None:
        if os.path.isdir(lpath):
            self.makedirs(rpath, exist_ok=True)
            return
        # A cached copy will be wrong: the write may be refused, and if it succeeds, zeros follow
        # the data in the volume.
        fsspec_cache.invalidate(lpath)
        if mode == "create" and self.exists(rpath):
            raise errors.ExistsError(f"{rpath} exists")
        with open(lpath, "rb") as source:
            length = os.fstat(source.fileno()).st_size
            callback.set_size(length)
            with self.open(rpath, "wb", **options) as target:
                if length > target.size:
                    raise errors.OutOfRangeError(
                        f"{lpath} has {length} bytes, and {rpath} only {target.size}", "use `strake volume resize`",
                    )
                while data := source.read(self.blocksize):
                    callback.relative_update(target.write(data))

    def mkdir(self, path: str, create_parents: bool = True, **options: Any) -> None:
        self.makedirs(path)

    def makedirs(self, path: str, exist_ok: bool = False) -> None:
        if (found := self._type(path)) is None:
            raise _NotPermitted(f"cannot create the directory {path}", "`strake dataset import` stores a tree of files")
        if found != "directory" or not exist_ok:
            raise errors.ExistsError(f"{path} exists")

    def rmdir(self, path: str) -> None:
        self._rm(path)

    def _rm(self, path: str) -> None:
        raise errors.ReadOnlyError(f"cannot remove {path} through fsspec", "use strake.Cell or the strake command")


def _raise_unless_absent(error: OSError) -> None:
    if not isinstance(error, _ABSENT):
        raise error


def _span(file: _file.File, start: int | None, end: int | None) -> Range:
    start, end, _ = slice(start, end).indices(file.size)
    return start, max(end - start, 0)


def _describe(name: str, entry: Entry) -> dict[str, Any]:
    kind = "other" if entry.type == "symlink" else entry.type
    return {"name": name, "type": kind, "size": entry.size, "mode": entry.mode, "mtime": entry.mtime}


def _follow(dataset: Dataset, directory: str, entry: Entry) -> Entry:
    """Return what an entry of a directory leads to. A link that is dangling or closes a loop stays a link."""
    target = resolve_link(dataset, entry.path) if entry.type == "symlink" else None
    if target is not None and target.type == "directory":
        parts = directory.split("/")
        visited = (dataset.stat("/".join(parts[:n + 1])).path for n in range(len(parts)))
        if any(contains(target.path, path) for path in visited):
            return entry
    return target or entry


# These methods of fsspec make several calls each.
for _name in "cat du expand_path find get glob head pipe pipe_file put read_block read_text sizes tail touch".split():
    setattr(StrakeFileSystem, _name, _bounded(getattr(StrakeFileSystem, _name)))
fsspec_cache.install(StrakeFileSystem)
# An installed package is found by its entry point. This covers a package that is on sys.path but
# not installed.
fsspec.register_implementation("strake", StrakeFileSystem, clobber=True)
