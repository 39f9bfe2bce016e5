"""Reads and writes through every interface that users call, and compares each with the Go library.

Run it with `make bench-interfaces`, as root. It uses the cell of bench_trainer.py, with TLS and cold caches.
The rows alternate, and each figure is a median. CPU time is that of the whole machine, so run nothing else.
It prints a table, or JSON with --json.
"""

import argparse
import contextlib
import functools
import io
import itertools
import json
import mmap
import os
import re
import signal
import statistics
import subprocess
import sys
import tarfile
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import local_cell
from bench_trainer import (
    MIB, SAMPLE_BYTES, TENSOR_BYTES, busy_seconds, command, daemon, interrupted, mounted, positive, run, start_cell,
)
from local_cell import wait_until

HERE = Path(__file__).resolve().parent
VOLUME, MODEL, FILES, SHARDS = "volume@filled", "model@v1", "files@v1", "shards@v1"
FILE_SYSTEM, RUN, DISK = "fs", "run", f"interfaces-{os.getpid()}"
WEIGHTS = "model.safetensors"
SHARD_COUNT = 4
SETTLE_SECONDS = 1  # for the servers to delete what the previous row has written
SPARE_BYTES = 512 * MIB  # what a row may use beside one copy of its data
LIBRARY = "Go library"

Top = Callable[[], contextlib.AbstractContextManager[Path]]  # gives a mounted directory
Target = Callable[[], contextlib.AbstractContextManager[str]]  # gives the name to read or write, with cold caches
Timed = Callable[[], tuple[int, float | None]]  # does the work; returns its bytes, and its seconds if it counts them
Runner = Callable[[str, str], contextlib.AbstractContextManager[Timed]]  # takes the workload and the name


@dataclass
class Row:
    workload: str
    interface: str
    runner: Runner
    target: Target


def named(name: str) -> Target:
    return lambda: contextlib.nullcontext(name)


