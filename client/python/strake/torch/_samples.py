"""A map-style dataset of the samples inside JSONL, text and tar files."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from torch.utils.data import get_worker_info

from .. import _samples
from .._cell import Cell
from .._selection import Names
from ._batched import BatchedDataset, transformed
from ._data import _being_timed


class Samples(BatchedDataset):
    """The lines of JSONL or text files, or the WebDataset samples of tar files. A DataLoader reads each batch at once.

    The dataset must have been imported with `strake dataset import --index`. name is as for strake.Samples,
    such as "corpus@v1/train/*.jsonl". A line is bytes without its ending. A tar sample is a dict from
    extensions to bytes, plus "__key__" and "__url__". Each is passed through transform.

    The sampler alone decides on the order and on each rank's share, as with any map-style dataset.
    """

    def __init__(
        self, name: Names, transform: Callable[[Any], Any] | None = None, *, qos: str | None = None,
        timeout: float | None = None, cell: Cell | str | None = None,
    ) -> None:
        self.transform = transform
        self._source = _samples.Samples(name, qos=qos, timeout=timeout, cell=cell)
        self._strake_cell = self._source.cell

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self._source._label()!r}: {len(self)} samples>"

    def __len__(self) -> int:
        return len(self._source)

    def locate(self, index: int) -> tuple[str, int]:
        """Return the path of the file that holds a sample, and the sample's offset in that file."""
        return self._source.locate(index)

    def _data_version(self) -> object:
        return self._source._handle.info["id"], self._source._patterns

    def _identity(self) -> str | None:
        return self._source._handle.data_id()

    def _read(self, indices: Sequence[int]) -> list[Any]:
        samples = self._source.read_batch(indices, stall=get_worker_info() is None and not _being_timed.get())
        if self.transform is None:
            return samples
        return [
            transformed(self.transform, sample, lambda: self._describe(index))
            for index, sample in zip(indices, samples)
        ]

    def _describe(self, index: int) -> str:
        path, offset = self.locate(index)
        return f"sample {index}, at byte {offset} of {path}"
