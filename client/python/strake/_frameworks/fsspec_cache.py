"""Keeps fsspec's caching wrappers from serving data that strake does not hold.

By default the wrappers never check a copy against its source, and they give the source no way to
ask for that. So two of their methods are wrapped, with no effect on other file systems. Each copy
gets a stamp: a file that holds the ukey of its source.
"""

from __future__ import annotations

import contextlib
import fcntl
import functools
import os
from collections.abc import Callable
from pathlib import Path
from typing import Any

from fsspec.implementations import cached

from .. import errors


def install(target: type) -> None:
    """Change how the wrappers treat the file systems of one class."""
    def wrap(original: Callable[..., Any], ours: Callable[..., Any]) -> Callable[..., Any]:
        @functools.wraps(original)
        def method(cache: Any, *args: Any, **options: Any) -> Any:
            if isinstance(cache.fs, target):
                return ours(original, cache, *args, **options)
            return original(cache, *args, **options)

        return method

    for wrapper in cached.CachingFileSystem, cached.WholeFileCacheFileSystem, cached.SimpleCacheFileSystem:
        for name, ours in ("_open", _open), ("_check_file", _check_file):
            if name in vars(wrapper) and hasattr(cached, "CacheMetadata"):  # since fsspec 2023.9
                setattr(wrapper, name, wrap(vars(wrapper)[name], ours))


def invalidate(local: str) -> None:
    """If a local file is a wrapper's cached copy, make the wrapper fetch it again."""
    with contextlib.suppress(OSError):
        _stamp_of(Path(local)).unlink()


def _stamp_of(copy: Path) -> Path:
    return copy.parent / ".strake-stamps" / copy.name


def _open(original: Callable[..., Any], cache: Any, path: str, mode: str = "rb", *args: Any, **options: Any) -> Any:
    if "r" in mode and "+" in mode:  # the wrapper would write only to its copy
        return cache.fs._open(cache._strip_protocol(path), mode, *args, **options)
    return original(cache, path, mode, *args, **options)


def _check_file(original: Callable[..., Any], cache: Any, path: str) -> Any:
    cache._check_cache()
    name = cache._strip_protocol(path)
    key, is_writable = cache.fs._key(name, while_written="open"), os.access(cache.storage[-1], os.W_OK)
    for directory in cache.storage[:-1] if is_writable else cache.storage:
        _refuse_if_stale(Path(directory, cache._mapper(name)), name, key)
    if is_writable:
        _evict_if_stale(cache, name, key)
    return original(cache, path)


def _refuse_if_stale(copy: Path, path: str, key: str) -> None:
    """Check a copy in a directory that the wrapper only reads."""
    stamp = _stamp_of(copy)
    if copy.exists() and stamp.exists() and stamp.read_text() != key:
        raise errors.ConflictError(
            f"the read-only cache {copy.parent} has an outdated copy of {path}",
            "read the file once with that directory as a writable cache, or leave the directory out",
        )


def _evict_if_stale(cache: Any, path: str, key: str) -> None:
    copy = Path(cache.storage[-1], cache._mapper(path))
    has_blocks = not isinstance(cache, cached.WholeFileCacheFileSystem)
    _stamp_of(copy).parent.mkdir(exist_ok=True)
    with open(_stamp_of(copy), "a+") as stamp:
        with contextlib.suppress(OSError):  # some file systems have no locks
            fcntl.flock(stamp, fcntl.LOCK_EX)  # otherwise one worker could evict what another has just fetched
        stamp.seek(0)
        if stamp.read() != key:
            if has_blocks and copy.exists():
                _forget_blocks(cache, path)
            copy.unlink(missing_ok=True)
            stamp.truncate(0)
            stamp.write(key)
        elif has_blocks and cache._metadata.cached_files[-1].get(path, {}).get("uid", key) != key:
            cache.load_cache()  # another wrapper has replaced the copy


def _forget_blocks(cache: Any, path: str) -> None:
    cache.load_cache()
    if cache._metadata.cached_files[-1].pop(path, None):
        Path(cache.storage[-1], "cache").unlink(missing_ok=True)  # saving would merge the old blocks back in
        cache.save_cache()
