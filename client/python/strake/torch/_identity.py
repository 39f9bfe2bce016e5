"""Identifies the sequence of samples in a dataset, through subsets, sums and wrappers."""

from __future__ import annotations

import hashlib
from array import array
from collections.abc import Iterator, Sequence, Sized
from typing import Any

import torch.utils.data

from ._batched import PLAIN_DATASETS, BatchedDataset, datasets_in, wrapped_by


def digest(*values: object) -> str:
    return hashlib.blake2b(repr(values).encode(), digest_size=16).hexdigest()


def digest_of_numbers(numbers: Any) -> str:
    """Return the same digest for equal sequences of integers, whether each is a range, a list, an array or a tensor."""
    if not isinstance(numbers, range):
        stored = array("q", numbers.tolist() if hasattr(numbers, "numel") else numbers)
        step = stored[1] - stored[0] if len(stored) > 1 else 1
        numbers = range(stored[0], stored[-1] + step, step) if stored and step else range(0)
        if len(numbers) != len(stored) or array("q", numbers) != stored:
            return hashlib.blake2b(stored, digest_size=16).hexdigest()
    return digest(len(numbers), *numbers[:2])


def identity_of(dataset: object) -> str | None:
    """Return a digest that is the same for all copies of the data. Parts that are not in strake add only their length.

    Return None if no part is in strake, or if the agent runs release 0.6.0, which cannot identify one.
    """
    own = {
        id(layer): layer._identity() if isinstance(layer, BatchedDataset) else layer._handle.data_id()
        for layer in datasets_in(dataset) if isinstance(layer, (BatchedDataset, *PLAIN_DATASETS))
    }
    return _describe(dataset, own) if own and all(own.values()) else None


def _describe(dataset: object, known: dict[int, str | None]) -> str | None:
    if id(dataset) in known:
        return known[id(dataset)]
    known[id(dataset)] = None  # a wrapper may refer to itself
    found = None
    if isinstance(dataset, torch.utils.data.ConcatDataset):
        parts = [(_describe(part, known), len(part)) for part in _parts(dataset.datasets)]
        if any(identity for identity, _ in parts):
            found = parts[0][0] if len(parts) == 1 else digest(parts)
    elif isinstance(dataset, torch.utils.data.Subset):
        if inner := _describe(dataset.dataset, known):
            found = digest(inner, digest_of_numbers(dataset.indices))
    elif inners := [inner for layer in wrapped_by(dataset) if (inner := _describe(layer, known))]:
        found = inners[0] if len(set(inners)) == 1 else digest(inners)
    known[id(dataset)] = found
    return found


def _parts(datasets: Sequence[Any]) -> Iterator[Sized]:
    for dataset in datasets:
        if isinstance(dataset, torch.utils.data.ConcatDataset):
            yield from _parts(dataset.datasets)
        else:
            yield dataset
