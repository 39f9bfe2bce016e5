"""Turns `strakefs://NAME[@SNAPSHOT]/PATH` into the agent's parameters. It does not need fsspec."""

from __future__ import annotations

import base64
import os
import re
from collections.abc import Callable, Iterator

from . import errors
from ._cell import Record


def is_url(name: str) -> bool:
    return name.startswith("strakefs:/")


def strip_protocol(url: str) -> str:
    text = re.sub("^strakefs:/*", "", url)  # pathlib drops one of the slashes
    return "/".join(part for part in text.split("/") if part not in ("", "."))


def default_tenant() -> str | None:
    return os.environ.get("STRAKE_TENANT", "").strip() or None


def params(url: str, tenant: str | None, qos: str | None) -> Record:
    name, _, inner = strip_protocol(url).partition("/")
    if not name:
        raise errors.InvalidArgumentError("the path names no file system", "write strakefs://NAME/PATH")
    if "\0" in inner:
        raise errors.InvalidArgumentError(f"{inner!r} has a null character")
    encoded = base64.b64encode(os.fsencode(inner)).decode()
    return {"name": f"{tenant}/{name}" if tenant else name, "path": encoded, "class": qos}


def entries(read_page: Callable[[str | None], Record]) -> Iterator[tuple[str, Record]]:
    """Yield the names and the entries of a directory. read_page calls fs.readdir with its argument as "after"."""
    page: Record = {"more": True, "entries": [{"name": None}]}
    while page["more"]:
        page = read_page(page["entries"][-1]["name"])
        for entry in page["entries"]:
            yield os.fsdecode(base64.b64decode(entry["name"])), entry
