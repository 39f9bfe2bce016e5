"""Measures the index of samples, in a throwaway cell of six chunk server processes with TLS.

Run it with `make bench-samples`. All reads come from the disk: the servers have no read cache, and each run
opens its dataset anew, so the agent has none of its index. The cases alternate, and each figure is a median.
Fetched bytes are all traffic on the loopback interface, so run nothing else. It prints JSON.
"""

import argparse
import concurrent.futures
import contextlib
import functools
import io
import itertools
import json
import multiprocessing
import os
import random
import resource
import statistics
import sys
import tarfile
import tempfile
import time
import warnings
from array import array
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from torch.utils.data import DataLoader, Dataset

import strake.torch
from bench_trainer import BATCH, MIB, SAMPLE_BYTES, command, evicted, positive, start_cell
from local_cell import wait_until

FORK = multiprocessing.get_context("fork")
SHARD_SAMPLES = 1000
LINE_BYTES = 2000  # on average
SHORT_FILES = 1000
MIXED_SAMPLES = 10**10

Figures = dict[str, float]


def compare(cases: dict[str, Callable[[], Figures]], rounds: int) -> dict[str, Any]:
    """Run the cases in turn, each in a new process, and return their medians."""
    runs: dict[str, list[Figures]] = {name: [] for name in cases}
    for _, name in itertools.product(range(rounds), cases):
        with concurrent.futures.ProcessPoolExecutor(1, FORK) as process:
            runs[name].append(process.submit(cases[name]).result())
        print(name, runs[name][-1], file=sys.stderr)
    return {
        name: {key: round(statistics.median(run[key] for run in results), 3) for key in results[0]}
        for name, results in runs.items()
    }


def ratio(results: dict[str, Any], case: str, baseline: str, key: str) -> float:
    return float(round(results[case][key] / results[baseline][key], 3))


def store(name: str, source: Path, *flags: str) -> Any:
    """Import a dataset, and wait until the cell is idle again."""
    os.sync()
    with evicted(source):
        result = command("dataset", "import", name, str(source), *flags)
    wait_until(lambda: command("dataset", "show", name).get("digest"), "the cell has computed the digest")
    return result


def loopback_bytes() -> int:
    return int(Path("/proc/net/dev").read_text().split(" lo:")[1].split()[0])


def timed(samples: int, read: Callable[[], int]) -> Figures:
    fetched, began = loopback_bytes(), time.perf_counter()
    size = read()
    seconds, fetched = time.perf_counter() - began, loopback_bytes() - fetched
    return {"samples_per_s": samples / seconds, "mib_per_s": size / MIB / seconds, "fetched_per_byte": fetched / size}


def total_length(batch: Sequence[bytes]) -> int:
    return sum(map(len, batch))


def epoch(open_dataset: Callable[[], Any], workers: int, pass_bytes: bool = False) -> Figures:
    """Time a shuffled epoch. Unless pass_bytes is set, the workers send only a batch's size to the main process."""
    data = open_dataset()
    collate = None if pass_bytes else total_length
    loader = DataLoader(data, BATCH, True, num_workers=workers, collate_fn=collate, multiprocessing_context=FORK)
    return timed(len(data), lambda: sum(map(total_length, loader) if pass_bytes else loader))


def image_of(sample: dict[str, bytes]) -> bytes:
    return sample["jpg"]


def bench_tar(work: Path, options: argparse.Namespace) -> dict[str, Any]:
    """Compare shards with the same samples as files. A sample is an image and a label."""
    for first in range(0, options.images, SHARD_SAMPLES):
        with tarfile.open(work / f"{first:09}.tar", "w") as shard:
            for n in range(first, min(first + SHARD_SAMPLES, options.images)):
                for field, content in ("cls", b"7"), ("jpg", os.urandom(SAMPLE_BYTES)):
                    member = tarfile.TarInfo(f"{n:09}.{field}")
                    member.size, member.mtime = len(content), time.time()  # which needs a PAX header, as in WebDataset
                    shard.addfile(member, io.BytesIO(content))
    store("shards@v1", work, "--index")
    first_shard, *others = sorted(work.iterdir())
    store("files@v1", first_shard, *map(str, others))
    datasets: dict[str, Callable[[], Any]] = {
        "Samples": functools.partial(strake.torch.Samples, "shards@v1", image_of),
        "Dataset": functools.partial(strake.torch.Dataset, "files@v1", image_of, group=True),
        "Dataset, images only": functools.partial(strake.torch.Dataset, "files@v1", extensions="jpg"),
    }
    results = compare({k: functools.partial(epoch, v, options.workers) for k, v in datasets.items()}, options.rounds)
    return {**results, "ratio to Dataset": ratio(results, "Samples", "Dataset", "samples_per_s")}


