"""A map-style dataset of files, and the measurement of stalls."""

from __future__ import annotations

import bisect
import contextvars
import functools
import itertools
import sys
import time
from array import array
from collections.abc import Callable, Iterable, Iterator, Sequence, Sized
from typing import Any, Generic, TypeVar, cast

from torch.utils.data import DataLoader, DistributedSampler, RandomSampler, SequentialSampler, get_worker_info

from .. import _dataset, _tar, errors
from .._cell import Cell, resolve, whole_call
from .._diagnostics import warn
from .._frameworks.accelerate import READ_BY_ACCELERATE, class_for
from .._frameworks.job import called_by_lightning, process_group
from .._tree import Tree, contains, is_hidden, join, may_be_directory
from .._values import StrPath
from ._batched import BatchedDataset, check_index, datasets_in, transformed
from ._groups import Groups, endings_of
from ._identity import digest, digest_of_numbers
from ._shards import ShardDataset

T = TypeVar("T")
Found = tuple[str, int, bool]  # a file's path, its index, and whether the path has a link in it
_Groups = Groups  # its name in the pickles of earlier releases

_IMAGES = (".jpg", ".jpeg", ".png", ".ppm", ".bmp", ".pgm", ".tif", ".tiff", ".webp")  # what ImageFolder accepts
_REPORT_INTERVAL = 1.0  # seconds
# True while report_stalls times a batch, so that the batch's reads are not counted again.
_being_timed = contextvars.ContextVar("strake_being_timed", default=False)


