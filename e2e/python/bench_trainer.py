"""Measures what a trainer sees on each path to its data, in a throwaway cell of six chunk server processes.

Run it with `make bench-trainer`, as root. All reads come from the disk: the servers have no read cache, and
each run starts with new mounts and with its files evicted from the page cache. The paths alternate, and each
figure is a median. CPU time is that of the whole machine, so run nothing else. It prints JSON.
"""

import argparse
import concurrent.futures
import contextlib
import functools
import json
import mmap
import multiprocessing
import os
import random
import re
import shutil
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import local_cell
import strake
from local_cell import wait_until

SERVERS = 6
WORKERS = 8
LOADER_WORKERS = (2, 4, 8, 16, 32)
BATCH = 256
SAMPLE_BYTES = 110_000
MIB = 1 << 20
TENSOR_BYTES = 32 * MIB
DATASET = "trainer@v1"
FILE_SYSTEM = "trainer-files"
SNAPSHOT = f"{FILE_SYSTEM}@filled"
NEW_FILES = 2000
LISTED_NAMES = 4300
UNPACKED_NAMES = 1278
DISK = f"trainer-{os.getpid()}"

# Ctrl-C ends the run between two steps. Child processes do not get the signal, because unmounting
# needs a running cell.
interrupted = threading.Event()
command = functools.partial(local_cell.command, start_new_session=True)
daemon = functools.partial(local_cell.daemon, start_new_session=True)
run = functools.partial(subprocess.run, check=True, start_new_session=True)

Load = Callable[[Path], int]  # works below a directory, and returns the bytes, or 0 if only its time counts
Source = Callable[[], contextlib.AbstractContextManager[Path]]  # gives the directory, with cold caches


def in_workers(read: Callable[[list[Any]], int], items: list[Any]) -> int:
    random.Random(1).shuffle(items)
    with multiprocessing.get_context("fork").Pool(WORKERS) as pool:
        return sum(pool.imap_unordered(read, [items[i:i + BATCH] for i in range(0, len(items), BATCH)]))


def read_files(paths: list[str]) -> int:
    total = 0
    for path in paths:
        with open(path, "rb", buffering=0) as f:
            total += len(f.read())
    return total


def hold_files(paths: list[str]) -> int:
    """Keep all files of a batch in memory at once, as read_batch does."""
    return sum(map(len, [Path(path).read_bytes() for path in paths]))


def files_in(directories: list[str], read: Callable[[list[str]], int], top: Path) -> int:
    walks = (os.walk(top / directory) for directory in directories)
    return in_workers(read, [f"{parent}/{name}" for walk in walks for parent, _, names in walk for name in names])


def small_files(top: Path) -> int:
    return files_in(["small"], read_files, top)


@functools.cache
def worker_dataset() -> strake.Dataset:
    return strake.Dataset(DATASET)


def read_samples(method: str, indices: list[int]) -> int:
    return sum(map(len, getattr(worker_dataset(), method)(indices)))


def samples(method: str, indices: range, _: Path) -> int:
    return in_workers(functools.partial(read_samples, method), list(indices))


def stream(top: Path, flags: int = 0) -> int:
    total = 0
    with open(os.open(top / "weights", os.O_RDONLY | flags), "rb", buffering=0) as f, mmap.mmap(-1, MIB) as buffer:
        while n := f.readinto(buffer):
            total += n
    return total


def mapped(top: Path, name: str = "weights") -> int:
    """Copy a mapped file tensor by tensor, as safetensors loads a model."""
    tensor = memoryview(bytearray(TENSOR_BYTES))
    with open(top / name, "rb") as f, mmap.mmap(f.fileno(), 0, access=mmap.ACCESS_COPY) as file:
        with memoryview(file) as source:
            for at in range(0, len(source), TENSOR_BYTES):
                tensor[:] = source[at:at + TENSOR_BYTES]
        return len(file)


def save(tensors: int, top: Path) -> int:
    tensor = os.urandom(TENSOR_BYTES)
    with open(top / "saved", "xb", buffering=0) as f:
        total = sum(f.write(tensor) for _ in range(tensors))
        os.fsync(f.fileno())
    return total


def new_files(top: Path) -> int:
    sample = os.urandom(SAMPLE_BYTES)
    return sum((top / f"{i}.new").write_bytes(sample) for i in range(NEW_FILES))


def list_tree(top: Path) -> int:
    run(["ls", "-lR", top / "tree"], stdout=subprocess.DEVNULL)
    return 0


def unpack(archive: Path, top: Path) -> int:
    run(["tar", "xf", archive, "-C", top])
    return 0


def no_directory() -> contextlib.AbstractContextManager[Path]:
    return contextlib.nullcontext(Path())


