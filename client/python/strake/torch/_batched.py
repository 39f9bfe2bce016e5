"""The base of map-style datasets that read a whole batch at once."""

from __future__ import annotations

import bisect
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
    """Subclasses in this package provide __len__ and _read. Users may override __getitem__ or __getitems__."""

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

    def __add__(self, other: torch.utils.data.Dataset[Any]) -> ConcatDataset:
        return ConcatDataset([self, other])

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


class ConcatDataset(torch.utils.data.ConcatDataset[Any]):
    """PyTorch's ConcatDataset, except that a batch takes one read for each dataset in it. `a + b` makes one."""

    def __add__(self, other: torch.utils.data.Dataset[Any]) -> ConcatDataset:
        return ConcatDataset([self, other])

    @property
    def _strake_cell(self) -> object:
        """The cell that report_stalls reports to."""
        return getattr(self.datasets[0], "_strake_cell", None)

    @_NotForwarded
    def __getitems__(self, indices: Sequence[int]) -> list[Any]:
        if type(self).__getitem__ is not ConcatDataset.__getitem__:
            return [self[index] for index in indices]
        starts = [0, *self.cumulative_sizes]
        parts: list[int] = []  # the dataset of each item
        wanted: dict[int, list[int]] = {}  # the indices in each dataset
        for index in indices:
            index = check_index(index, starts[-1])
            part = bisect.bisect_right(starts, index) - 1
            parts.append(part)
            wanted.setdefault(part, []).append(index - starts[part])
        items = {part: iter(_get_items(self.datasets[part], inner)) for part, inner in wanted.items()}
        return [next(items[part]) for part in parts]


def _get_items(dataset: torch.utils.data.Dataset[Any], indices: Sequence[int]) -> list[Any]:
    """Return a dataset's items. The __getitems__ of another package's class need not return a list of them."""
    if type(dataset) is torch.utils.data.Subset:
        return _get_items(dataset.dataset, [dataset.indices[index] for index in indices])
    if isinstance(dataset, (BatchedDataset, ConcatDataset)):
        return list(dataset.__getitems__(indices))
    return [dataset[index] for index in indices]