class LocalLines(Dataset[bytes]):
    """The lines of a local file, with a table of their offsets."""

    def __init__(self, path: Path, starts: Sequence[int]) -> None:
        self.fd, self.starts = os.open(path, os.O_RDONLY), starts
        for advice in os.POSIX_FADV_DONTNEED, os.POSIX_FADV_RANDOM:
            os.posix_fadvise(self.fd, 0, 0, advice)

    def __len__(self) -> int:
        return len(self.starts) - 1

    def __getitem__(self, index: int) -> bytes:
        return os.pread(self.fd, self.starts[index + 1] - self.starts[index] - 1, self.starts[index])


def read_ranges(ranges: list[tuple[int, int]]) -> None:
    with strake.open("lines@v1/lines.jsonl") as f:
        for first in range(0, len(ranges), BATCH):
            f.readv(ranges[first:first + BATCH])


def readv(starts: Sequence[int], workers: int) -> Figures:
    ranges = [(start, end - start - 1) for start, end in zip(starts, starts[1:])]
    random.shuffle(ranges)
    processes = [FORK.Process(target=read_ranges, args=[ranges[n::workers]]) for n in range(workers)]

    def read() -> int:
        for process in processes:
            process.start()
        for process in processes:
            process.join()
            if process.exitcode:
                raise RuntimeError("a reader has failed")
        return starts[-1] - len(ranges)

    return timed(len(ranges), read)


def import_rate(source: Path, *flags: str) -> Figures:
    result = store(f"import-{os.getpid()}@v1", source, *flags)
    return {"mib_per_s": result["bytes"] / MIB / result["seconds"]}


