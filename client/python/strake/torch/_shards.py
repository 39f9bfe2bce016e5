"""An iterable dataset over WebDataset shards."""

from __future__ import annotations

import functools
import itertools
import operator
import os
import random
import sys
import zlib
from collections.abc import Callable, Iterable, Iterator
from typing import Any, NamedTuple

import torch
from torch.utils.data import IterableDataset, get_worker_info

from .. import _tar, errors
from .._cell import Cell, whole_call
from .._diagnostics import warn
from .._file import File
from .._frameworks.accelerate import calling_prepared, hidden_by_thread
from .._frameworks.job import process_group
from .._handle import integer
from .._selection import Names, select_files
from . import _parcel
from ._accelerate import Division
from ._batched import transformed
from ._counter import EpochCounter
from ._epoch import Epoch
from ._groups import endings_of, split_key
from ._passes import Passes
from ._shard_pass import ShardPass, Start

Sample = dict[str, Any]

_UNKNOWN = -1  # the count of a shard that no worker has read to its end


class _Reader(NamedTuple):
    """The position of one worker in the job."""

    ranks: int
    rank: int
    workers: int
    worker: int


class ShardDataset(IterableDataset[Any]):
    """The samples in tar files, divided among the ranks and their DataLoader workers so that each is seen once.

    name is a tar file, a directory of them, a pattern such as "laion@v1/train-{000..127}.tar", or a
    list of these. A sample is a dict from extensions to bytes, plus "__key__" and "__url__", passed
    through transform. extensions keeps only some of a sample's files.

    shuffle is the number of samples that each worker mixes in a buffer; any but 0 also shuffles the
    shards. The order depends on seed and set_epoch. On a single rank, each pass otherwise has the next epoch.

    With samples_per_rank, every rank yields exactly that many in a pass, and samples are left out or
    repeated to fit. num_replicas and rank then default to those of the process group, else to WORLD_SIZE and RANK.
    Without it, a job of several ranks must pass them. In a loader that Accelerate has prepared, the dataset
    needs neither: it yields the samples of all ranks, and Accelerate divides them.
    """

    _inherited_division: Division | None = None  # from the prepared loader that pickled it for a worker
    _data: list[str | None] = []  # the ID of the data that holds each shard; empty in an earlier release's pickle
    _epoch_counter = EpochCounter()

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
            self._data = [shard._handle.data_id() for shard in self._shards]
        self._strake_cell = self._shards[0]._handle.cell
        self._passes = Passes()
        self._counts = self._unknown_counts()

    def _unknown_counts(self) -> torch.Tensor:
        """Return a cache of each shard's number of samples, which all workers and epochs share."""
        counts = torch.full((len(self._shards),), _UNKNOWN, dtype=torch.int64, device="cpu")
        counts.share_memory_()
        return counts

    def __getstate__(self) -> dict[str, Any]:
        # A spawned worker has neither the process group nor the loader.
        inherited = {"_inherited": process_group() or self._inherited, "_inherited_division": self._division()}
        return {**vars(self), **inherited}

    def __setstate__(self, state: dict[str, Any]) -> None:
        vars(self).update(state)
        if "_counts" not in state:  # pickled by an earlier release
            self._counts = self._unknown_counts()
        if "_passes" not in state:
            self._passes = Passes(int(state["_epoch"]))
        self._counts.share_memory_()

    @property
    def shards(self) -> list[str]:
        """The names of the tar files."""
        return [shard.name for shard in self._shards]

    @property
    def epoch(self) -> int:
        return self._passes.epoch

    def set_epoch(self, epoch: int) -> None:
        """Select the order of the next pass. All ranks must set the same epoch, and not during a pass."""
        self._epoch_counter = self._epoch_counter.after_set_epoch(operator.index(epoch))
        self._passes.choose(self._epoch_counter.epoch)

    def __len__(self) -> int:
        if self.samples_per_rank is None:
            raise TypeError("a ShardDataset has a length only if samples_per_rank is given")
        return self._length(self.samples_per_rank, self._division())

    def __bool__(self) -> bool:
        return True

    def __iter__(self) -> Iterator[Any]:
        division = self._division()
        ranks, rank = (1, 0) if division else self._own_division()
        info = get_worker_info()
        workers, worker = (1, 0) if info is None else (info.num_workers, info.id)
        shards = [(shard.name.partition("@")[2].partition("/")[2], shard.size) for shard in self._shards]
        options = self._endings, self.shuffle, self.samples_per_rank, ranks, workers
        layouts = [_checksum(shards, *options)]  # that of release 0.6.0, and of its agent
        if self._data and all(self._data):
            layouts.insert(0, _checksum(self._data, shards, *options))
        return ShardPass(
            functools.partial(self._samples, _Reader(ranks, rank, workers, worker), division), self._transformed,
            seed=self.seed, passes=self._passes, shuffled=bool(self.shuffle), layouts=layouts,
            dispatched=bool(division and division.dispatched), worker=None if info is None else worker,
            divided=ranks > 1,
        )

    def _follow(self, workers: int) -> Callable[[int], None]:
        """Begin a pass in the process of a DataLoader that has workers. See Passes.follow."""
        return self._passes.follow(workers, divided=self._division() is None and self._own_division()[0] > 1)

    def _own_division(self) -> tuple[int, int]:
        """Return the number of ranks and this rank, for a pass that Accelerate does not seem to divide."""
        ranks, rank = self._given or process_group() or self._inherited or _launcher_ranks()
        if ranks > 1 and hidden_by_thread(self):
            raise errors.InvalidArgumentError(
                f"a wrapper reads the ShardDataset in a thread, where it selects 1/{ranks} of the samples, which "
                "Accelerate divides again", "pass num_replicas=1, rank=0",
            )
        if ranks > 1 and self._given is None and self.samples_per_rank is None:
            raise errors.InvalidArgumentError(
                f"the job has {ranks} ranks, and the ShardDataset cannot tell whether all of them read it",
                f"to divide the samples, pass samples_per_rank, or num_replicas={ranks} and each process's rank; "
                "to read all samples on one rank, pass num_replicas=1, rank=0",
            )
        return ranks, rank

    def _samples(self, reader: _Reader, division: Division | None, start: Start) -> Iterator[Sample]:
        ranks, rank, workers, worker = reader
        order = f"{start.seed} {start.epoch}"
        length = None if self.samples_per_rank is None else self._length(self.samples_per_rank, division)
        epoch = Epoch(
            name=f"{self._shards[0].name} and the other shards", sizes=[shard.size for shard in self._shards],
            read=self._read_and_count, count=self._count, estimate=self._estimate, warn=warn, ranks=ranks,
            workers=workers, seed=order if self.shuffle else None, samples_per_rank=length,
            batch=self._batch(division, start.batch),
        )
        samples = epoch.samples(rank, worker)
        if division and division.resumes_after and length is None:
            samples = self._check_resume(samples, division.resumes_after)
        if self.shuffle:
            samples = _shuffle(samples, self.shuffle, random.Random(f"{order} {rank} {worker}"))
        return samples

    def _transformed(self, sample: Sample) -> Any:
        return transformed(self.transform, sample, lambda: f"{sample.get('__key__')} of {sample.get('__url__')}")

    def _division(self) -> Division | None:
        """Return how Accelerate divides the samples, if it does so in place of the dataset."""
        replicas = (self._given or process_group() or _launcher_ranks())[0]
        prepared = calling_prepared(replicas)
        if prepared is None:
            return self._inherited_division
        return prepared.division if prepared.division.replaces(replicas, self._given is not None) else None

    def _length(self, per_rank: int, division: Division | None) -> int:
        """Return the length of a pass, which under Accelerate has the samples of all ranks."""
        if division is None:
            return per_rank
        return min(per_rank * (self._given[0] if self._given else division.ranks), sys.maxsize)

    def _batch(self, division: Division | None, of_loader: int) -> int:
        """Return the size of the batches that workers must fill.

        A loader's length allows for only one partial batch, and trainers end an epoch there. Without
        a length, partial batches matter only if Accelerate divides them among several ranks.
        """
        if self.samples_per_rank is not None:
            return division.batch if division else of_loader
        return division.batch if division and division.ranks > 1 else 1

    def _check_resume(self, samples: Iterator[Sample], resumes_after: int) -> Iterator[Sample]:
        """Fail if a resume skips past the end.

        If the dataset has no length, Trainer assumes that all its steps belong to epoch 0.
        """
        yield from samples
        counts = self._counts.tolist()
        if _UNKNOWN not in counts and sum(counts) <= resumes_after:
            raise errors.InvalidArgumentError(
                f"the resume skips more than {resumes_after} samples of an epoch of {sum(counts)}, so it has lost "
                "its place", "give the ShardDataset samples_per_rank, so that Trainer can count epochs",
            )

    def _count(self, shard: int) -> int:
        known = int(self._counts[shard])
        return sum(1 for _ in self._read_and_count(shard)) if known == _UNKNOWN else known

    def _estimate(self, shard: int) -> int:
        """Extrapolate from the start of a large shard, even if its count is known, because all workers must agree."""
        if self._shards[shard].size < _tar.READ_BYTES:
            return self._count(shard)
        paths, fraction = _tar.head(self._shards[shard], self._wanted)
        return round(sum(1 for _ in itertools.groupby(split_key(path)[0] for path in paths)) / fraction)

    def _wanted(self, path: str) -> bool:
        return bool(split_key(path)[1]) and path.lower().endswith(self._endings)

    def _read_and_count(self, shard: int) -> Iterator[Sample]:
        count = 0
        for count, sample in enumerate(self._read(self._shards[shard]), 1):
            yield sample
        with torch.inference_mode():  # allows the write whichever mode the dataset was created in
            self._counts[shard] = count

    def _read(self, shard: File) -> Iterator[Sample]:
        _parcel.use_in_worker()
        members = _tar.members(shard, self._wanted)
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


def _checksum(*values: object) -> int:
    return zlib.crc32(repr(values).encode())


def _launcher_ranks() -> tuple[int, int]:
    """Return the number of ranks and the rank that torchrun has put into the environment, or a single rank."""
    ranks, rank = os.environ.get("WORLD_SIZE", ""), os.environ.get("RANK", "")
    return (int(ranks), int(rank)) if ranks.isdigit() and rank.isdigit() and int(rank) < int(ranks) else (1, 0)


def _shuffle(samples: Iterator[Sample], size: int, generator: random.Random) -> Iterator[Sample]:
    buffer = list(itertools.islice(samples, size))
    for sample in samples:
        at = generator.randrange(size)
        yield buffer[at]
        buffer[at] = sample
    generator.shuffle(buffer)
    yield from buffer
