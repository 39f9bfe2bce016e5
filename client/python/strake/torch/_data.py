"""A map-style dataset, and the measurement of stalls."""

from __future__ import annotations

import bisect
import contextvars
import itertools
import operator
import time
from array import array
from collections.abc import Callable, Iterable, Iterator, Sequence, Sized
from typing import Any, Generic, TypeVar, cast

import torch.utils.data

from .. import _dataset, errors
from .._cell import Cell, resolve
from .._values import StrPath

T = TypeVar("T")

_REPORT_INTERVAL = 1.0  # seconds
# True while report_stalls times a batch, so that the batch's reads are not counted again.
_being_timed = contextvars.ContextVar("strake_being_timed", default=False)


class Dataset(torch.utils.data.Dataset[Any]):
    """The files of `dataset@tag`, or of `dataset@tag/directory`. A DataLoader reads each batch with one request.

    A sample is a file's bytes, passed through transform. With group, files that differ only
    after the first dot of their name form one sample, as in WebDataset: a dict from extensions
    to bytes, plus "__key__". With labels, each subdirectory is a class, as in ImageFolder, and
    items are (sample, class index). extensions keeps only the files whose names end with one
    of them, written as "jpg", ".jpg" or "*.jpg". group and extensions read all names once. A
    selection without samples is an error.
    """

    def __init__(
        self, name: StrPath, transform: Callable[[Any], Any] | None = None, *, labels: bool = False,
        group: bool = False, extensions: Iterable[str] | None = None,
        target_transform: Callable[[int], Any] | None = None, qos: str | None = None, timeout: float | None = None,
        cell: Cell | str | None = None,
    ) -> None:
        cell, tag, root = resolve(name, cell)
        self.files = _dataset.Dataset(tag, qos=qos, timeout=timeout, cell=cell)
        self.transform, self.target_transform = transform, target_transform
        top = self.files.stat(root)
        if top.type != "directory":
            raise errors.InvalidArgumentError(f"{name} is not a directory")
        folders = self._class_folders(name, root) if labels else []
        self.classes = sorted(_basename(folder.path) for folder in folders)
        self.class_to_idx = {name: index for index, name in enumerate(self.classes)}
        self._folder_starts = [folder.first_sample for folder in folders]
        self._folder_labels = [self.class_to_idx[_basename(folder.path)] for folder in folders]

        # Large tables are arrays, whose pages forked workers share instead of copying them.
        spans = [range(d.first_sample, d.first_sample + d.samples) for d in folders or [top]]
        self._numbers: Sequence[int]
        self._groups = _Groups() if group else None
        if group or extensions is not None:
            self._numbers = array("q", self._scan(spans, extensions))
        elif sum(map(len, spans)) == spans[-1].stop - spans[0].start:
            self._numbers = range(spans[0].start, spans[-1].stop)
        else:
            self._numbers = array("q", itertools.chain(*spans))
        if not self._numbers:
            raise errors.InvalidArgumentError(
                f"{name} has no samples" + ("" if extensions is None else f" with the extensions {extensions!r}"),
                f"`strake dataset ls {tag}` lists the files",
            )

    def _class_folders(self, name: StrPath, root: str) -> list[_dataset.Entry]:
        entries = itertools.takewhile(lambda entry: entry.type != "file", self.files.scandir(root))
        folders = [entry for entry in entries if entry.type == "directory"]
        if not folders:
            raise errors.InvalidArgumentError(
                f"{name} has no subdirectories to take labels from", "name the directory that holds the class folders",
            )
        return sorted(folders, key=lambda folder: (folder.first_sample, folder.samples))

    def _scan(self, spans: list[range], extensions: Iterable[str] | None) -> Iterator[int]:
        """Yield the numbers of the files that belong to samples, and group them."""
        given = [extensions] if isinstance(extensions, str) else extensions
        endings = "" if given is None else tuple("." + ending.lower().lstrip("*.") for ending in given)
        for span in spans:
            for number, path in zip(span, self.files.names(span.start, span.stop)):
                if path.lower().endswith(endings) and (self._groups is None or self._groups.add(path)):
                    yield number

    def __len__(self) -> int:
        return len(self._numbers if self._groups is None else self._groups)

    def __getitem__(self, index: int) -> Any:
        return self.__getitems__([index])[0]

    def __getitems__(self, indices: Sequence[int]) -> list[Any]:
        indices = [self._check(index) for index in indices]
        members = [self._members(index) for index in indices]
        stall = torch.utils.data.get_worker_info() is None and not _being_timed.get()
        data = iter(self.files.read_batch(itertools.chain.from_iterable(members), stall=stall))
        items = []
        for index, numbers in zip(indices, members):
            item: Any = next(data) if self._groups is None else self._groups.sample(index, data)
            if self.transform is not None:
                item = self.transform(item)
            if self.classes:
                label = self._label(numbers[0])
                item = item, label if self.target_transform is None else self.target_transform(label)
            items.append(item)
        return items

    def name(self, index: int) -> str:
        """Return the path of a sample's file, or of the first file of its group."""
        return self.files.name(self._members(self._check(index))[0])

    @property
    def targets(self) -> list[int]:
        """The class index of every sample; empty without labels."""
        return [self._label(self._members(index)[0]) for index in range(len(self))] if self.classes else []

    def _check(self, index: int) -> int:
        index, length = operator.index(index), len(self)
        if not -length <= index < length:
            raise errors.OutOfRangeError(f"the dataset has {length} samples, and none has index {index}")
        return index % length

    def _members(self, index: int) -> Sequence[int]:
        return self._numbers[slice(index, index + 1) if self._groups is None else self._groups.files(index)]

    def _label(self, number: int) -> int:
        return self._folder_labels[bisect.bisect_right(self._folder_starts, number) - 1]


