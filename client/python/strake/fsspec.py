"""The fsspec file system for `strake://` URLs.

A dataset is a read-only directory tree. Any other snapshot, and a volume, is one file.
"""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from typing import Any

import fsspec

from . import _dcp, _file, errors
from ._cell import Cell, resolve
from ._dataset import Dataset, Entry
from ._handle import Handle, Range

_MAX_OPEN_DATASETS = 64


class StrakeFileSystem(fsspec.AbstractFileSystem):  # type: ignore[misc]
    """cell is a strake.Cell or the address of the metadata servers, and qos the QoS class.

    Datasets stay open until invalidate_cache is called.
    """

    protocol = "strake"

    def __init__(self, cell: Cell | str | None = None, qos: str | None = None, **options: Any) -> None:
        super().__init__(**options)
        self._cell = cell
        self._qos = qos
        self._datasets: dict[tuple[Cell, str], Dataset] = {}

    @staticmethod
    def _get_kwargs_from_urls(path: str) -> dict[str, Any]:
        _dcp.install()  # torch.distributed.checkpoint may be asking about a checkpoint_id
        return {}

    def invalidate_cache(self, path: str | None = None) -> None:
        self._datasets.clear()
        super().invalidate_cache(path)

    def _find(self, path: str) -> tuple[Dataset | None, str]:
        """Return the dataset that a path lies in, if any, and the path within it."""
        cell, name, inner = resolve(path, self._cell)
        if "@" not in name:
            return None, ""
        dataset = self._datasets.get((cell, name))
        if dataset is None:
            try:
                dataset = Dataset(name, qos=self._qos, cell=cell)
            except errors.InvalidArgumentError:
                if inner:
                    raise
                return None, ""
            if len(self._datasets) >= _MAX_OPEN_DATASETS:
                self._datasets.clear()
            self._datasets[cell, name] = dataset
        return dataset, inner

    def info(self, path: str, **options: Any) -> dict[str, Any]:
        path = self._strip_protocol(path)
        if not path:
            return {"name": "", "type": "directory", "size": 0}
        dataset, inner = self._find(path)
        if dataset is not None:
            return _describe(path, dataset.stat(inner))
        cell, name, _ = resolve(path, self._cell)
        record = cell.snapshot(name) if "@" in name else cell.volume(name)
        return {"name": path, "type": "file", "size": record["size_bytes"]}

    def ls(self, path: str, detail: bool = True, **options: Any) -> list[Any]:
        path = self._strip_protocol(path)
        dataset, inner = self._find(path)
        if not path:
            volumes = resolve(path, self._cell)[0].volumes()
            listing = [{"name": v["name"], "type": "file", "size": v["size_bytes"]} for v in volumes]
        elif dataset is not None and dataset.stat(inner).type == "directory":
            listing = [_describe_child(path, dataset, entry) for entry in dataset.scandir(inner)]
        else:
            listing = [self.info(path)]
        listing.sort(key=lambda entry: entry["name"])
        return listing if detail else [entry["name"] for entry in listing]

    def _open(self, path: str, mode: str = "rb", size: int | str | None = None, **options: Any) -> _file.File:
        if mode != "rb":
            return _file.open(path, mode, size=size, qos=self._qos, cell=self._cell)
        dataset, inner = self._find(path)
        if dataset is not None and inner:
            return dataset.open(inner)
        return _file.open(path, qos=self._qos, cell=self._cell)

    def cat_file(self, path: str, start: int | None = None, end: int | None = None, **options: Any) -> bytes:
        with self._open(self._strip_protocol(path)) as file:
            return file.pread(*_span(file, start, end))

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
        with contextlib.ExitStack() as stack:
            for i, (path, start, end) in enumerate(zip(paths, starts, ends)):
                try:
                    if path not in files:
                        files[path] = stack.enter_context(self._open(self._strip_protocol(path)))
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

    def _rm(self, path: str) -> None:
        raise errors.ReadOnlyError(f"cannot remove {path} through fsspec", "use strake.Cell or the strake command")


def _span(file: _file.File, start: int | None, end: int | None) -> Range:
    start, end, _ = slice(start, end).indices(file.size)
    return start, max(end - start, 0)


def _describe(name: str, entry: Entry) -> dict[str, Any]:
    kind = "other" if entry.type == "symlink" else entry.type
    return {"name": name, "type": kind, "size": entry.size, "mode": entry.mode, "mtime": entry.mtime}


def _describe_child(directory: str, dataset: Dataset, entry: Entry) -> dict[str, Any]:
    """Describe a directory's entry. A link to a file counts as one; other links are not followed."""
    name = f"{directory}/{entry.path.rpartition('/')[2]}"
    if entry.type == "symlink":
        with contextlib.suppress(errors.NotFoundError, errors.InvalidArgumentError):
            if (target := dataset.stat(entry.path)).type == "file":
                entry = target
    return _describe(name, entry)


# An installed package is found by its entry point. This serves one that is only on the path.
fsspec.register_implementation("strake", StrakeFileSystem, clobber=True)