def write_lines(path: Path, count: int) -> Sequence[int]:
    """Write lines of 1 to 3 KB, and return where each starts and where the last ends."""
    starts = array("q", [0])
    with open(path, "wb") as f:
        for _ in range(count):
            text = os.urandom(random.randrange(LINE_BYTES // 4, 3 * LINE_BYTES // 4)).hex()
            starts.append(starts[-1] + f.write(b'{"text": "%s"}\n' % text.encode()))
    return starts


def bench_lines(work: Path, options: argparse.Namespace) -> dict[str, Any]:
    starts = write_lines(work / "lines.jsonl", options.lines)
    stored = store("lines@v1", work, "--index")
    samples = functools.partial(strake.torch.Samples, "lines@v1")
    local = functools.partial(LocalLines, work / "lines.jsonl", starts)
    results = compare({
        "Samples": functools.partial(epoch, samples, options.workers, pass_bytes=True),
        "Samples, kept in the workers": functools.partial(epoch, samples, options.workers),
        "readv": functools.partial(readv, starts, options.workers),
        "local pread": functools.partial(epoch, local, options.workers, pass_bytes=True),
    }, options.rounds)
    return {
        **results, "ratio to readv": ratio(results, "Samples", "readv", "samples_per_s"),
        "index bytes for each line": round(stored["sample_index_bytes"] / stored["samples"], 2),
    }


def bench_import(work: Path, options: argparse.Namespace) -> dict[str, Any]:
    write_lines(work / "lines.jsonl", options.lines)
    results = compare({
        "plain": functools.partial(import_rate, work), "indexed": functools.partial(import_rate, work, "--index"),
    }, options.rounds)
    return {**results, "ratio to plain": ratio(results, "indexed", "plain", "mib_per_s")}


def peak_mib(_: object) -> float:
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024


def first_batches(workers: int, resume: bool) -> Figures:
    """Time a cold start up to the first batch.

    Also measure a worker's peak memory after a few hundred more batches.
    """
    loader = functools.partial(
        DataLoader, batch_size=BATCH, num_workers=workers, collate_fn=peak_mib, multiprocessing_context=FORK,
    )
    nothing: Any = range(BATCH)
    bare, began = max(loader(nothing)), time.perf_counter()
    data = strake.torch.Samples("short@v1/*.jsonl")
    sampler = strake.torch.DistributedSampler(data, order="computed")
    if resume:
        sampler.load_state_dict({**sampler.state_dict(), "position": len(data) * 3 // 4})
    batches = iter(loader(data, sampler=sampler))
    peaks = [next(batches)]
    first = time.perf_counter()
    peaks += itertools.islice(batches, 400)
    return {
        "first_batch_s": first - began, "worker_mib_beyond_torch": max(peaks) - bare,
        "samples_per_s": (len(peaks) - 1) * BATCH / (time.perf_counter() - first),
    }


def bench_scale(work: Path, options: argparse.Namespace) -> dict[str, Any]:
    count = -(-options.short_lines // SHORT_FILES)
    (work / "0.jsonl").write_bytes(b"".join(b'{"n":%d}\n' % random.getrandbits(n % 40) for n in range(count)))
    for n in range(1, SHORT_FILES):
        os.link(work / "0.jsonl", work / f"{n}.jsonl")
    stored = store("short@v1", work, "--index")
    results = compare({
        "open": functools.partial(first_batches, options.workers, resume=False),
        "resume": functools.partial(first_batches, options.workers, resume=True),
    }, options.rounds)
    return {
        **results, "lines": stored["samples"], "import_s": round(stored["seconds"], 1),
        "index bytes for each line": round(stored["sample_index_bytes"] / stored["samples"], 2),
    }


def mixed_indices(ranks: int) -> Figures:
    """Time the last rank of a run that resumes half way with other weights, from making its sampler."""
    def sampler(seed: int, ranks: int) -> strake.torch.MixtureSampler:
        mix = strake.torch.Mixture({f"source {n}": range(MIXED_SAMPLES // 5050 * n) for n in range(1, 101)})
        weights = dict(zip(mix.sources, iter(random.Random(seed).random, None)))
        return strake.torch.MixtureSampler(mix, weights, MIXED_SAMPLES, num_replicas=ranks, rank=ranks - 1)

    earlier = sampler(0, MIXED_SAMPLES // 2)
    next(iter(earlier))  # one turn of that many ranks is half of the run
    state, began = earlier.state_dict(), time.perf_counter()
    resumed = sampler(1, ranks)
    resumed.load_state_dict(state)
    indices = iter(resumed)
    next(indices)
    first = time.perf_counter()
    count = sum(1 for _ in itertools.islice(indices, 1_000_000))
    return {"first_index_s": first - began, "indices_per_s": count / (time.perf_counter() - first)}


def sampled_lines(weights: dict[str, float] | None, samples: int, workers: int) -> Figures:
    """Time a loader over a mixture of datasets, or without weights over the one that has all their lines."""
    data: Any
    if weights:
        data = strake.torch.Mixture({name: strake.torch.Samples(f"{name}@v1") for name in weights})
        sampler: Any = strake.torch.MixtureSampler(data, weights, samples)
    else:
        data = strake.torch.Samples("all@v1")
        sampler = strake.torch.DistributedSampler(data, order="computed")
    loader = DataLoader(data, BATCH, sampler=sampler, num_workers=workers, multiprocessing_context=FORK)
    return timed(len(sampler), lambda: sum(map(total_length, loader)))


def bench_mixture(work: Path, options: argparse.Namespace) -> dict[str, Any]:
    """Measure the sampler alone with 100 sources, and then a loader over three against one over the same lines."""
    results = compare({f"{n} ranks": functools.partial(mixed_indices, n) for n in (1, 8, 1024, 16384)}, options.rounds)
    weights = {"web": 0.6, "code": 0.3, "books": 0.1}
    for name, weight in weights.items():
        write_lines(work / f"{name}.jsonl", round(options.lines * weight))
        store(f"{name}@v1", work / f"{name}.jsonl", "--index")
    lines = store("all@v1", work, "--index")["samples"]
    results |= compare({
        "one source": functools.partial(sampled_lines, None, lines, options.workers),
        "three sources": functools.partial(sampled_lines, weights, lines, options.workers),
    }, options.rounds)
    return {**results, "ratio to one source": ratio(results, "three sources", "one source", "samples_per_s")}


def main() -> None:
    cases = {
        "tar": bench_tar, "lines": bench_lines, "scale": bench_scale, "import": bench_import, "mixture": bench_mixture,
    }
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--cases", nargs="+", choices=cases, default=list(cases))
    parser.add_argument("--images", type=positive, default=12_000, help="samples of 110 KB")
    parser.add_argument("--lines", type=positive, default=300_000, help="lines of 2 KB")
    parser.add_argument("--short-lines", type=positive, default=100_000_000)
    parser.add_argument("--workers", type=positive, default=2)
    parser.add_argument("--rounds", type=positive, default=3)
    parser.set_defaults(tls=True)
    options = parser.parse_args()
    warnings.filterwarnings("ignore", "This DataLoader will create")
    results = {}
    for name in options.cases:
        with contextlib.ExitStack() as stack:
            work = Path(stack.enter_context(tempfile.TemporaryDirectory()))
            start_cell(stack, work, options)
            (work / "source").mkdir()
            results[name] = cases[name](work / "source", options)
    print(json.dumps(results, indent=2))


if __name__ == "__main__":
    main()
