"""Runs one workload through a Python interface, for bench_interfaces.py.

Usage: bench_calls.py INTERFACE WORKLOAD NAME BYTES. It prints a line when it is ready, begins when it has read a line,
and then prints the bytes that it has moved. Each interface is a generator, which yields once it is ready.
"""

import mmap
import os
import random
import sys
import time
import warnings
from collections.abc import Callable, Iterator
from typing import Any

import strake

MIB = 1 << 20
LARGE_BYTES = 4 * MIB
SMALL_BYTES = 4096
SMALL_SECONDS = 2
TENSOR_BYTES = 32 * MIB
BATCH = 256
WORKERS = 2

Steps = Iterator[int]  # first 0 when it is ready, and then the bytes


def small_requests(request: Callable[[int], object], size: int) -> int:
    moved, end = 0, time.monotonic() + SMALL_SECONDS
    while time.monotonic() < end:
        request(random.randrange(size // SMALL_BYTES) * SMALL_BYTES)
        moved += SMALL_BYTES
    return moved


def through_file(open_file: Callable[[], Any], sync: Callable[[Any], object], workload: str, size: int) -> Steps:
    """Use a file object as most programs do: one request at a time, from and into their own memory."""
    large, small = bytearray(os.urandom(LARGE_BYTES)), os.urandom(SMALL_BYTES)
    with open_file() as f:
        def read_small(at: int) -> None:
            f.seek(at)
            f.read(SMALL_BYTES)

        def write_small(at: int) -> None:
            f.seek(at)
            f.write(small)
            sync(f)

        yield 0
        if workload == "read-large":
            yield sum(f.readinto(large) for _ in range(size // LARGE_BYTES))
        elif workload == "write-large":
            moved = sum(f.write(large) for _ in range(size // LARGE_BYTES))
            sync(f)
            yield moved
        else:
            yield small_requests(read_small if workload == "read-small" else write_small, size)


def python_file(workload: str, name: str, size: int) -> Steps:
    mode = "r+b" if workload.startswith("write") else "rb"
    return through_file(lambda: strake.open(name, mode), lambda f: f.flush(), workload, size)


def fsspec_file(workload: str, url: str, size: int) -> Steps:
    import fsspec

    import strake.fsspec
    import strake.strakefs  # noqa: F401

    mode = "wb" if workload.startswith("write") else "rb"
    return through_file(lambda: fsspec.open(url, mode), lambda f: f.flush(), workload, size)


def local_file(workload: str, path: str, size: int) -> Steps:
    mode = "wb" if workload.startswith("write") else "rb"
    flags = os.O_DIRECT if workload == "read-small" else 0  # The page cache would soon hold the whole file.
    if not flags:
        yield from through_file(lambda: open(path, mode, buffering=0), lambda f: os.fsync(f.fileno()), workload, size)
        return
    with open(os.open(path, os.O_RDONLY | flags), "rb", buffering=0) as f, mmap.mmap(-1, SMALL_BYTES) as block:
        yield 0
        yield small_requests(lambda at: os.preadv(f.fileno(), [block], at), size)


def mapped_file(_: str, path: str, size: int) -> Steps:
    """Copy a mapped file tensor by tensor, as the safetensors package loads a model."""
    tensor = memoryview(bytearray(b"x") * TENSOR_BYTES)
    yield 0
    with open(path, "rb") as f, mmap.mmap(f.fileno(), 0, access=mmap.ACCESS_COPY) as file, memoryview(file) as source:
        for at in range(0, size, TENSOR_BYTES):
            tensor[:] = source[at:at + TENSOR_BYTES]
    yield size


def safetensors_model(_: str, url: str, size: int) -> Steps:
    import torch  # noqa: F401

    import strake.safetensors

    yield 0
    tensors = strake.safetensors.load(url)
    yield sum(tensor.nbytes for tensor in tensors.values())


def checkpoint(workload: str, run: str, size: int) -> Steps:
    import torch
    import torch.distributed.checkpoint as dcp

    from strake.torch import CheckpointReader, CheckpointWriter

    first = torch.randint(256, (TENSOR_BYTES,), dtype=torch.uint8)
    state = {f"layer{i}": first.clone() for i in range(size // TENSOR_BYTES)}
    yield 0
    if workload == "write-large":
        dcp.save(state, storage_writer=CheckpointWriter(run, step=1))
    else:
        dcp.load(state, storage_reader=CheckpointReader(run))
    yield size


def as_tensor(data: memoryview) -> Any:
    import torch

    return torch.frombuffer(data, dtype=torch.uint8)


def epoch(open_dataset: Callable[[Any, str], Any], count: Callable[[Any], int]) -> Callable[[str, str, int], Steps]:
    """Return the interface of a DataLoader, given how it opens its dataset and counts the bytes of a batch."""
    def steps(_: str, name: str, size: int) -> Steps:
        import torch.utils.data

        import strake.torch

        dataset = open_dataset(strake.torch, name)
        shuffle = not isinstance(dataset, torch.utils.data.IterableDataset)
        loader = torch.utils.data.DataLoader(dataset, BATCH, shuffle=shuffle, num_workers=WORKERS)
        yield 0
        yield sum(map(count, loader))

    return steps


def total_length(samples: list[bytes]) -> int:
    return sum(map(len, samples))


INTERFACES: dict[str, Callable[[str, str, int], Steps]] = {
    "python": python_file, "fsspec": fsspec_file, "file": local_file, "mapped": mapped_file,
    "safetensors": safetensors_model, "checkpoint": checkpoint,
    "lengths": epoch(lambda module, name: module.Dataset(name, len), lambda batch: int(batch.sum())),
    "bytes": epoch(lambda module, name: module.Dataset(name), total_length),
    "tensors": epoch(lambda module, name: module.Dataset(name, as_tensor, views=True), lambda batch: int(batch.nbytes)),
    "samples": epoch(lambda module, name: module.Samples(name), lambda batch: total_length(batch["bin"])),
    "shards": epoch(lambda module, name: module.ShardDataset(name), lambda batch: total_length(batch["bin"])),
}


def main() -> None:
    interface, workload, name, size = sys.argv[1:]
    warnings.simplefilter("ignore", UserWarning)  # PyTorch's, about a single process and read-only buffers
    steps = INTERFACES[interface](workload, name, int(size))
    next(steps)
    input("ready\n")
    for moved in steps:
        print(moved, flush=True)


if __name__ == "__main__":
    main()