class Dataset(BatchedDataset):
    """The files of `dataset@tag`, or of `dataset@tag/directory`. A DataLoader reads each batch at once.

    A sample is a file's bytes, passed through transform. With group, files that differ only
    after the first dot of their name form one sample, as in WebDataset: a dict from extensions
    to bytes, plus "__key__". extensions keeps only the files whose names end with one of them,
    written as "jpg", ".jpg" or "*.jpg"; "*" keeps all. A selection without samples is an error.

    With labels, items are (sample, class index), and the samples, their order and the classes
    are those of torchvision's ImageFolder. Unless extensions is given, that selects the images; if
    the classes hold something else, it selects all files that are not hidden. follow_links makes
    samples of linked files and directories, and is the default with labels. Without labels, it must be given
    if a link leads to data that would be left out.

    With views, transform gets memoryviews instead of bytes, which saves a copy. See Dataset.read_views.
    """

    _views = False  # for a dataset that an earlier release has pickled

    def __init__(
        self, name: StrPath, transform: Callable[[Any], Any] | None = None, *, labels: bool = False,
        group: bool = False, extensions: Iterable[str] | None = None,
        target_transform: Callable[[int], Any] | None = None, follow_links: bool | None = None,
        qos: str | None = None, timeout: float | None = None, cell: Cell | str | None = None, views: bool = False,
    ) -> None:
        self._strake_cell, tag, self.root = resolve(name, cell)
        self.transform, self.target_transform, self._views = transform, target_transform, views
        self.extensions = None if extensions is None else endings_of(extensions)
        self.classes: list[str] = []
        self.class_to_idx: dict[str, int] = {}
        # Large tables are arrays, whose pages forked workers share instead of copying them.
        self._numbers: Sequence[int] = array("q")  # the index of each selected file
        self._class_ends: list[int] = []  # where each class ends in _numbers
        self._class_labels: list[int] = []  # each class's index
        self._linked: dict[int, str] = {}  # the paths with a link in them, by position in _numbers
        self._groups = Groups() if group else None
        with whole_call(f"open {tag}", cell, timeout):
            self.files = _dataset.Dataset(tag, qos=qos, timeout=timeout, cell=self._strake_cell)
            top = self.files.stat(self.root)
            if top.type != "directory":
                raise errors.InvalidArgumentError(f"{name} is not a directory")
            tree = Tree(self.files, follow=labels if follow_links is None else follow_links)
            if labels:
                self._add_classes(name, tree, top)
            else:
                self._add_directory(tree, top)
            if follow_links is None and not labels:
                self._check_links_left_out(name, tree, top)
        tree.check_broken_links(self.root, lambda link: self._selects(link) or may_be_directory(link))
        if not self._numbers:
            raise errors.InvalidArgumentError(
                f"{name} has no samples" + ("" if extensions is None else f" with the extensions {extensions!r}"),
                f"`strake dataset ls {tag}` lists the files",
            )
        if self._groups is not None and extensions is None and self._groups.has_field(e[1:] for e in _tar.ENDINGS):
            raise errors.InvalidArgumentError(
                f"{name} holds tar files, each of which would become one sample",
                'use strake.torch.ShardDataset to read the samples in them, or pass extensions="*" to keep them whole',
            )

    def _selects(self, path: str) -> bool:
        return self.extensions is None or path.lower().endswith(self.extensions)

    def _check_links_left_out(self, name: StrPath, tree: Tree, top: _dataset.Entry) -> None:
        """Refuse a link to data that the samples would lack. Another name for some of the samples is harmless."""
        for link in tree.links(top):
            target = tree.target(link)
            is_directory = may_be_directory(link) if target is None else target.type == "directory"
            if is_hidden(link, top.path) or not (is_directory or self._selects(link)):
                continue
            if target is not None and contains(top.path, target.path):
                if is_directory or self._groups is None and self._selects(target.path):
                    continue
            raise errors.InvalidArgumentError(
                f"{name} has symbolic links to data that it would leave out, such as {link}",
                "pass follow_links=True to include what links lead to, or follow_links=False to leave it out",
            )

    def _add_directory(self, tree: Tree, top: _dataset.Entry) -> None:
        if tree.follow:
            self._add(sorted(tree.walk(top, self.root)))
        elif self._groups is not None or self.extensions is not None:
            self._add(tree.walk(top, top.path))
        else:
            self._numbers = range(top.first_sample, top.first_sample + top.samples)

    def _add_classes(self, name: StrPath, tree: Tree, top: _dataset.Entry) -> None:
        folders = tree.subdirectories(top)
        if not folders:
            raise errors.InvalidArgumentError(
                f"{name} has no subdirectories to take labels from", "name the directory that holds the class folders",
            )
        self._folders = sorted(folders)
        self.classes, self.class_to_idx = self.find_classes(self.root)
        present = sorted(self.class_to_idx.keys() & folders.keys())

        def walk(label: str) -> Iterator[Found]:
            return tree.walk(folders[label], join(self.root, label))

        if self.extensions is None and self._groups is None and self._holds_images(name, map(walk, present)):
            self.extensions = _IMAGES
        for label in present:
            found = (file for file in walk(label) if self.extensions is not None or not is_hidden(file[0], self.root))
            self._add(sorted(found, key=lambda file: file[0].rpartition("/")))  # by directory, then by name
            self._class_ends.append(len(self._numbers))
            self._class_labels.append(self.class_to_idx[label])

    def find_classes(self, directory: str) -> tuple[list[str], dict[str, int]]:
        """Return the classes and their indexes. As with ImageFolder, a subclass may select or renumber them."""
        return list(self._folders), {name: index for index, name in enumerate(self._folders)}

    def _holds_images(self, name: StrPath, classes: Iterable[Iterator[Found]]) -> bool:
        """Return whether ImageFolder accepts the classes, or most of their files are images.

        Fail if selecting the images would leave out most files, or all files of a class.
        """
        images, others, all_have_images, left_out = 0, 0, True, None
        for found in classes:
            before, other = images, None
            for path, _, _ in found:
                if path.lower().endswith(_IMAGES):
                    images += 1
                elif not is_hidden(path, self.root):
                    others, other = others + 1, path
            if images == before:
                all_have_images, left_out = False, left_out or other
        if all_have_images and others > images or left_out and images > others:
            raise errors.InvalidArgumentError(
                f"{name} has {images} images, and {others} other files that would be left out"
                + (f", such as {left_out}, whose class has no image" if left_out else ""),
                'name the kinds of files to use, as in extensions=["jpg", "png"], or pass extensions="*" for all',
            )
        return all_have_images or images > others

    def _add(self, found: Iterable[Found]) -> None:
        numbers, endings = cast("array[int]", self._numbers), "" if self.extensions is None else self.extensions
        for path, number, linked in found:
            if path.lower().endswith(endings) and (self._groups is None or self._groups.add(path)):
                if linked:
                    self._linked[len(numbers)] = path
                numbers.append(number)

    def __setstate__(self, state: dict[str, Any]) -> None:
        if "_folder_starts" in state:  # pickled by an earlier release
            ends = [bisect.bisect_left(state["_numbers"], start) for start in state.pop("_folder_starts")[1:]]
            self._class_ends, self._class_labels = [*ends, len(state["_numbers"])], state.pop("_folder_labels")
            self._strake_cell, self._linked, self.root, self.extensions = state["files"].cell, {}, "", None
        vars(self).update(state)

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {join(self.files._handle.name, self.root).rstrip('/')!r}: {len(self)} samples>"

    def __len__(self) -> int:
        return len(self.samples) if "samples" in vars(self) else self._count()

    def _data_version(self) -> object:
        return self.files._handle.info["id"], self.root

    def _identity(self) -> str | None:
        data = self.files._handle.data_id()
        # The program may have changed the list of samples.
        order = [self._locate(i)[0] for i in range(len(self))] if "samples" in vars(self) else range(self._count())
        return data and digest(data, digest_of_numbers(self._numbers), self._count(), digest_of_numbers(order))

    def _count(self) -> int:
        return len(self._numbers if self._groups is None else self._groups)

    def _read(self, indices: Sequence[int]) -> list[Any]:
        located = [self._locate(index) for index in indices]
        numbers = itertools.chain.from_iterable(self._numbers[self._span(at)] for at, _ in located)
        views = self._views and self.transform is not None
        read = self.files.read_views if views else self.files.read_batch
        stall = get_worker_info() is None and not _being_timed.get()
        data: Iterator[bytes | memoryview] = iter(read(numbers, stall=stall))
        items = []
        for at, label in located:
            sample = next(data) if self._groups is None else self._groups.sample(at, data)
            item = transformed(self.transform, sample, lambda: self._path(at))
            if views:
                item = _without_views(item)
            if self.classes:
                item = item, label if self.target_transform is None else self.target_transform(label)
            items.append(item)
        return items

    def _locate(self, index: int) -> tuple[int, int]:
        """Return the position of a sample in the original selection, and its label."""
        if "samples" not in vars(self):
            at = check_index(index, self._count())
            return at, self._label(at)
        path, label = self.samples[check_index(index, len(self.samples))]
        if path not in self._places:
            raise errors.NotFoundError(f"samples lists {path!r}, which is not one of the dataset's samples")
        return self._places[path], label

    def _span(self, at: int) -> slice:
        return slice(at, at + 1) if self._groups is None else self._groups.files(at)

    def _label(self, at: int) -> int:
        return self._class_labels[bisect.bisect_right(self._class_ends, self._span(at).start)] if self.classes else 0

    def _path(self, at: int) -> str:
        position = self._span(at).start
        return self._linked.get(position) or self.files.name(self._numbers[position])

    def name(self, index: int) -> str:
        """Return the path of a sample's file, or of the first file of its group."""
        return self._path(self._locate(index)[0])

    def loader(self, path: StrPath) -> bytes:
        """Return the content of a file that samples lists."""
        return self.files.read(path)

    @functools.cached_property
    def targets(self) -> list[int]:
        """The class index of every sample; empty without labels."""
        return [self._locate(index)[1] for index in range(len(self))] if self.classes else []

    @functools.cached_property
    def samples(self) -> list[tuple[str, int]]:
        """The path and the class index of every sample. As in ImageFolder, changing the list changes the items."""
        return [(path, self._label(at)) for path, at in self._places.items()]

    @functools.cached_property
    def imgs(self) -> list[tuple[str, int]]:
        """Another name for samples."""
        return self.samples

    @functools.cached_property
    def _places(self) -> dict[str, int]:
        positions = [self._span(at).start for at in range(self._count())]
        wanted = {self._numbers[position] for position in positions if position not in self._linked}
        first = min(wanted, default=0)
        listed = enumerate(self.files.names(first, max(wanted, default=-1) + 1), first)
        names = {number: path for number, path in listed if number in wanted}
        return {self._linked.get(p) or names[self._numbers[p]]: at for at, p in enumerate(positions)}


