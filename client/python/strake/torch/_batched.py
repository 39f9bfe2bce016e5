"""The base of map-style datasets that read a whole batch at once."""

from __future__ import annotations

import bisect
import operator
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

import torch.utils.data

from .. import _dataset, _samples, errors
from . import _parcel

PLAIN_DATASETS = _dataset.Dataset, _samples.Samples  # strake's own classes that need no PyTorch
_LISTED_DATASETS = 64  # a list with no dataset among this many items holds something else, such as samples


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
    """This package's subclasses provide the private methods. Users may override __getitem__ or __getitems__."""

    def __len__(self) -> int:
        raise NotImplementedError

    def _read(self, indices: Sequence[int]) -> list[Any]:
        raise NotImplementedError

    def _data_version(self) -> object:
        """Return a value whose repr identifies the snapshots that the samples come from."""
        return None

    def _identity(self) -> str | None:
        """Return an ID of the samples and their order that all copies share, or None with an agent of release 0.6.0."""
        raise NotImplementedError

    def __getitem__(self, index: int) -> Any:
        _parcel.use_in_worker()
        return (self.__getitems__ if self._overrides("__getitems__") else self._read)([index])[0]

    @_NotForwarded
    def __getitems__(self, indices: Sequence[int]) -> list[Any]:
        _parcel.use_in_worker()
        if self._overrides("__getitem__") and not self._overrides("__getitems__"):
            return [self[index] for index in indices]
        return self._read(indices)

    def __add__(self, other: torch.utils.data.Dataset[Any]) -> ConcatDataset:
        return ConcatDataset([self, other])

    def _overrides(self, method: str) -> bool:
        return getattr(type(self), method) is not getattr(BatchedDataset, method)


def datasets_in(outermost: object) -> Iterator[object]:
    """Yield a dataset, and those that it wraps at any depth."""
    pending, seen = [outermost], set()
    while pending:
        dataset = pending.pop()
        if id(dataset) not in seen:
            seen.add(id(dataset))
            yield dataset
            pending.extend(wrapped_by(dataset))


def wrapped_by(dataset: object) -> Iterator[object]:
    """Yield the datasets that a dataset has in attributes or in lists."""
    return _datasets_among(getattr(dataset, "__dict__", {}).values())


def _datasets_among(values: Iterable[object]) -> Iterator[object]:
    kinds = torch.utils.data.Dataset, *PLAIN_DATASETS
    for value in values:
        if isinstance(value, kinds):
            yield value
        elif isinstance(value, (list, tuple)) and any(isinstance(item, kinds) for item in value[:_LISTED_DATASETS]):
            yield from _datasets_among(value)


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
        return next((cell for part in self.datasets if (cell := getattr(part, "_strake_cell", None))), None)

    @_NotForwarded
    def __getitems__(self, indices: Sequence[int]) -> list[Any]:
        if type(self).__getitem__ is not ConcatDataset.__getitem__:
            return [self[index] for index in indices]
        sources: dict[int, Any] = {}
        wanted: dict[int, list[int]] = {}  # the indices in each source, however often the sum has that source
        located = [_locate(self, index) for index in indices]
        for source, index in located:
            sources[id(source)] = source
            wanted.setdefault(id(source), []).append(index)
        items = {key: iter(_get_items(sources[key], inner)) for key, inner in wanted.items()}
        return [next(items[id(source)]) for source, _ in located]


def _locate(total: torch.utils.data.ConcatDataset[Any], index: int) -> tuple[Any, int]:
    """Return the dataset that has an item of a sum, below any inner sums and subsets, and the item's index there."""
    ends = total.cumulative_sizes
    index = check_index(index, ends[-1])
    part = bisect.bisect_right(ends, index)
    dataset: Any = total.datasets[part]
    index -= ends[part - 1] if part else 0
    while type(dataset) is torch.utils.data.Subset:
        dataset, index = dataset.dataset, dataset.indices[index]
    return _locate(dataset, index) if type(dataset) in _PLAIN_SUMS else (dataset, index)


def _get_items(dataset: Any, indices: Sequence[int]) -> list[Any]:
    """Return a dataset's items. The __getitems__ of another package's class need not return a list of them."""
    if isinstance(dataset, (BatchedDataset, ConcatDataset)):
        return list(dataset.__getitems__(indices))
    if isinstance(dataset, PLAIN_DATASETS) and type(dataset).__getitem__ in _PLAIN_GETTERS:
        _parcel.use_in_worker()
        return dataset.read_batch(indices)
    return [dataset[index] for index in indices]


_PLAIN_SUMS = ConcatDataset, torch.utils.data.ConcatDataset
_PLAIN_GETTERS = [cls.__getitem__ for cls in PLAIN_DATASETS]  # a subclass may have its own
