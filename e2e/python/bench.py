"""Measures the Python package against the Go client and the local disk, in a throwaway cell.

Run it with `make bench-python`. It prints JSON. The two sides of each comparison alternate, and
each figure is a median. The agent has no node cache.
"""

import argparse
import json
import os
import random
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

import torch.utils.data

import strake.torch
from local_cell import LocalCell, command, daemon, local_cell, wait_until

ROUNDS = 3
BATCH = 256
VOLUME_BYTES = 512 << 20
SAMPLE_BYTES = 110_000
SNAPSHOT = "bench@v1"

Read = Callable[[list[tuple[int, int]]], object]


def time_python(read: Read, count: int, size: int, seconds: float) -> list[float]:
    times = []
    end = time.perf_counter() + seconds
    while time.perf_counter() < end:
        ranges = [(random.randrange(VOLUME_BYTES // size) * size, size) for _ in range(count)]
        began = time.perf_counter()
        read(ranges)
        times.append(time.perf_counter() - began)
    return times


def compare(options: argparse.Namespace, count: int, size: int, reads: dict[str, Read]) -> dict[str, float]:
    """Return the median seconds that a batch takes in Go, and with each of reads."""
    seconds = options.seconds / ROUNDS / (len(reads) + 1)
    times: dict[str, list[float]] = {name: [] for name in ("go", *reads)}
    for _ in range(ROUNDS):
        flags = ["-name", SNAPSHOT, "-count", str(count), "-size", str(size), "-for", f"{seconds:f}s"]
        times["go"] += json.loads(subprocess.check_output([options.baseline, *flags]))
        for name, read in reads.items():
            times[name] += time_python(read, count, size, seconds)
    return {name: statistics.median(values) for name, values in times.items()}


def bench_reads(options: argparse.Namespace) -> dict[str, Any]:
    buffer = strake.Buffer(BATCH * (128 << 10))
    buffer[:] = os.urandom(len(buffer))
    with strake.open("bench", "wb", size=VOLUME_BYTES) as volume:
        while volume.tell() < VOLUME_BYTES:
            volume.write(buffer)
    strake.connect().create_snapshots(SNAPSHOT)
    with strake.open(SNAPSHOT) as f:
        batch = compare(options, BATCH, 128 << 10, {"buffer": lambda r: f.readv(r, buffer), "bytes": f.readv})
        small = compare(options, 1, 4096, {"python": lambda ranges: f.pread(*ranges[0])})
    return {
        "batch_256x128k": {
            **{f"{name}_mib_per_s": round(len(buffer) / seconds / 2**20) for name, seconds in batch.items()},
            "buffer_ratio_to_go": round(batch["go"] / batch["buffer"], 2),
            "bytes_ratio_to_go": round(batch["go"] / batch["bytes"], 2),
        },
        "read_4k": {
            **{f"{name}_p50_us": round(seconds * 1e6) for name, seconds in small.items()},
            "latency_ratio_to_go": round(small["python"] / small["go"], 2),
        },
    }


class LocalFiles(torch.utils.data.Dataset[bytes]):
    def __init__(self, paths: list[str]) -> None:
        self.paths = paths

    def __len__(self) -> int:
        return len(self.paths)

    def __getitem__(self, index: int) -> bytes:
        with open(self.paths[index], "rb", buffering=0) as f:
            return f.read()


def evict(directories: Iterable[str]) -> None:
    """Drop the files below some directories from the page cache."""
    os.sync()
    for path in (path for directory in directories for path in Path(directory).rglob("*") if path.is_file()):
        try:
            with path.open("rb") as f:
                os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        except FileNotFoundError:
            pass  # a server has just removed it


def time_epoch(dataset: torch.utils.data.Dataset[Any], options: argparse.Namespace) -> float:
    began = time.perf_counter()
    loader = torch.utils.data.DataLoader(dataset, batch_size=BATCH, shuffle=True, num_workers=options.workers)
    assert sum(len(sample) for batch in loader for sample in batch) == options.files * SAMPLE_BYTES
    return time.perf_counter() - began


def bench_epoch(options: argparse.Namespace, cell: LocalCell) -> dict[str, Any]:
    with tempfile.TemporaryDirectory() as directory:
        paths = [f"{directory}/{i // 1000}/{i}.jpg" for i in range(options.files)]
        for path in map(Path, paths):
            path.parent.mkdir(exist_ok=True)
            path.write_bytes(os.urandom(SAMPLE_BYTES))
        command("dataset", "import", "samples@v1", directory)
        while not strake.connect().snapshot("samples@v1").get("ready"):  # computing its digest reads the data
            time.sleep(0.2)
        local, ours = [], []
        for _ in range(ROUNDS):
            evict([directory, *cell.directories])
            local.append(time_epoch(LocalFiles(paths), options))
            ours.append(time_epoch(strake.torch.Dataset("samples@v1"), options))
            print(f"epoch: local disk {local[-1]:.1f} s, strake {ours[-1]:.1f} s", file=sys.stderr)
    local_s, strake_s = statistics.median(local), statistics.median(ours)
    return {"cold_epoch": {
        "files": options.files, "workers": options.workers, "local_disk_s": round(local_s, 2),
        "strake_s": round(strake_s, 2), "speed_ratio_to_local_disk": round(local_s / strake_s, 2),
    }}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--baseline", required=True, help="the binary built from e2e/python/baseline")
    parser.add_argument("--seconds", type=float, default=20, help="duration of each comparison with Go")
    parser.add_argument("--files", type=int, default=100_000, help="files of 110 KB; takes 2.5 times that on disk")
    parser.add_argument("--workers", type=int, default=8, help="DataLoader workers")
    options = parser.parse_args()
    with local_cell() as cell, tempfile.TemporaryDirectory() as directory:
        # The agent gets a process of its own, as on a GPU node.
        socket = os.environ["STRAKE_AGENT"] = f"{directory}/agent.sock"
        with daemon("agent", "serve", "--socket", socket):
            wait_until(lambda: os.path.exists(socket), "the agent is up")
            print("comparing with the Go client", file=sys.stderr)
            results = bench_reads(options)
            print(results, file=sys.stderr)
            print(f"comparing with the local disk, on {options.files} files", file=sys.stderr)
            results.update(bench_epoch(options, cell))
    print(json.dumps(results, indent=2))


if __name__ == "__main__":
    main()
