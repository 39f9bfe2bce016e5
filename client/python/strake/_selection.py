"""Opens the files that a name with wildcards selects."""

from __future__ import annotations

import fnmatch
import os
import re
from collections.abc import Callable, Iterable, Iterator

from . import _file, errors
from ._cell import Cell, resolve
from ._dataset import Dataset
from ._file import File
from ._tree import Tree, basename, is_hidden, join, may_be_directory, resolve_link
from ._values import StrPath

Names = StrPath | Iterable[StrPath]

# The names of tar files that are unfinished, renamed by a second download, or compressed in another way.
_OTHER_TAR = re.compile(r"\.(tar\.(\d+|part|crdownload|incomplete|lz4?|lzma|br|zstd)|tbz2?|txz|tzst)$", re.IGNORECASE)
_MAX_EXPANSION = 10_000_000


def select_files(
    names: Names, endings: tuple[str, ...] | None, qos: str | None, timeout: float | None, cell: Cell | str | None,
) -> list[File]:
    """Open files, directories or patterns in the order given, and the files of each in the order of their paths.

    In a directory, endings selects the files. If it is None, they must all have the same extension.
    """
    datasets: dict[tuple[Cell, str], Dataset | None] = {}
    selected = []
    for name in [names] if isinstance(names, (str, os.PathLike)) else names:
        at, tag, path = resolve(name, cell)
        if (at, tag) not in datasets:
            try:
                datasets[at, tag] = Dataset(tag, qos=qos, timeout=timeout, cell=at)
            except errors.InvalidArgumentError:
                if path:
                    raise
                datasets[at, tag] = None  # a volume or another snapshot, which is one file
        if (files := datasets[at, tag]) is None:
            selected.append(_file.open(name, qos=qos, timeout=timeout, cell=cell))
            continue
        for pattern in [path] if resolve_link(files, path) else _expand(path):
            found = _find(files, pattern, endings)
            if not found:
                raise errors.NotFoundError(
                    f"{join(tag, pattern).rstrip('/')} selects no file", f"`strake dataset ls {tag}` lists the files",
                )
            selected += map(files.open, found)
    if not selected:
        raise errors.InvalidArgumentError("the list of files is empty")
    return selected


def _expand(pattern: str) -> Iterator[str]:
    """Expand {a,b} and {000..127} as a shell does."""
    match = re.search(r"\{(?:(\d+)\.\.(\d+)|([^{}]*,[^{}]*))\}", pattern)
    if not match:
        yield pattern
        return
    first, last, listed = match.groups()
    if listed is None and not 0 <= int(last) - int(first) < _MAX_EXPANSION:
        raise errors.InvalidArgumentError(f"{match[0]} is not an ascending range of at most {_MAX_EXPANSION} numbers")
    for part in listed.split(",") if listed else (f"{n:0{len(first)}}" for n in range(int(first), int(last) + 1)):
        yield from _expand(pattern[:match.start()] + part + pattern[match.end():])


def _find(files: Dataset, pattern: str, endings: tuple[str, ...] | None) -> list[str]:
    entry = resolve_link(files, pattern)
    if entry is not None and entry.type == "file":
        return [pattern]
    if entry is None:
        if not (wildcard := re.search(r"[*?\[]", pattern)):
            return []
        root, parts = pattern[:wildcard.start()].rpartition("/")[0], pattern.split("/")
        return _below(files, root, lambda path: _matches(path.split("/"), parts), lambda path: _leads_to(path, parts))
    if endings is not None:
        return _archives(files, pattern, endings)
    paths = _below(files, pattern, lambda path: True, lambda path: True)
    if len(kinds := sorted({os.path.splitext(basename(path))[1] for path in paths})) > 1:
        directory = join(files._handle.name, pattern).rstrip("/")
        examples = {os.path.splitext(basename(path))[1]: path for path in paths}
        largest = max(kinds, key=lambda kind: (kind != ".idx", files.stat(examples[kind]).size))
        raise errors.InvalidArgumentError(
            f"{directory} has files of several kinds: {', '.join(kind or 'no extension' for kind in kinds[:8])}",
            f"select some with a pattern, such as {directory}/*{largest}",
        )
    return paths


def _archives(files: Dataset, directory: str, endings: tuple[str, ...]) -> list[str]:
    """Return the tar files below a directory. Other files often describe them, and are passed over."""
    paths = _below(
        files, directory, lambda path: path.lower().endswith(endings) or bool(_OTHER_TAR.search(path)), lambda _: True,
    )
    if other := next((path for path in paths if not path.lower().endswith(endings)), None):
        raise errors.InvalidArgumentError(
            f"{join(files._handle.name, other)} seems to be a shard, but its name has none of the endings {endings}",
            "select the shards with a pattern, or correct the file in a new version",
        )
    return paths


def _below(files: Dataset, root: str, selects: Callable[[str], bool], enters: Callable[[str], bool]) -> list[str]:
    """Return one path for each selected file, even if links lead to it too. enters selects directories."""
    tree = Tree(files)
    found = [
        (linked, path, number) for path, number, linked in tree.walk(files.stat(root), root)
        if not is_hidden(path, root) and selects(path)
    ]
    tree.check_broken_links(root, lambda link: selects(link) or may_be_directory(link) and enters(link))
    return sorted({number: path for _, path, number in sorted(found, reverse=True)}.values())


def _leads_to(directory: str, pattern: list[str]) -> bool:
    """Return whether a pattern can match a path below a directory."""
    prefixes = (pattern[:n] for n in range(1, len(pattern) + (pattern[-1] == "**")))
    parts = [*directory.split("/"), ""]
    return any(_matches(parts, [*prefix, "*"]) for prefix in prefixes)


def _matches(parts: list[str], pattern: list[str]) -> bool:
    if not parts or not pattern:
        return not parts and not pattern
    if pattern[0] == "**":
        return len(pattern) == 1 or any(_matches(parts[skip:], pattern[1:]) for skip in range(len(parts)))
    return fnmatch.fnmatchcase(parts[0], pattern[0]) and _matches(parts[1:], pattern[1:])