class Bench:
    """The data of one size, and the ways to reach it."""

    def __init__(self, work: Path, size: int, options: argparse.Namespace) -> None:
        self.work, self.size, self.options = work, size, options
        self.point, self.weights, self.files = work / "mnt", work / "model" / WEIGHTS, work / "files"
        self.numbers = itertools.count()

    def write_local_data(self) -> None:
        for directory in self.point, self.weights.parent, self.files, self.work / "shards":
            directory.mkdir()
        starts = range(0, self.size, TENSOR_BYTES)
        header = json.dumps({
            f"layer{at}": {"dtype": "U8", "shape": [TENSOR_BYTES], "data_offsets": [at, at + TENSOR_BYTES]}
            for at in starts
        }).encode()
        header += b" " * (-len(header) % 8)
        with open(self.weights, "wb") as f:
            f.write(len(header).to_bytes(8, "little") + header)
            f.writelines(os.urandom(TENSOR_BYTES) for _ in starts)
        for shard in range(SHARD_COUNT):
            with tarfile.open(self.work / "shards" / f"{shard}.tar", "w") as tar:
                for i in range(shard, self.size // SAMPLE_BYTES, SHARD_COUNT):
                    member, sample = tarfile.TarInfo(f"{i}.bin"), os.urandom(SAMPLE_BYTES)
                    member.size = (self.files / member.name).write_bytes(sample)
                    tar.addfile(member, io.BytesIO(sample))

    def store_data(self) -> None:
        self.strake("volume", "import", VOLUME.partition("@")[0], str(self.weights), "--create")
        command("snapshot", "create", VOLUME)
        command("dataset", "import", MODEL, str(self.weights.parent))
        command("dataset", "import", FILES, str(self.files))
        command("dataset", "import", SHARDS, str(self.work / "shards"), "--index")
        room = f"{3 * self.size // MIB + 1024}MiB"
        command("fs", "create", FILE_SYSTEM, "--size", room, "--overcommit")
        command("volume", "create", DISK, "--size", room, "--overcommit")
        with self.attached() as device:
            run(["mkfs.ext4", "-q", "-E", "lazy_itable_init=0,lazy_journal_init=0", device])
        for top in self.file_system, self.ext4:
            with top():
                run(["cp", self.weights, self.point])
        with self.python("checkpoint")("write-large", RUN) as save:
            save()
        for name in MODEL, FILES, SHARDS:
            wait_until(lambda: command("dataset", "show", name).get("digest"), "the cell has computed the digest")
        os.sync()

    def strake(self, *args: str) -> tuple[int, None]:
        run([local_cell.BINARY, *args], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        return self.size, None

    # The targets.

    def mount(self, name: str) -> contextlib.AbstractContextManager[Path]:
        return mounted(self.point, lambda: command("mount", name, str(self.point)))

    def file_system(self) -> contextlib.AbstractContextManager[Path]:
        return self.mount(FILE_SYSTEM)

    @contextlib.contextmanager
    def attached(self) -> Iterator[str]:
        command("attach", DISK)
        try:
            yield f"/dev/strake/{DISK}"
        finally:
            command("detach", DISK)

    @contextlib.contextmanager
    def ext4(self) -> Iterator[Path]:
        with self.attached() as device, mounted(self.point, lambda: run(["mount", device, self.point])):
            yield self.point

    @contextlib.contextmanager
    def stored_file(self, top: Top) -> Iterator[str]:
        with top() as directory:
            yield str(directory / WEIGHTS)

    @contextlib.contextmanager
    def new_file(self, top: Top) -> Iterator[str]:
        with top() as directory:
            yield str(directory / "new")
            (directory / "new").unlink()

    @contextlib.contextmanager
    def new_url(self) -> Iterator[str]:
        yield f"strakefs://{FILE_SYSTEM}/new"
        with self.file_system() as top:
            (top / "new").unlink()

    @contextlib.contextmanager
    def new_volume(self) -> Iterator[str]:
        name = f"new{next(self.numbers)}"
        command("volume", "create", name, "--size", str(self.size + MIB), "--overcommit")
        yield name
        command("volume", "rm", name, "--now", "--yes")

    @contextlib.contextmanager
    def new_dataset(self) -> Iterator[str]:
        name = f"new{next(self.numbers)}"
        yield f"{name}@v1"
        command("dataset", "rm", name, "--now", "--yes")

    @contextlib.contextmanager
    def new_run(self) -> Iterator[str]:
        name = f"new{next(self.numbers)}"
        yield name
        command("checkpoint", "rm", name, "--step", "1", "--yes")

    # The runners.

    @contextlib.contextmanager
    def driven(self, program: list[str], workload: str, name: str) -> Iterator[Timed]:
        """Run a program that says when it is ready, so that its start is not a part of the time."""
        with subprocess.Popen(
            [*program, workload, name, str(self.size)], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0,
            start_new_session=True,
        ) as process:
            orders, answers = process.stdin, process.stdout
            assert orders and answers
            if not answers.readline():
                sys.exit(f"{' '.join(program)} did not start")

            def work() -> tuple[int, None]:
                orders.write(b"\n")
                return int(answers.readline()), None

            yield work
        if process.returncode != 0:
            sys.exit(f"{' '.join(program)} has failed")

    def python(self, interface: str) -> Runner:
        program = [str(HERE / "root.sh"), "python3", "-B", str(HERE / "bench_calls.py"), interface]
        return functools.partial(self.driven, program)

    def command_line(self, words: Callable[[str], list[str]]) -> Runner:
        return lambda _, name: contextlib.nullcontext(lambda: self.strake(*words(name)))

    @contextlib.contextmanager
    def nbd(self, workload: str, name: str) -> Iterator[Timed]:
        socket = self.work / "nbd.sock"
        flags = {
            "read-large": ["--rw=read", "--bs=4M", "--iodepth=16"],
            "write-large": ["--rw=write", "--bs=4M", "--iodepth=16", "--end_fsync=1"],
            "read-small": ["--rw=randread", "--time_based", "--runtime=2"],
            "write-small": ["--rw=randwrite", "--time_based", "--runtime=2", "--fsync=1"],
        }[workload]

        def work() -> tuple[int, float]:
            report = self.work / "fio.json"
            run([
                "fio", "--name=nbd", "--thread", "--ioengine=nbd", f"--uri=nbd+unix:///{name}?socket={socket}",
                f"--size={self.size}", "--output-format=json", f"--output={report}", *flags,
            ], stdout=subprocess.DEVNULL)
            text = report.read_text()
            job = json.loads(text[text.index("{"):])["jobs"][0]
            done = job[workload.partition("-")[0]]
            return done["io_bytes"], done["runtime"] / 1000  # without the start of fio

        socket.unlink(missing_ok=True)
        with daemon("nbd", "serve", name, "--listen", f"unix:{socket}", stderr=subprocess.DEVNULL):
            wait_until(socket.exists, "the NBD server listens")
            yield work

    def rows(self) -> Iterator[Row]:
        go, c = (functools.partial(self.driven, [driver]) for driver in (self.options.go, self.options.c))
        for_volumes: dict[str, Runner] = {LIBRARY: go, "C": c, "Python": self.python("python"), "NBD": self.nbd}
        writable: dict[str, Top] = {"File system's mount": self.file_system, "Attached ext4": self.ext4}
        tops: dict[str, Top] = {"Dataset's mount": functools.partial(self.mount, MODEL), **writable}
        for size in "large", "small":
            read, write = f"read-{size}", f"write-{size}"
            for interface, runner in for_volumes.items():
                yield Row(read, interface, runner, named(VOLUME))
                yield Row(write, interface, runner, self.new_volume)
            for interface, top in tops.items():
                yield Row(read, interface, self.python("file"), functools.partial(self.stored_file, top))
            for interface, top in writable.items():
                yield Row(write, interface, self.python("file"), functools.partial(self.new_file, top))
            yield Row(read, "fsspec, dataset", self.python("fsspec"), named(f"strake://{MODEL}/{WEIGHTS}"))
            yield Row(read, "fsspec, file system", self.python("fsspec"), named(f"strakefs://{FILE_SYSTEM}/{WEIGHTS}"))
            yield Row(write, "fsspec, file system", self.python("fsspec"), self.new_url)
        for interface, top in tops.items():
            target = functools.partial(self.stored_file, top)
            yield Row("read-large", f"{interface}, mapped", self.python("mapped"), target)
        yield Row("read-large", "safetensors", self.python("safetensors"), named(f"strake://{MODEL}/{WEIGHTS}"))
        yield Row("read-large", "Checkpoint", self.python("checkpoint"), named(RUN))
        yield Row("write-large", "Checkpoint", self.python("checkpoint"), self.new_run)
        yield Row("read-samples", LIBRARY, go, named(VOLUME))
        for returned in "lengths", "bytes", "tensors":
            yield Row("read-samples", f"Dataset, returning {returned}", self.python(returned), named(FILES))
        yield Row("read-samples", "Samples", self.python("samples"), named(SHARDS))
        yield Row("read-samples", "ShardDataset", self.python("shards"), named(SHARDS))
        yield from self.command_rows()

    def command_rows(self) -> Iterator[Row]:
        line, weights, files = self.command_line, str(self.weights), str(self.files)
        yield Row("read-large", "volume export", line(lambda name: ["volume", "export", name, "-"]), named(VOLUME))
        yield Row("read-large", "dataset cat", line(lambda name: ["dataset", "cat", name, WEIGHTS]), named(MODEL))
        yield Row("write-large", "volume import", line(lambda n: ["volume", "import", n, weights]), self.new_volume)
        yield Row("write-large", "dataset import", line(lambda n: ["dataset", "import", n, files]), self.new_dataset)


def touch_memory(size: int) -> None:
    """Use and free some memory. A virtual machine's host takes idle pages away, and their next use is slow."""
    with mmap.mmap(-1, size, mmap.MAP_PRIVATE) as memory:
        memory.madvise(mmap.MADV_HUGEPAGE)
        memory[::mmap.PAGESIZE] = bytes(size // mmap.PAGESIZE)


def measure(row: Row, size: int) -> tuple[float, float]:
    """Return a row's MiB a second, and its CPU seconds for each GiB."""
    if interrupted.is_set():
        sys.exit("interrupted")
    with row.target() as name, row.runner(row.workload, name) as work:
        touch_memory(size + SPARE_BYTES)
        cpu, began = busy_seconds(), time.perf_counter()
        moved, counted = work()
        mib, seconds, cpu = moved / MIB, counted or time.perf_counter() - began, busy_seconds() - cpu
    if row.workload.startswith("write"):
        time.sleep(SETTLE_SECONDS)
    print(f"{row.workload}, {row.interface}: {mib / seconds:.1f} MiB/s", file=sys.stderr)
    return mib / seconds, cpu * 1024 / mib


@dataclass
class Result:
    data_mib: int
    workload: str
    interface: str
    mib_per_s: float
    cpu_s_per_gib: float
    share_of_rate: float
    share_of_cpu: float


def measure_size(mib: int, options: argparse.Namespace) -> list[Result]:
    with contextlib.ExitStack() as stack:
        work = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        start_cell(stack, work, argparse.Namespace(tls=True), log=subprocess.DEVNULL)
        bench = Bench(work, mib * MIB, options)
        bench.write_local_data()
        bench.store_data()
        every = sorted(bench.rows(), key=lambda row: row.workload)
        chosen = [row for row in every if re.search(options.rows, f"{row.workload}, {row.interface}")]
        workloads = {row.workload for row in chosen}
        rows = [row for row in every if row in chosen or row.interface == LIBRARY and row.workload in workloads]
        rounds = [[measure(row, bench.size) for row in rows] for _ in range(options.rounds)]
    medians = [[statistics.median(figures) for figures in zip(*runs)] for runs in zip(*rounds)]
    library = {row.workload: figures for row, figures in zip(rows, medians) if row.interface == LIBRARY}
    return [
        Result(mib, row.workload, row.interface, rate, cpu, rate / library[row.workload][0],
               cpu / library[row.workload][1])
        for row, (rate, cpu) in zip(rows, medians)
    ]


def print_table(results: list[Result]) -> None:
    print(f"{'DATA MiB':>8}  {'WORKLOAD':13}{'INTERFACE':30}{'MiB/s':>8}{'SHARE':>7}{'CPU s/GiB':>11}{'SHARE':>7}")
    for r in results:
        print(
            f"{r.data_mib:8}  {r.workload:13}{r.interface:30}{r.mib_per_s:8.1f}{r.share_of_rate:7.2f}"
            f"{r.cpu_s_per_gib:11.2f}{r.share_of_cpu:7.2f}"
        )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--go", required=True, help="the program that is built from e2e/interfaces")
    parser.add_argument("--c", required=True, help="the program that is built from e2e/interfaces/c")
    parser.add_argument("--mib", type=positive, nargs="+", default=[256, 2560], help="the sizes of the data")
    parser.add_argument("--rounds", type=positive, default=3)
    parser.add_argument("--rows", type=re.compile, default="", metavar="PATTERN", help="run only those that match")
    parser.add_argument("--json", action="store_true")
    options = parser.parse_args()
    if any(mib * MIB % TENSOR_BYTES for mib in options.mib):
        parser.error(f"--mib: each size must be a multiple of {TENSOR_BYTES // MIB}")
    if os.geteuid() != 0:
        parser.error("attaching a volume needs root")
    signal.signal(signal.SIGINT, lambda *_: interrupted.set())
    results = [result for mib in options.mib for result in measure_size(mib, options)]
    if options.json:
        print(json.dumps([vars(result) for result in results], indent=2))
    else:
        print_table(results)


if __name__ == "__main__":
    main()
