"""The base of map-style datasets that read a whole batch at once."""

from __future__ import annotations

import operator
import sys
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import torch.utils.data

from .. import errors


class _NotForwarded:
    """A method that a wrapper's __getattr__ cannot find.

    A DataLoader prefers __getitems__ to __getitem__. If a wrapper forwarded it along with the other
    attributes, the loader would bypass the wrapper's own __getitem__.
    """

    def __init__(self, method: Callable[..., list[Any]]) -> None:
        self._method = method

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        if instance is not None and sys._getframe(1).f_code.co_name in ("__getattr__", "__getattribute__"):
            raise AttributeError(self._method.__name__)
        return self._method.__get__(instance, owner)


class BatchedDataset(torch.utils.data.Dataset[Any]):
    """Subclasses in this package provide __len__ and _read. Those of users may override either way to get items."""

    def __len__(self) -> int:
        raise NotImplementedError

    def _read(self, indices: Sequence[int]) -> list[Any]:
        raise NotImplementedError

    def _data_version(self) -> object:
        """Return a value whose repr identifies the snapshots that the samples come from."""
        return None

    def __getitem__(self, index: int) -> Any:
        return (self.__getitems__ if self._overrides("__getitems__") else self._read)([index])[0]

    @_NotForwarded
    def __getitems__(self, indices: Sequence[int]) -> list[Any]:
        if self._overrides("__getitem__") and not self._overrides("__getitems__"):
            return [self[index] for index in indices]
        return self._read(indices)

    def _overrides(self, method: str) -> bool:
        return getattr(type(self), method) is not getattr(BatchedDataset, method)


def datasets_in(outermost: object) -> Iterator[object]:
    """Yield a dataset, and those that it wraps in attributes or in lists."""
    pending, seen = [outermost], set()
    while pending:
        value = pending.pop()
        if id(value) in seen:
            continue
        seen.add(id(value))
        if value is outermost or isinstance(value, torch.utils.data.Dataset):
            yield value
            pending.extend(getattr(value, "__dict__", {}).values())
        elif isinstance(value, (list, tuple)) and value and isinstance(value[0], torch.utils.data.Dataset):
            pending.extend(value)


def check_index(index: int, length: int) -> int:
    """Return an index as a position from the start."""
    index = operator.index(index)
    if not -length <= index < length:
        raise errors.OutOfRangeError(f"the dataset has {length} samples, and none has index {index}")
    return index % length


def transformed(transform: Callable[[Any], Any] | None, sample: Any, describe: Callable[[], str]) -> Any:
    """Apply a transform. If it fails, add the sample's name to its traceback."""
    try:
        return sample if transform is None else transform(sample)
    except Exception as error:
        if sys.version_info >= (3, 11) and not isinstance(error, errors.Error):
            error.add_note(f"while transforming {describe()}")
        raise
