"""Paths and sizes in the forms that callers pass."""

import operator
import os
import re

from .errors import InvalidArgumentError

StrPath = str | os.PathLike[str]


def inner_path(path: StrPath) -> str:
    """Return a path within a dataset as the agent takes it."""
    text = os.fspath(path).strip("/")
    return "" if text == "." else text


def parse_size(size: int | str) -> int:
    """Return the bytes of a size such as 4096, "10GiB" or "10GB"."""
    if not isinstance(size, str):
        return operator.index(size)
    match = re.fullmatch(r"(\d+(?:\.\d+)?) *(?:([kmgtp])(i?b?)|b?)", size.strip().lower())
    if not match or re.search("[KMGTP]b", size):  # Gb may mean bits
        raise InvalidArgumentError(f"{size!r} is not a size", "write it like 4096, 10GiB or 10GB")
    number, prefix, unit = match.groups()
    return int(float(number) * (1000 if unit == "b" else 1024) ** " kmgtp".index(prefix or " "))
