"""The lines and the tar samples of a dataset that has an index of samples."""

from __future__ import annotations

import operator
import os
import struct
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from . import errors
from ._buffer import Buffer
from ._cell import Cell, resolve
from ._connection import CONCURRENT, MAX_RANGES, READ_SAMPLES, STALL, Connection
from ._dataset import BatchReader, encode_request, split_copies
from ._handle import Handle
from ._selection import Names

_ITERATION_BYTES = 4 << 20
_ITERATION_SAMPLES = 1024
_TAR_HEADER_BYTES = 512


class Samples(BatchReader[Any]):
    """The lines of JSONL or text files, or the WebDataset samples of tar files, as a sequence.

    The dataset must have been imported with `strake dataset import --index`. name is a dataset, a
    directory, a file or a pattern, such as "corpus@v1/train/*.jsonl", or a list of these in one dataset.
    The samples of each are in the order of the files' names, and then of their offsets.

    A line is bytes without its ending, and blank lines do not count. A tar sample is a dict from
    extensions to bytes, plus "__key__" and "__url__".

    qos is the QoS class, and timeout bounds the opening and each later call, in seconds. The object
    takes no memory for each sample or file. It can be pickled and used after a fork.
    """

    def __init__(
        self, name: Names, *, qos: str | None = None, timeout: float | None = None, cell: Cell | str | None = None,
    ) -> None:
        resolved = [resolve(one, cell) for one in ([name] if isinstance(name, (str, os.PathLike)) else name)]
        if not resolved:
            raise errors.InvalidArgumentError("the list of files is empty")
        self.cell, tag, _ = resolved[0]
        for other_cell, other_tag, _ in resolved:
            if (other_cell, other_tag) != (self.cell, tag):
                raise errors.InvalidArgumentError(
                    f"{tag} and {other_tag} are different datasets",
                    "open each by itself; strake.torch.Samples can then be added with +",
                )
        self._patterns = [pattern for _, _, pattern in resolved]
        params = {"name": tag, "class": qos, "patterns": self._patterns}
        self._handle = Handle(self.cell, params, method="samples.open", timeout=timeout)
        self._length: int = self._handle.info["samples"]
        self._tar: bool = self._handle.info["tar"]

    def _label(self) -> str:
        return f"{self._handle.name}/{self._patterns[0]}".rstrip("/") + (", ..." if len(self._patterns) > 1 else "")

    def __repr__(self) -> str:
        return f"<strake.Samples {self._label()!r}: {self._length} samples>"

    def __enter__(self) -> Samples:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def close(self) -> None:
        self._handle.close()

    def __len__(self) -> int:
        return self._length

    def __getitem__(self, index: int | slice) -> Any:
        if isinstance(index, slice):
            return self.read_batch(range(self._length)[index])
        return self.read_batch([index])[0]

    def __iter__(self) -> Iterator[Any]:
        first, count = 0, 1
        while first < self._length:
            yield from self[first:first + count]
            first += count
            count = min(2 * count, _ITERATION_SAMPLES, 1 + _ITERATION_BYTES // self._mean)

    def read_batch(self, indices: Iterable[int], *, stall: bool = False) -> list[Any]:
        """Read many samples at once. stall counts the call's duration as time that training waited for data."""
        self._handle.check_open()
        numbers, flags = self._numbers(indices), CONCURRENT | (STALL if stall else 0)
        samples = []
        with self._handle.bounded("read"):
            for first in range(0, len(numbers), MAX_RANGES):
                samples += self._read_copies(numbers[first:first + MAX_RANGES], flags)
        return samples

    def locate(self, index: int) -> tuple[str, int]:
        """Return the path of the file that holds a sample, and the sample's offset in that file."""
        place = self._handle.call("samples.locate", sample=self._numbers([index])[0])
        return place["path"], place["offset"]

    def _numbers(self, indices: Iterable[int]) -> list[int]:
        """Return indices as positions from the start."""
        numbers = list(map(operator.index, indices))
        lowest, highest = min(numbers, default=0), max(numbers, default=0)
        for index in lowest, highest:
            if not -self._length <= index < self._length:
                raise errors.OutOfRangeError(f"{self._label()} has {self._length} samples, and none has index {index}")
        return numbers if lowest >= 0 else [number % self._length for number in numbers]

    def _unpack(self, buffer: Buffer, at: int, reply: bytes) -> list[Any]:
        if not self._tar:
            return split_copies(buffer, at, reply)
        # The reply has a count, that many numbers, and strings. The agent's protocol describes them.
        (count,) = struct.unpack_from("<Q", reply)
        numbers = iter(struct.unpack_from(f"<{count}Q", reply, 8))
        strings = iter(reply[8 + 8 * count:].decode(errors="surrogateescape").split("\0"))
        samples = []
        for fields in numbers:
            path, key = next(strings), next(strings)
            sample: dict[str, Any] = {"__key__": key, "__url__": f"strake://{self._handle.name}/{path}"}
            for _ in range(fields):
                start, end = next(numbers), next(numbers)
                sample[next(strings)] = buffer[at + start:at + end]
            samples.append(sample)
        return samples

    def _size(self, samples: Sequence[Any]) -> int:
        if not self._tar:
            return sum(map(len, samples))
        return sum(_TAR_HEADER_BYTES + len(field) for sample in samples for field in sample.values())

    def _read_large(self, number: int, flags: int) -> Any:
        size = self._handle.call("samples.locate", sample=number)["size"]

        def request(connection: Connection, handle: int) -> Any:
            with Buffer(size) as buffer:
                body = encode_request([number], 0, size)
                _, reply = self._handle.send(connection, handle, READ_SAMPLES, body, buffer, flags)
                return self._unpack(buffer, 0, reply)[0]

        return self._handle.run(request)