def _without_views(item: Any) -> Any:
    """Replace the memoryviews that a transform passed on by bytes. A DataLoader cannot collate or pickle them."""
    if isinstance(item, memoryview):
        return bytes(item)
    if type(item) is dict:
        return {key: _without_views(value) for key, value in item.items()}
    return tuple(map(_without_views, item)) if type(item) is tuple else item


class report_stalls(Generic[T]):
    """Wraps a DataLoader, and reports the time spent waiting for its batches to the agent.

    It has the loader's length and attributes, and each iteration is a new pass over the loader.
    """

    def __init__(self, batches: Iterable[T], cell: Cell | str | None = None) -> None:
        self._batches, self._cell = batches, cell

    def __len__(self) -> int:
        return len(cast(Sized, self._batches))

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_") and name not in READ_BY_ACCELERATE:
            raise AttributeError(name)
        return getattr(self._batches, name)

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        """Show Accelerate's isinstance the loader's class, where it would otherwise deliver the wrong samples."""
        return class_for(sys._getframe(1), self, self._batches, self._class_to_prepare)

    def _class_to_prepare(self, loader: DataLoader[Any]) -> type:
        """Have Accelerate prepare the loader in place of this wrapper, unless the samples are right without that."""
        problem = "Accelerate cannot both prepare a loader and keep it inside report_stalls"
        hint = "write report_stalls(accelerator.prepare(loader))"
        is_right = not _has_several_ranks() or isinstance(_sampler_of(loader), DistributedSampler) or any(
            isinstance(layer, ShardDataset) for layer in datasets_in(loader.dataset)
        )
        if not is_right and (loader.batch_size is None or not _same_on_all_ranks(loader)):
            raise errors.InvalidArgumentError(f"{problem}, so it would not divide the samples among the ranks", hint)
        warn(f"{problem}; {hint}")
        return type(self if is_right else loader)

    def __iter__(self) -> Iterator[T]:
        if _same_on_all_ranks(self._batches) and called_by_lightning():
            raise errors.InvalidArgumentError(
                "Lightning cannot add a sampler to a loader inside report_stalls, so every rank reads all samples",
                "give the loader a DistributedSampler, with num_replicas=1, rank=0 if each rank has data of its own",
            )
        return _timed(self._batches, self._cell)


def _has_several_ranks() -> bool:
    return (process_group() or (1, 0))[0] > 1


def _sampler_of(loader: DataLoader[Any]) -> object:
    return loader.sampler if loader.batch_sampler is None else getattr(loader.batch_sampler, "sampler", None)


def _same_on_all_ranks(loader: object) -> bool:
    """Return whether there are several ranks, and a loader has a sampler that gives each of them all samples."""
    is_undivided = isinstance(loader, DataLoader) and type(_sampler_of(loader)) in (RandomSampler, SequentialSampler)
    return is_undivided and _has_several_ranks()


def _cell_of(loader: object) -> Cell | None:
    """Return the cell of a loader's dataset, which may be inside a Subset or a wrapper of Accelerate."""
    dataset = getattr(loader, "dataset", None)
    return getattr(dataset, "_strake_cell", None) or getattr(getattr(dataset, "dataset", None), "_strake_cell", None)


def _timed(batches: Iterable[T], cell: Cell | str | None) -> Iterator[T]:
    cell = resolve("", cell or _cell_of(batches))[0]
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
