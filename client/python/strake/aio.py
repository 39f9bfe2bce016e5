"""Files and datasets for asyncio.

    async with strake.aio.open("weights@v3") as f:
        parts = await asyncio.gather(f.pread(0, 4096), f.pread(1 << 20, 4096))

Requests run on the event loop's default executor, which bounds how many are in flight. The
methods take the same arguments as those of strake.File and strake.Dataset. A canceled call
that uses the caller's buffer or changes something returns only when its request has ended. Other
reads return at once, but keep their thread until then. A timeout bounds both.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
from collections.abc import Callable, Coroutine, Generator, Iterable
from typing import Any, TypeVar

from . import _dataset, _file
from ._values import StrPath

T = TypeVar("T")
Opened = TypeVar("Opened", bound="File | Dataset")


async def _run(function: Callable[..., T], *args: Any, **options: Any) -> T:
    future = asyncio.get_running_loop().run_in_executor(None, functools.partial(function, *args, **options))
    try:
        return await asyncio.shield(future)
    except asyncio.CancelledError:
        while not future.done():
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.wait([future])
        raise


async def _fetch(function: Callable[..., T], *args: Any, **options: Any) -> T:
    """Run a function without side effects, so that a cancellation returns at once, even in an outage."""
    return await asyncio.get_running_loop().run_in_executor(None, functools.partial(function, *args, **options))


class _Opening(Coroutine[Any, Any, Opened]):
    """A coroutine that opens something, and that `async with` also accepts."""

    def __init__(self, coroutine: Coroutine[Any, Any, Opened]) -> None:
        self._coroutine: Coroutine[Any, Any, Opened] = coroutine

    def __await__(self) -> Generator[Any, None, Opened]:
        return self._coroutine.__await__()

    def send(self, value: Any) -> Any:
        return self._coroutine.send(value)

    def throw(self, *exception: Any) -> Any:
        return self._coroutine.throw(*exception)

    def close(self) -> None:
        self._coroutine.close()

    async def __aenter__(self) -> Opened:
        self._opened: Opened = await self._coroutine
        return self._opened

    async def __aexit__(self, *exception: object) -> None:
        await self._opened.close()


def open(name: StrPath, mode: str = "rb", **options: Any) -> _Opening[File]:
    """Open a file as strake.open does. Use the result with `await` or `async with`."""
    return _Opening(_run(lambda: File(_file.open(name, mode, **options))))


def open_dataset(name: StrPath, **options: Any) -> _Opening[Dataset]:
    """Open a dataset as strake.Dataset does. Use the result with `await` or `async with`."""
    return _Opening(_run(lambda: Dataset(_dataset.Dataset(name, **options))))


class File:
    """A strake.File whose I/O is awaitable."""

    def __init__(self, file: _file.File) -> None:
        self.sync = file

    async def __aenter__(self) -> File:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()

    @property
    def size(self) -> int:
        return self.sync.size

    def tell(self) -> int:
        return self.sync.tell()

    async def seek(self, offset: int, whence: int = 0) -> int:
        return await _run(self.sync.seek, offset, whence)

    async def read(self, size: int = -1) -> bytes:
        return await _run(self.sync.read, size)

    async def readinto(self, buffer: Any) -> int:
        return await _run(self.sync.readinto, buffer)

    async def pread(self, offset: int, length: int, **options: Any) -> bytes:
        return await _fetch(self.sync.pread, offset, length, **options)

    async def preadinto(self, offset: int, buffer: Any, **options: Any) -> int:
        return await _run(self.sync.preadinto, offset, buffer, **options)

    async def readv(self, ranges: Iterable[tuple[int, int]], into: Any = None, **options: Any) -> list[Any]:
        return await (_fetch if into is None else _run)(lambda: self.sync.readv(ranges, into, **options))

    async def write(self, data: Any) -> int:
        return await _run(self.sync.write, data)

    async def pwrite(self, offset: int, data: Any, **options: Any) -> int:
        return await _run(self.sync.pwrite, offset, data, **options)

    async def flush(self) -> None:
        await _run(self.sync.flush)

    async def close(self) -> None:
        await _run(self.sync.close)


class Dataset:
    """A strake.Dataset whose reads are awaitable."""

    def __init__(self, dataset: _dataset.Dataset) -> None:
        self.sync = dataset

    async def __aenter__(self) -> Dataset:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()

    def __len__(self) -> int:
        return len(self.sync)

    async def name(self, index: int) -> str:
        return await _fetch(self.sync.name, index)

    async def read(self, path: StrPath) -> bytes:
        return await _fetch(self.sync.read, path)

    async def read_batch(self, indices: Iterable[int], into: Any = None) -> list[Any]:
        return await (_fetch if into is None else _run)(lambda: self.sync.read_batch(indices, into))

    async def close(self) -> None:
        await _run(self.sync.close)