@contextlib.contextmanager
def empty_directory(source: Source) -> Iterator[Path]:
    with source() as top, tempfile.TemporaryDirectory(dir=top) as directory:
        yield Path(directory)


def copy_tree(source: Path, target: Path, directories: tuple[str, ...] = ("small",)) -> None:
    with concurrent.futures.ThreadPoolExecutor(WORKERS) as pool:
        copy = functools.partial(shutil.copytree, copy_function=shutil.copyfile)
        parts = [part for directory in directories for part in (source / directory).iterdir()]
        list(pool.map(lambda part: copy(part, target / part.relative_to(source)), parts))
    shutil.copyfile(source / "weights", target / "weights")
    shutil.copytree(source / "tree", target / "tree", copy_function=shutil.copyfile)


@contextlib.contextmanager
def evicted(top: Path) -> Iterator[Path]:
    for parent, _, names in os.walk(top):
        for name in names:
            with open(f"{parent}/{name}", "rb", buffering=0) as f:
                os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    yield top


@contextlib.contextmanager
def mounted(point: Path, mount: Callable[[], object]) -> Iterator[Path]:
    mount()
    try:
        yield point
    finally:
        run(["umount", point])


@contextlib.contextmanager
def on_ext4(point: Path, data: Path | None = None) -> Iterator[Path]:
    """Attach the volume and mount it. With data, first format it and copy that in."""
    command("attach", DISK)
    device = f"/dev/strake/{DISK}"
    try:
        if data:
            run(["mkfs.ext4", "-q", "-E", "lazy_itable_init=0,lazy_journal_init=0", device])
        with mounted(point, lambda: run(["mount", device, point])):
            if data:
                copy_tree(data, point)
            yield point
    finally:
        command("detach", DISK)


@contextlib.contextmanager
def from_node_cache(work: Path, point: Path) -> Iterator[Path]:
    """Mount the file system as the next job would, after an earlier one has loaded the model into an agent's cache."""
    env = os.environ | {"STRAKE_AGENT": f"{work}/caching.sock"}
    cache = work / "cache"
    size = (work / "local" / "weights").stat().st_size

    def mount() -> contextlib.AbstractContextManager[Path]:
        return mounted(point, lambda: command("mount", FILE_SYSTEM, str(point), env=env))

    def status(key: str) -> int:
        return int(command("cache", "show", env=env)[key])

    flags = ["--socket", env["STRAKE_AGENT"], "--cache-dir", str(cache), "--cache-size", str(2 * size)]
    with daemon("agent", "serve", *flags):
        wait_until(lambda: os.path.exists(env["STRAKE_AGENT"]), "the agent is up")
        with mount():
            mapped(point)
        command("prefetch", f"{FILE_SYSTEM}/weights", env=env)  # It waits for the cache's drive.
        os.sync()
        missed = status("miss_bytes")
        with evicted(cache), mount():
            yield point
        if status("miss_bytes") != missed or status("hit_bytes") < size:
            sys.exit("the second job did not read the whole model from the node cache")


def start_cell(stack: contextlib.ExitStack, work: Path, options: argparse.Namespace, log: Any = None) -> None:
    serve = functools.partial(daemon, stderr=log)
    os.environ["STRAKE_CREDENTIALS"] = str(work / "credentials") if options.tls else "none"
    if options.tls:
        command("ca", "init")
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = os.environ["STRAKE_CELL"] = f"127.0.0.1:{free.getsockname()[1]}"
    stack.enter_context(serve("meta", "serve", "--dir", f"{work}/meta", "--listen", address))
    for i in range(SERVERS):
        (work / f"device{i}").mkdir()
        stack.enter_context(serve(
            "chunkd", "serve", "--device", f"{work}/device{i}", "--domain", f"z/r/h{i}", "--listen", "127.0.0.1:0",
            "--control", "127.0.0.1:0", "--read-cache", "0", "--scrub-cycle", "0",
        ))
    wait_until(lambda: sum(s["state"] == "up" for s in command("server", "ls")["servers"]) == SERVERS, "all are up")
    agent = os.environ["STRAKE_AGENT"] = f"{work}/agent.sock"
    stack.enter_context(serve("agent", "serve", "--socket", agent))
    wait_until(lambda: os.path.exists(agent), "the agent is up")


