"""A dataset's files, as seen by a program that follows symbolic links."""

from __future__ import annotations

import bisect
import itertools
from collections.abc import Callable, Iterator

from . import errors
from ._dataset import Dataset, Entry, _entry


class Tree:
    """Walks the directories of a dataset. Unless follow is set, it skips links."""

    def __init__(self, files: Dataset, follow: bool = True) -> None:
        self._files, self.follow = files, follow
        self._targets = dict(self._ask_for_links())
        self._links = sorted(self._targets)
        self._broken: set[str] = set()  # the links met so far that lead out of the dataset, or to nothing

    def _ask_for_links(self) -> Iterator[tuple[str, Entry | None]]:
        after = 0
        while True:
            page = self._files._handle.call("dataset.links", after=after)
            for link in page["links"]:
                yield link["path"], _entry(link["resolved"]) if "resolved" in link else None
            if not (after := page["next"]):
                return

    def _nodes(self, directory: str) -> Iterator[Entry]:
        return itertools.takewhile(lambda entry: entry.type != "file", self._files.scandir(directory))

    def links(self, directory: Entry) -> list[str]:
        """Return the links at any depth below a directory."""
        if not directory.path:
            return self._links
        first, stop = (bisect.bisect_left(self._links, directory.path + after) for after in "/0")  # "0" follows "/"
        return self._links[first:stop]

    def target(self, link: str) -> Entry | None:
        """Return what one of the links leads to, or None if that is not in the dataset."""
        return self._targets[link]

    def subdirectories(self, directory: Entry) -> dict[str, Entry]:
        """Return the directories in a directory, linked ones included, by name."""
        found = {}
        for entry in self._nodes(directory.path):
            if entry.type == "symlink" and not self.follow:
                continue
            target = entry if entry.type == "directory" else self._targets[entry.path]
            if target is None:
                self._broken.add(entry.path)
            elif target.type == "directory" and not contains(target.path, directory.path):
                found[basename(entry.path)] = target
        return found

    def walk(self, directory: Entry, shown: str, via: tuple[str, ...] = ()) -> Iterator[tuple[str, int, bool]]:
        """Yield the path and the index of each file below a directory, and whether the path has a link in it.

        The paths begin with shown in place of the directory's own. via lists the links followed so far.
        """
        def rename(path: str) -> str:
            return join(shown, path[len(directory.path):].lstrip("/"))

        first, linked = directory.first_sample, shown != directory.path
        for number, path in enumerate(self._files.names(first, first + directory.samples), first):
            yield rename(path) if linked else path, number, linked
        for link in self.links(directory) if self.follow else ():
            target = self._targets[link]
            if target is None:
                self._broken.add(rename(link))
            elif target.sample is not None:
                yield rename(link), target.sample, True
            elif not any(contains(target.path, path) for path in (*via, link)):  # a loop adds no file
                yield from self.walk(target, rename(link), (*via, link))

    def check_broken_links(self, root: str, selects: Callable[[str], bool]) -> None:
        """Fail if a link below root that could not be followed may have led to selected files."""
        missing = [link for link in self._broken if not is_hidden(link, root) and selects(link)]
        if missing:
            raise errors.NotFoundError(
                f"{self._files._handle.name}: {len(missing)} symbolic links lead out of the dataset or to nothing, "
                f"such as {min(missing)}",
                "import it with --dereference to store what they lead to, or with --exclude to leave them out",
            )


def resolve_link(files: Dataset, path: str) -> Entry | None:
    """Return what a link leads to, or None if that is not in the dataset."""
    try:
        return files.stat(path)
    except (errors.NotFoundError, errors.InvalidArgumentError):
        return None


def contains(directory: str, path: str) -> bool:
    return not directory or f"{path}/".startswith(f"{directory}/")


def may_be_directory(link: str) -> bool:
    """Guess from the name of a broken link what it led to."""
    return "." not in basename(link)


def basename(path: str) -> str:
    return path.rpartition("/")[2]


def join(directory: str, path: str) -> str:
    return f"{directory}/{path}" if directory else path


def is_hidden(path: str, root: str) -> bool:
    """Return whether a part of the path below root begins with a dot."""
    return "/." in "/" + path[len(root):]
