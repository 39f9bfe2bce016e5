"""Measures what a new version of a dataset costs, and how fast a mapped model loads through a default mount.

Run it with `make bench-versions`, as root. It uses the cell of bench_trainer.py, with TLS and cold caches.
Bytes are those that the servers read from the disk, so they include maps, indexes and cleaning. It prints JSON.
"""

import argparse
import contextlib
import functools
import json
import os
import re
import signal
import statistics
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from bench_trainer import MIB, TENSOR_BYTES, command, interrupted, mapped, measure, mounted, positive, start_cell

MODEL = "model.safetensors"


def write_files(directory: Path, mib: int) -> None:
    directory.mkdir()
    for i in range(mib):
        (directory / f"{directory.name}-{i}").write_bytes(os.urandom(MIB))


def import_and_digest(name: str, *arguments: str) -> None:
    command("dataset", "import", name, *arguments)
    while not command("dataset", "show", name).get("digest") and not interrupted.is_set():
        time.sleep(0.2)


def bytes_from_disk() -> int:
    """Return what the servers, which are this process's children, have read from the disk."""
    children = Path(f"/proc/self/task/{os.getpid()}/children").read_text().split()
    return sum(int(re.findall(r"read_bytes: (\d+)", Path(f"/proc/{pid}/io").read_text())[0]) for pid in children)


def cost(work: Callable[[], object], mib: int) -> dict[str, float]:
    before, began = bytes_from_disk(), time.perf_counter()
    work()
    read = (bytes_from_disk() - before) / MIB
    return {"seconds": round(time.perf_counter() - began, 2), "read_mib": round(read), "share": round(read / mib, 4)}


def versions(work: Path, mib: int) -> dict[str, object]:
    added = max(mib // 100, 1)
    write_files(work / "old", mib)
    write_files(work / "new", added)

    def diff() -> None:
        result = command("dataset", "diff", "d@v1", "d@v2")
        if not len(result["changes"]) == result["added"] == added:
            raise RuntimeError(f"the diff does not list just the {added} new files: {result}")

    return {
        "first import and digest": cost(lambda: import_and_digest("d@v1", f"{work}/old"), mib),
        "import of 1 % and digest": cost(lambda: import_and_digest("d@v2", "--base", "d@v1", f"{work}/new"), mib),
        "diff": cost(diff, mib),
        "tag verify": cost(lambda: command("tag", "verify", "d@v2"), mib),
    }


def model(work: Path, tensors: int, rounds: int) -> dict[str, object]:
    with open(work / MODEL, "wb") as f:
        for _ in range(tensors):
            f.write(os.urandom(TENSOR_BYTES))
    import_and_digest("model@v1", str(work / MODEL))
    os.sync()
    point = work / "mnt"
    point.mkdir()

    def rate(*flags: str) -> float:
        mount = functools.partial(command, "mount", "model@v1", str(point), *flags)
        return measure(functools.partial(mapped, name=MODEL), lambda: mounted(point, mount))["mib_per_s"]

    runs = [(rate(), rate("--read-ahead", "256KiB")) for _ in range(rounds)]
    default, small = map(statistics.median, zip(*runs))
    return {
        "mapped, default mount": {"mib_per_s": round(default), "ratio": round(default / small, 2)},
        "mapped, --read-ahead 256KiB": {"mib_per_s": round(small)},
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--mib", type=positive, default=10240, help="size of the dataset, in files of 1 MiB")
    parser.add_argument("--tensors", type=positive, default=32, help="size of the model, in tensors of 32 MiB")
    parser.add_argument("--rounds", type=positive, default=5)
    parser.set_defaults(tls=True)
    options = parser.parse_args()
    if os.geteuid() != 0:
        parser.error("raising a mount's read-ahead needs root")
    signal.signal(signal.SIGINT, lambda *_: interrupted.set())
    with contextlib.ExitStack() as stack:
        work = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        start_cell(stack, work, options)
        results = model(work, options.tensors, options.rounds) | versions(work, options.mib)
    print(json.dumps(results, indent=2))


if __name__ == "__main__":
    main()