def write_tree(top: Path, names: int) -> None:
    """Write a tree like that of a program's source: directories of 15 files of 10 KB, three levels deep."""
    for i in range(names * 15 // 16):
        directory = i // 15
        path = top / str(directory // 100) / str(directory // 10 % 10) / str(directory % 10) / f"{i}.py"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(os.urandom(10_000))


def long_run(options: argparse.Namespace) -> int:
    """Return how many files a long run reads: those in the directories "more" and "small", which sort first."""
    return int(options.files * 2.5)


def write_data(top: Path, options: argparse.Namespace) -> None:
    for i in range(long_run(options)):
        path = top / ("small" if i < options.files else "more") / str(i // 1000) / f"{i}.jpg"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(os.urandom(SAMPLE_BYTES))
    with open(top / "weights", "wb") as f:
        for _ in range(options.tensors):
            f.write(os.urandom(TENSOR_BYTES))
    write_tree(top / "tree", LISTED_NAMES)


def prepare(stack: contextlib.ExitStack, work: Path, options: argparse.Namespace) -> dict[str, Source]:
    """Store the same files for each path, and return the paths."""
    local, point = work / "local", work / "mnt"
    point.mkdir()
    write_data(local, options)
    write_tree(work / "source", UNPACKED_NAMES)
    run(["tar", "cf", work / "source.tar", "-C", work, "source"])
    command("dataset", "import", DATASET, str(local))
    size = sum(path.stat().st_size for path in local.rglob("*"))
    command("volume", "create", DISK, "--size", f"{2 * size // MIB + 256}MiB")
    with on_ext4(point, local):
        pass

    command("fs", "create", FILE_SYSTEM, "--size", f"{4 * size // MIB + 1024}MiB", "--overcommit")

    def mount(*flags: str, name: str = DATASET) -> Source:
        return lambda: mounted(point, lambda: command("mount", name, str(point), *flags))

    sources: dict[str, Source] = {
        "local": lambda: evicted(local), "mount": mount(),
        "mount --read-ahead 1MiB": mount("--read-ahead", "1MiB"), "ext4": lambda: on_ext4(point),
        "file system": mount(name=FILE_SYSTEM), "snapshot of the file system": mount(name=SNAPSHOT),
        "file system --cache-names 1s": mount("--cache-names", "1s", name=FILE_SYSTEM),
    }
    with sources["file system"]() as top:
        copy_tree(local, top)
    command("snapshot", "create", SNAPSHOT)
    if options.other:
        other = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=options.other)))
        copy_tree(local, other, ("small", "more"))
        sources["other"] = lambda: evicted(other)
    os.sync()
    wait_until(lambda: command("dataset", "show", DATASET).get("digest"), "the cell has computed the digest")
    return sources


def busy_seconds() -> float:
    fields = Path("/proc/stat").read_text().split()
    return sum(int(fields[i]) for i in (1, 2, 3, 6, 7)) / os.sysconf("SC_CLK_TCK")


def measure(load: Load, source: Source) -> dict[str, float]:
    if interrupted.is_set():
        sys.exit("interrupted")
    with source() as top:
        cpu, began = busy_seconds(), time.perf_counter()
        mib = load(top) / MIB
        seconds, cpu = time.perf_counter() - began, busy_seconds() - cpu
    if not mib:
        return {"seconds": seconds, "cpu_s": cpu}
    return {"mib_per_s": mib / seconds, "cpu_s_per_gib": cpu * 1024 / mib}


def epoch(source: Source, flags: list[str], workers: int) -> tuple[Load, Source]:
    """Return the case of a DataLoader epoch. Importing PyTorch and listing the files are not a part of its load."""
    here = Path(__file__).resolve().parent
    program = [here / "root.sh", "python3", here / "bench_loader.py", f"--workers={workers}", *flags]
    loader: Any = None

    @contextlib.contextmanager
    def with_loader() -> Iterator[Path]:
        nonlocal loader
        with source() as top:
            fd = os.open(top, os.O_DIRECTORY)
            with subprocess.Popen(
                [*map(str, program), f"--directory={fd}"], pass_fds=[fd], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                bufsize=0, start_new_session=True,
            ) as loader:
                os.close(fd)
                if not loader.stdout.readline():
                    sys.exit("the DataLoader did not start")
                yield top

    def load(_: Path) -> int:
        loader.stdin.write(b"\n")
        return int(loader.stdout.readline())

    return load, with_loader


def best_workers(name: str, source: Source, flags: list[str]) -> int:
    """Double a DataLoader's workers until its rate has clearly fallen, and return the fastest number."""
    rates: dict[int, float] = {}
    for workers in LOADER_WORKERS:
        rates[workers] = measure(*epoch(source, flags, workers))["mib_per_s"]
        print(f"{name}: {rates[workers]:.0f} MiB/s with {workers} workers", file=sys.stderr)
        if rates[workers] < 0.9 * max(rates.values()):
            break
    return max(rates, key=rates.__getitem__)


