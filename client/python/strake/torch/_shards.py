"""An iterable dataset over WebDataset shards."""

from __future__ import annotations

import itertools
import operator
import os
import random
from collections.abc import Callable, Iterable, Iterator
from typing import Any, NamedTuple

import torch
from torch.utils.data import IterableDataset, get_worker_info

from .. import _tar, errors
from .._cell import Cell, whole_call
from .._file import File
from .._handle import integer
from .._selection import Names, select_files
from ._batched import transformed
from ._groups import endings_of, split_key
from ._job import process_group

Sample = dict[str, Any]


class _Part(NamedTuple):
    """Every step-th sample of a shard, beginning with sample first."""

    shard: File
    first: int = 0
    step: int = 1


class ShardDataset(IterableDataset[Any]):
    """The samples in tar files, divided among the ranks and their DataLoader workers so that each is seen once.

    name is a tar file, a directory of them, a pattern such as "laion@v1/train-{000..127}.tar", or a
    list of these. A sample is a dict from extensions to bytes, plus "__key__" and "__url__", passed
    through transform. extensions keeps only some of a sample's files.

    shuffle is the number of samples that each worker mixes in a buffer; any but 0 also shuffles the
    shards. The order depends on seed and set_epoch. With samples_per_rank, every rank yields exactly
    that many in a pass, and repeats its share if it has fewer. num_replicas and rank default to those
    of the process group, else to WORLD_SIZE and RANK.
    """

    def __init__(
        self, name: Names, transform: Callable[[Any], Any] | None = None, *, extensions: Iterable[str] | None = None,
        shuffle: int = 0, seed: int = 0, samples_per_rank: int | None = None, num_replicas: int | None = None,
        rank: int | None = None, qos: str | None = None, timeout: float | None = None, cell: Cell | str | None = None,
    ) -> None:
        if (num_replicas is None) != (rank is None):
            raise errors.InvalidArgumentError("num_replicas and rank must be given together")
        if num_replicas is not None and rank is not None and not 0 <= rank < num_replicas:
            raise errors.InvalidArgumentError(f"rank {rank} is not one of {num_replicas} ranks")
        self.transform, self.seed = transform, operator.index(seed)
        self.shuffle = 1000 if shuffle is True else integer("shuffle", shuffle)
        self.samples_per_rank = None if samples_per_rank is None else integer("samples_per_rank", samples_per_rank)
        self._given = None if num_replicas is None or rank is None else (num_replicas, rank)
        self._inherited: tuple[int, int] | None = None  # the process group of the process that pickled it
        self._endings = endings_of(extensions)
        with whole_call("open shards", cell, timeout):
            self._shards = select_files(name, _tar.ENDINGS, qos, timeout, cell)
        self._strake_cell = self._shards[0]._handle.cell
        # It is in shared memory, so that set_epoch reaches persistent workers.
        self._epoch = torch.zeros((), dtype=torch.int64, device="cpu").share_memory_()

    def __getstate__(self) -> dict[str, Any]:
        return {**vars(self), "_inherited": process_group() or self._inherited}  # a spawned worker has no group

    def __setstate__(self, state: dict[str, Any]) -> None:
        vars(self).update(state)
        self._epoch.share_memory_()

    @property
    def shards(self) -> list[str]:
        """The names of the tar files."""
        return [shard.name for shard in self._shards]

    @property
    def epoch(self) -> int:
        return int(self._epoch)

    def set_epoch(self, epoch: int) -> None:
        """Select the order of the next pass. All ranks must set the same epoch, and not during a pass."""
        self._epoch.fill_(operator.index(epoch))

    def __len__(self) -> int:
        if self.samples_per_rank is None:
            raise TypeError("a ShardDataset has a length only if samples_per_rank is given")
        return self.samples_per_rank

    def __bool__(self) -> bool:
        return True

    def __iter__(self) -> Iterator[Any]:
        ranks, rank = self._given or process_group() or self._inherited or _launcher_ranks()
        info = get_worker_info()
        workers, worker = (1, 0) if info is None else (info.num_workers, info.id)
        parts, order = [_Part(shard) for shard in self._shards], f"{self.seed} {self.epoch}"
        if self.shuffle:
            random.Random(order).shuffle(parts)
        of_rank = _divide(parts, ranks, rank)
        mine = _divide(of_rank, workers, worker)
        samples = self._samples(mine)
        if self.samples_per_rank is not None:
            quota = len(range(worker, self.samples_per_rank, workers))
            samples = itertools.islice(self._repeat(mine, of_rank, parts), quota)
        if self.shuffle:
            samples = _mix(samples, self.shuffle, random.Random(f"{order} {rank} {worker}"))
        return (transformed(self.transform, s, lambda: f"{s.get('__key__')} of {s.get('__url__')}") for s in samples)

    def _repeat(self, *choices: list[_Part]) -> Iterator[Sample]:
        """Yield the samples of the first choice that has any, without end."""
        for parts in choices:
            while (first := next(samples := self._samples(parts), None)) is not None:
                yield first
                yield from samples
        raise errors.InvalidArgumentError(f"{self.shards[0]} and the other shards have no samples")

    def _samples(self, parts: list[_Part]) -> Iterator[Sample]:
        for shard, first, step in parts:
            yield from itertools.islice(self._read(shard), first, None, step)

    def _read(self, shard: File) -> Iterator[Sample]:
        members = _tar.members(shard, lambda path: bool(split_key(path)[1]) and path.lower().endswith(self._endings))
        keys: dict[str, set[str]] = {}  # concatenated archives may use a key again, with the same fields
        for key, files in itertools.groupby(members, lambda member: split_key(member[0])[0]):
            sample: Sample = {"__key__": key, "__url__": f"strake://{shard.name}"}
            for path, data in files:
                field = split_key(path)[1]
                if field in sample or key in keys and field not in keys[key]:
                    raise errors.InvalidArgumentError(
                        f"{shard.name}: {path} occurs twice, or apart from the other files of its sample",
                        "pack it with `tar --sort=name`, or import it as a source and use Dataset(..., group=True)",
                    )
                sample[field] = data
            keys[key] = set(sample)
            yield sample
        if not keys and self._endings != ("",):
            raise errors.InvalidArgumentError(f"{shard.name} has no files with the extensions {self._endings}")


def _launcher_ranks() -> tuple[int, int]:
    """Return the number of ranks and the rank that torchrun has put into the environment, or a single rank."""
    ranks, rank = os.environ.get("WORLD_SIZE", ""), os.environ.get("RANK", "")
    return (int(ranks), int(rank)) if ranks.isdigit() and rank.isdigit() and int(rank) < int(ranks) else (1, 0)


def _divide(parts: list[_Part], readers: int, reader: int) -> list[_Part]:
    """Return one reader's share. If there are more readers than parts, several take turns at the samples of one."""
    if len(parts) >= readers:
        return parts[reader::readers]
    turn, n = divmod(reader, len(parts))
    shard, first, step = parts[n]
    return [_Part(shard, first + turn * step, step * len(range(n, readers, len(parts))))]


def _mix(samples: Iterator[Sample], size: int, generator: random.Random) -> Iterator[Sample]:
    buffer = list(itertools.islice(samples, size))
    for sample in samples:
        at = generator.randrange(size)
        yield buffer[at]
        buffer[at] = sample
    generator.shuffle(buffer)
    yield from buffer
