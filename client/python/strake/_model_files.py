"""The files of one model, open together."""

from __future__ import annotations

import hashlib
import os
import stat
from typing import Any, NamedTuple

from . import _file, _shared_path, errors
from ._cell import Cell, Record, resolve
from ._dataset import Dataset
from ._handle import Handle
from ._tree import basename
from ._values import StrPath
from ._wait import Wait

# How long closing waits for the agent, in seconds. Nothing depends on its answer, and the other ranks of a group go on.
_CLOSE_TIMEOUT = 1.0


class _Stamp(NamedTuple):
    """Identifies a version of a file in a file system."""

    inode: int
    size: int
    mtime_ns: int


class ModelFiles:
    """Opens files for reading until its with block ends.

    The files of a dataset share a handle. They are therefore of one version even if the tag is replaced,
    and their number is not limited. Once the first is open, any thread may open others.
    The files of a file system have a handle each, and may change unless they are in a snapshot.
    """

    def __init__(self, qos: str | None, cell: Cell | str | None) -> None:
        self._qos, self.cell = qos, cell
        self._datasets: dict[str, Handle] = {}
        self._handles: list[Handle] = []
        self._stamps: dict[str, _Stamp] = {}  # for files in file systems, taken just before each was opened

    def __enter__(self) -> ModelFiles:
        return self

    def __exit__(self, failure: object = None, *rest: object) -> None:
        if failure is None:  # the agent has just answered, and the deadline of the whole call applies
            self._close_handles()
        else:
            self.close()

    def close(self) -> None:
        """Close the files, even if the agent does not answer."""
        with Wait(_CLOSE_TIMEOUT, "close"):
            self._close_handles()

    def _close_handles(self) -> None:
        for handle in self._handles:
            handle.close()

    def open(self, name: StrPath) -> _file.File:
        if _shared_path.is_url(os.fspath(name)):
            return self._open_shared(f"strakefs://{_shared_path.strip_protocol(os.fspath(name))}")
        cell, volume, path = resolve(name, self.cell)
        if not path:
            file = _file.open(name, qos=self._qos, cell=self.cell)
            self._handles.append(file._handle)
            return file
        if volume not in self._datasets:
            self._datasets[volume] = Handle(cell, {"name": volume, "dataset": True, "class": self._qos})
            self._handles.append(self._datasets[volume])
        handle = self._datasets[volume]
        return _file.File(handle, f"{volume}/{path}", *_file.find_file(handle, path), owns_handle=False)

    def _open_shared(self, url: str) -> _file.File:
        self._stamps[url] = self._stamp(url)
        handle = Handle(resolve("", self.cell)[0], {**self._params(url), "access": "r"}, method="fs.open")
        handle.name = url
        self._handles.append(handle)
        return _file.File(handle, url, 0, handle.info["size"], owns_handle=False)

    def _params(self, url: str) -> Record:
        return _shared_path.params(url, _shared_path.default_tenant(), self._qos)

    def _query(self, method: str, url: str, **params: Any) -> Record:
        return resolve("", self.cell)[0]._query(method, {**self._params(url), **params})

    def _stamp(self, url: str) -> _Stamp:
        entry = self._query("fs.stat", url, follow=True)
        return _Stamp(entry["inode"], entry["size"], entry["mtime_ns"])

    def names_in(self, directory: str) -> set[str] | None:
        """Return the names of the files and links in a directory, or None if it is something else."""
        try:
            if _shared_path.is_url(directory):
                entries = _shared_path.entries(lambda after: self._query("fs.readdir", directory, after=after))
                return {name for name, entry in entries if not stat.S_ISDIR(entry["mode"])}
            cell, tag, path = resolve(directory, self.cell)
            with Dataset(tag, cell=cell) as dataset:
                return {basename(entry.path) for entry in dataset.scandir(path) if entry.type != "directory"}
        except (errors.InvalidArgumentError, NotADirectoryError):
            return None

    def version(self) -> str:
        """Identify the snapshot, the volume or the state of the files, whatever name they were opened by."""
        first = str(self._handles[0].info["id"])
        if not self._stamps:
            return first
        return f"{first}-{hashlib.sha256(repr(sorted(self._stamps.values())).encode()).hexdigest()[:16]}"

    @property
    def in_file_system(self) -> bool:
        return bool(self._stamps)

    def check_unchanged(self) -> None:
        """Raise ConflictError if what was read may mix two versions of the model."""
        for url, before in self._stamps.items():
            try:
                now = self._stamp(url)
            except errors.NotFoundError:  # it was renamed or removed, which leaves its data as it was
                continue
            # A single file that was replaced is still read whole through its handle.
            if now != before and (now.inode == before.inode or len(self._stamps) > 1):
                raise errors.ConflictError(
                    f"{url} has changed while it was being loaded",
                    "load it again once it is saved, or from a snapshot: strakefs://NAME@SNAPSHOT/PATH",
                )