def loader_cases(sources: dict[str, Source], options: argparse.Namespace) -> dict[str, tuple[Load, Source]]:
    dataset = f"--dataset={DATASET}"
    kinds: dict[str, tuple[Source, list[str]]] = {
        **{path: (sources[path], []) for path in ("local", "mount", "other") if path in sources},
        "Dataset": (no_directory, [dataset]),
        "Dataset with views": (no_directory, [dataset, "--views"]),
        "Dataset, passing bytes on": (no_directory, [dataset, "--pass-bytes"]),
        "local, passing bytes on": (sources["local"], ["--pass-bytes"]),
    }
    cases = {}
    for kind, (source, flags) in kinds.items():
        name = f"DataLoader, {kind}"
        if re.search(options.cases, name):
            workers = best_workers(name, source, flags)
            cases[f"{name}, {workers} workers"] = epoch(source, flags, workers)
    return cases


def run_cases(sources: dict[str, Source], work: Path, options: argparse.Namespace) -> dict[str, dict[str, float]]:
    loads: dict[str, Load] = {"small files": small_files, "stream": stream, "mapped": mapped, "ls -lR": list_tree}
    cases = {f"{name}, {path}": (load, source) for name, load in loads.items() for path, source in sources.items()}
    del cases["small files, mount --read-ahead 1MiB"], cases["ls -lR, mount --read-ahead 1MiB"]
    cases["mapped, file system from the node cache"] = (mapped, lambda: from_node_cache(work, work / "mnt"))
    cases["stream, mount with O_DIRECT"] = (functools.partial(stream, flags=os.O_DIRECT), sources["mount"])
    runs_of_files = {"small files": (["small"], options.files), "more files": (["more", "small"], long_run(options))}
    for name, (directories, count) in runs_of_files.items():
        cases[f"{name}, local"] = (functools.partial(files_in, directories, read_files), sources["local"])
        cases[f"{name}, local in batches"] = (functools.partial(files_in, directories, hold_files), sources["local"])
        for method in ("read_batch", "read_views"):
            load = functools.partial(samples, method, range(long_run(options))[-count:])
            cases[f"{name}, {method}"] = (load, no_directory)
    for path in sources.keys() & {"file system", "other"}:
        empty = functools.partial(empty_directory, sources[path])
        cases[f"write one file, {path}"] = (functools.partial(save, options.tensors), empty)
        cases[f"write small files, {path}"] = (new_files, empty)
        cases[f"tar x, {path}"] = (functools.partial(unpack, work / "source.tar"), empty)
    cases = {name: case for name, case in cases.items() if re.search(options.cases, name)}
    cases |= loader_cases(sources, options)
    runs: dict[str, list[dict[str, float]]] = {name: [] for name in sorted(cases)}
    for _ in range(options.rounds):
        for name, results in runs.items():
            results.append(measure(*cases[name]))
            print(name, {key: round(value, 2) for key, value in results[-1].items()}, file=sys.stderr)
    return {
        name: {key: round(statistics.median(r[key] for r in results), 2) for key in results[0]}
        for name, results in runs.items()
    }


def go_client(options: argparse.Namespace) -> dict[str, dict[str, float]]:
    cases = "seqread-4m,randread-128k,randread-4k-qd32,seqwrite-4m"
    result = command(
        "bench", "--cell", os.environ["STRAKE_CELL"], "--volume", "trainer-go", "--case", cases,
        "--size", str(options.tensors * TENSOR_BYTES), "--depth", "16", "--seconds", "2",
        "--repeat", str(options.rounds),
    )
    measured = [c for c in result["cases"] if not c["name"].startswith("ceiling")]
    return {f"Go, {c['name']}": {key: round(c[key]) for key in ("mib_per_s", "iops")} for c in measured}


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError("it must be at least 1")
    return int(text)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--files", type=positive, default=12_000, help="files of 110 KB; long runs read more")
    parser.add_argument("--tensors", type=positive, default=32, help="size of the large file, in tensors of 32 MiB")
    parser.add_argument("--rounds", type=positive, default=3)
    parser.add_argument("--cases", type=re.compile, default="", metavar="PATTERN", help="run only those that match")
    parser.add_argument("--tls", action="store_true", help="encrypt all connections")
    parser.add_argument("--other", metavar="DIR", help="also measure the file system that has this directory")
    options = parser.parse_args()
    if options.other and not os.path.isdir(options.other):
        parser.error(f"--other: {options.other} is not a directory")
    if os.geteuid() != 0:
        parser.error("attaching a volume needs root")
    signal.signal(signal.SIGINT, lambda *_: interrupted.set())
    with contextlib.ExitStack() as stack:
        work = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        start_cell(stack, work, options)
        results = go_client(options)  # It comes first, because the cell is busy after the other cases' removals.
        results |= run_cases(prepare(stack, work, options), work, options)
    print(json.dumps(results, indent=2))


if __name__ == "__main__":
    main()
