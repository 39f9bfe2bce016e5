"""Numbers that a process shares with its DataLoader's workers."""

from __future__ import annotations

import os
import weakref
from typing import Any

import torch
from torch.utils.data import get_worker_info


class Shared:
    """Named integers in shared memory. Any process but a worker, such as another rank, gets a copy of its own."""

    def __init__(self, **values: int) -> None:
        tensor = torch.tensor(list(values.values()), dtype=torch.int64, device="cpu")
        self.__setstate__({"_names": list(values), "_values": tensor, "_owner": os.getpid()})

    def __getstate__(self) -> dict[str, Any]:
        self._own()
        return vars(self)

    def __setstate__(self, state: dict[str, Any]) -> None:
        self._names: list[str] = state["_names"]
        self._values: torch.Tensor = state["_values"].share_memory_()
        self._owner: int = state["_owner"]
        _all.add(self)

    def _own(self) -> torch.Tensor:
        if self._owner != os.getpid() and get_worker_info() is None:
            self._values, self._owner = self._values.clone().share_memory_(), os.getpid()
        return self._values

    def __getitem__(self, name: str) -> int:
        return int(self._own()[self._names.index(name)])

    def update(self, **values: int) -> None:
        with torch.inference_mode():  # allows the writes whichever mode the tensor was created in
            for name, value in values.items():
                self._own()[self._names.index(name)] = value


_all: weakref.WeakSet[Shared] = weakref.WeakSet()


def _before_fork() -> None:
    """Make the copies now, because the child may be a worker."""
    for shared in list(_all):
        shared._own()


os.register_at_fork(before=_before_fork)
