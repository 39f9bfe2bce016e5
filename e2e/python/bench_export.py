"""Measures `checkpoint export --format safetensors` beside the export in PyTorch's format.

Run it with `make bench-export`. Several ranks save a checkpoint of float32 into a throwaway cell of six chunk
server processes. One tensor has three eighths of it. That tensor and half of the others are divided by columns,
and the rest by rows. Rates are in MiB of the checkpoint, and include the sync of the files. It prints JSON.
"""

import argparse
import contextlib
import functools
import json
import os
import re
import subprocess
import tempfile
import time
from pathlib import Path

import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.tensor import DTensor, Shard

from bench_samples import Figures, compare, ratio
from bench_trainer import MIB, command, positive, start_cell
from local_cell import BINARY, wait_until
from strake.torch import CheckpointWriter

COLUMNS = 8192
SMALL_TENSORS = 40
MODEL = ["--format", "safetensors", "--prefix", "model"]
CASES = {
    "pytorch": [], "safetensors": MODEL, "bf16": [*MODEL, "--dtype", "bf16"], "f16": [*MODEL, "--dtype", "f16"],
    "dataset": [*MODEL, "--to", "model@v1"],
}


def save(rank: int, ranks: int, work: Path, mib: int) -> None:
    dist.init_process_group("gloo", init_method=f"file://{work}/store", rank=rank, world_size=ranks)
    mesh, elements = init_device_mesh("cpu", (ranks,)), mib * MIB // 4 // ranks
    values = torch.randn(elements * 3 // 8) * 0.02

    def tensor(count: int, dimension: int) -> object:
        local = values[:count].view(-1, COLUMNS // ranks if dimension else COLUMNS)
        return DTensor.from_local(local, mesh, [Shard(dimension)])

    state = {f"layers.{n}": tensor(elements * 5 // 8 // SMALL_TENSORS, n % 2) for n in range(SMALL_TENSORS)}
    dcp.save({"model": {"embedding": tensor(len(values), 1), **state}}, storage_writer=CheckpointWriter("run", 1))
    dist.barrier()


def timed_export(arguments: list[str], mib: int) -> Figures:
    os.sync()
    began, peak_kib = time.perf_counter(), 0
    with subprocess.Popen([BINARY, "checkpoint", "export", "run", *arguments], stdout=subprocess.DEVNULL) as process:
        while process.poll() is None:  # A child's rusage would include the memory of this process.
            if peak := re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text()):
                peak_kib = int(peak[1])
            time.sleep(0.02)
    if process.returncode:
        raise subprocess.CalledProcessError(process.returncode, process.args)
    seconds, times = time.perf_counter() - began, os.times()
    return {"mib_per_s": mib / seconds, "peak_mib": peak_kib / 1024, "cpu_s": times[2] + times[3]}


def export(flags: list[str], mib: int) -> Figures:
    if "--to" not in flags:
        with tempfile.TemporaryDirectory() as directory:
            return timed_export([directory, *flags], mib)
    figures = timed_export(flags, mib)
    wait_until(lambda: command("dataset", "show", "model@v1").get("digest"), "the cell has computed the digest")
    command("dataset", "rm", "model", "--yes")
    return figures


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--cases", nargs="+", choices=CASES, default=list(CASES))
    parser.add_argument("--gib", type=positive, default=8, help="size of the checkpoint")
    parser.add_argument("--ranks", type=int, choices=[1, 2, 4, 8, 16, 32, 64], default=4)
    parser.add_argument("--rounds", type=positive, default=3)
    parser.add_argument("--tls", action="store_true")
    options = parser.parse_args()
    mib = options.gib * 1024
    with contextlib.ExitStack() as stack:
        work = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        start_cell(stack, work, options)
        torch.multiprocessing.start_processes(save, (options.ranks, work, mib), options.ranks, start_method="fork")
        assert command("checkpoint", "ls", "run")["checkpoints"][0]["bytes"] == mib * MIB
        results = compare({case: functools.partial(export, CASES[case], mib) for case in options.cases}, options.rounds)
    if "pytorch" in results:
        for case, figures in results.items():
            figures["ratio to pytorch"] = ratio(results, case, "pytorch", "mib_per_s")
    print(json.dumps(results, indent=2))


if __name__ == "__main__":
    main()