class _Groups:
    """Consecutive files with the same key. Sample i has the files from _bounds[i] to _bounds[i + 1]."""

    def __init__(self) -> None:
        self._bounds = array("q", [0])
        self._keys, self._key_bounds = bytearray(), array("q", [0])
        self._last_key = ""
        self._fields: list[str] = []  # the distinct extensions
        self._field_numbers: dict[str, int] = {}
        self._field_of = array("I")  # for each file

    def __len__(self) -> int:
        return len(self._bounds) - 1

    def add(self, path: str) -> bool:
        """Add the next file, unless it is hidden or has no extension."""
        stem, _, field = _basename(path).partition(".")
        if not stem or not field:
            return False
        key, field = path[:-len(field) - 1], field.lower()
        if key != self._last_key:
            self._last_key = key
            self._keys += key.encode()
            self._key_bounds.append(len(self._keys))
            self._bounds.append(self._bounds[-1])
        if field not in self._field_numbers:
            self._field_numbers[field] = len(self._fields)
            self._fields.append(field)
        self._field_of.append(self._field_numbers[field])
        self._bounds[-1] += 1
        return True

    def files(self, index: int) -> slice:
        return slice(self._bounds[index], self._bounds[index + 1])

    def sample(self, index: int, data: Iterator[bytes]) -> dict[str, Any]:
        """Make a sample of the next contents in data."""
        key = self._keys[self._key_bounds[index]:self._key_bounds[index + 1]].decode()
        return {"__key__": key, **{self._fields[field]: next(data) for field in self._field_of[self.files(index)]}}


def _basename(path: str) -> str:
    return path.rpartition("/")[2]


class report_stalls(Generic[T]):
    """Wraps a DataLoader, and reports the time spent waiting for its batches to the agent.

    It has the loader's length, and each iteration is a new pass over the loader.
    """

    def __init__(self, batches: Iterable[T], cell: Cell | str | None = None) -> None:
        self._batches, self._cell = batches, cell

    def __len__(self) -> int:
        return len(cast(Sized, self._batches))

    def __iter__(self) -> Iterator[T]:
        return _timed(self._batches, self._cell)


def _timed(batches: Iterable[T], cell: Cell | str | None) -> Iterator[T]:
    files = getattr(getattr(batches, "dataset", None), "files", None)
    cell = files.cell if cell is None and isinstance(files, _dataset.Dataset) else resolve("", cell)[0]
    waited = 0.0
    reported = began = time.monotonic()
    iterator = iter(batches)
    try:
        while True:
            token = _being_timed.set(True)
            try:
                batch = next(iterator)
            except StopIteration:
                break
            finally:
                _being_timed.reset(token)
                waited += time.monotonic() - began
            if began - reported >= _REPORT_INTERVAL:
                cell.report_stall(waited)
                waited, reported = 0.0, began
            yield batch
            began = time.monotonic()
    except GeneratorExit:  # the garbage collector may be closing us, so only queue the report
        if cell._current is not None:
            cell._current.call_later("stall", {"seconds": waited})
        raise
    cell.report_stall(waited)
