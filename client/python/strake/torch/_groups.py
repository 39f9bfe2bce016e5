"""Files that form one sample, by the rules of WebDataset."""

from __future__ import annotations

from array import array
from collections.abc import Iterable, Iterator
from typing import Any

from .._tree import basename


def split_key(path: str) -> tuple[str, str]:
    """Split a path at the first dot of its name. The field is empty if the file is hidden or has no extension."""
    stem, _, field = basename(path).partition(".")
    return (path[:-len(field) - 1], field.lower()) if stem and field else (path, "")


def endings_of(extensions: Iterable[str] | None) -> tuple[str, ...]:
    """Return the lower-case file name suffixes for the extensions. None and "*" match any name."""
    given = ["*"] if extensions is None else [extensions] if isinstance(extensions, str) else extensions
    return tuple("" if ending == "*" else "." + ending.lower().lstrip("*.") for ending in given)


class Groups:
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
        key, field = split_key(path)
        if not field:
            return False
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

    def has_field(self, fields: Iterable[str]) -> bool:
        return any(field in self._field_numbers for field in fields)

    def files(self, index: int) -> slice:
        return slice(self._bounds[index], self._bounds[index + 1])

    def sample(self, index: int, data: Iterator[bytes | memoryview]) -> dict[str, Any]:
        """Build a sample from the next file contents in data."""
        key = self._keys[self._key_bounds[index]:self._key_bounds[index + 1]].decode()
        return {"__key__": key, **{self._fields[field]: next(data) for field in self._field_of[self.files(index)]}}
