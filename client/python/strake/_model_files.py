"""The files of one model, open together."""

from __future__ import annotations

from . import _file
from ._cell import Cell, resolve
from ._handle import Handle
from ._values import StrPath
from ._wait import Wait

# How long closing waits for the agent, in seconds. Nothing depends on its answer, and the other ranks of a group go on.
_CLOSE_TIMEOUT = 1.0


class ModelFiles:
    """Opens files for reading until its with block ends.

    The files of a dataset share a handle. They are therefore of one version even if the tag is replaced,
    and their number is not limited. Once the first is open, any thread may open others.
    """

    def __init__(self, qos: str | None, cell: Cell | str | None) -> None:
        self._qos, self.cell = qos, cell
        self._datasets: dict[str, Handle] = {}
        self._handles: list[Handle] = []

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

    def version(self) -> str:
        """Identify the snapshot or the volume of the first file, whatever name it was opened by."""
        return str(self._handles[0].info["id"])
