"""Measures `dataset import --parquet`, in a throwaway cell of six chunk server processes.

Run it with `make bench-parquet`. The case `speed` alternates an import with pyarrow's iter_batches and
json.dumps, which get a process for each core and only write local files. The import shares those cores with
the cell. The case `memory` imports one large file, with small row groups or a single one. It prints JSON.
"""

import argparse
import concurrent.futures
import contextlib
import functools
import itertools
import json
import os
import random
import re
import resource
import subprocess
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pyarrow
import pyarrow.parquet

from bench_samples import FORK, Figures, compare, ratio
from bench_trainer import MIB, command, positive, start_cell
from local_cell import BINARY

GROUP_ROWS = 1000  # as in many corpora of web pages


def documents() -> pyarrow.Table:
    """Return about 32 MiB of web pages, whose words follow Zipf's law."""
    rng = random.Random(0)
    words = ["".join(rng.choices("etaoinshrdlucmfwyp", k=rng.randint(2, 9))) for _ in range(50_000)]
    words[20], words[60], words[150] = "end.\n", '"said"', "café’s"
    weights = list(itertools.accumulate(1 / rank for rank in range(1, len(words) + 1)))
    texts = [" ".join(rng.choices(words, cum_weights=weights, k=rng.randint(50, 950))) for _ in range(10_000)]
    return pyarrow.table({
        "text": texts,
        "url": [f"https://example.org/{rng.getrandbits(96):x}" for _ in texts],
        "score": [rng.random() for _ in texts],
        "tokens": [text.count(" ") for text in texts],
    })


def write(path: Path, table: pyarrow.Table, copies: int, codec: str, group_rows: int = GROUP_ROWS) -> None:
    pyarrow.parquet.write_table(pyarrow.concat_tables([table] * copies), path, group_rows, compression=codec)


def dump(path: Path) -> None:
    with tempfile.TemporaryFile("w") as lines:
        for batch in pyarrow.parquet.ParquetFile(path).iter_batches(GROUP_ROWS):
            lines.writelines(json.dumps(row) + "\n" for row in batch.to_pylist())


def children_cpu() -> float:
    return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])


def with_pyarrow(source: Path, mib: float) -> Figures:
    began = time.perf_counter()
    with concurrent.futures.ProcessPoolExecutor(os.process_cpu_count(), FORK) as pool:
        list(pool.map(dump, source.iterdir()))
    return {"mib_per_s": mib / (time.perf_counter() - began), "cpu_s": children_cpu()}


def with_strake(source: Path, mib: float) -> Figures:
    os.sync()
    began, peak_kib = time.perf_counter(), 0
    arguments = [BINARY, "dataset", "import", "corpus@v1", str(source), "--parquet", "-o", "json"]
    with subprocess.Popen(arguments, stdout=subprocess.DEVNULL) as process:
        while process.poll() is None:  # A child's rusage would include the memory of this process.
            if peak := re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text()):
                peak_kib = int(peak[1])
            time.sleep(0.02)
    if process.returncode:
        raise subprocess.CalledProcessError(process.returncode, arguments)
    return {"mib_per_s": mib / (time.perf_counter() - began), "cpu_s": children_cpu(), "peak_mib": peak_kib / 1024}


def in_new_cell(source: Path, mib: float, options: argparse.Namespace) -> Figures:
    """Import into a cell of its own, whose work on the digest then cannot slow the next run."""
    with contextlib.ExitStack() as stack:
        start_cell(stack, Path(stack.enter_context(tempfile.TemporaryDirectory())), options)
        cpu = children_cpu()
        figures = with_strake(source, mib)
        assert command("dataset", "show", "corpus@v1")["bytes"] > mib * MIB
        return {**figures, "cpu_s": figures["cpu_s"] - cpu}


def bench_speed(source: Path, options: argparse.Namespace) -> dict[str, Any]:
    """Rates are in MiB of decompressed columns."""
    table, report = documents(), {}
    copies = max(1, round(options.mib * MIB / options.files / table.nbytes))
    mib = options.files * copies * table.nbytes / MIB
    for codec in "snappy", "zstd":
        for n in range(options.files):
            write(source / f"{n}.parquet", table, copies, codec)
        results = compare({
            "strake": functools.partial(in_new_cell, source, mib, options),
            "pyarrow": functools.partial(with_pyarrow, source, mib),
        }, options.rounds)
        report[codec] = {**results, "ratio to pyarrow": ratio(results, "strake", "pyarrow", "mib_per_s")}
    return report


def bench_memory(source: Path, options: argparse.Namespace, one_group: bool) -> dict[str, Any]:
    table, path = documents(), source / "large.parquet"
    write(path, table, 1, "snappy")
    copies = int(options.large_mib * MIB / path.stat().st_size) + 1
    write(path, table, copies, "snappy", copies * len(table) if one_group else GROUP_ROWS)
    return {
        "file_mib": path.stat().st_size // MIB, "row_groups": pyarrow.parquet.read_metadata(path).num_row_groups,
        **in_new_cell(source, copies * table.nbytes / MIB, options),
    }


def main() -> None:
    cases: dict[str, Callable[[Path, argparse.Namespace], object]] = {
        "speed": bench_speed,
        "memory": functools.partial(bench_memory, one_group=False),
        "memory-one-group": functools.partial(bench_memory, one_group=True),
    }
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--cases", nargs="+", choices=cases, default=list(cases))
    parser.add_argument("--mib", type=positive, default=2048, help="decompressed size of the files of `speed`")
    parser.add_argument("--files", type=positive, default=32)
    parser.add_argument("--large-mib", type=positive, default=4096, help="size of the file of `memory`")
    parser.add_argument("--rounds", type=positive, default=3)
    parser.add_argument("--tls", action="store_true")
    options = parser.parse_args()
    results = {}
    for name in options.cases:
        with tempfile.TemporaryDirectory() as source:
            results[name] = cases[name](Path(source), options)
    print(json.dumps(results, indent=2))


if __name__ == "__main__":
    main()
