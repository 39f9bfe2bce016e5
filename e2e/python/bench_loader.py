"""Runs one shuffled DataLoader epoch for bench_trainer.py, whose own Python needs no PyTorch.

It prints a line when the dataset is open, begins when it has read a line, and then prints the bytes of the epoch.
"""

import argparse
import os
import warnings
from collections.abc import Callable, Sized
from typing import Any

import torch.utils.data

import strake.torch

BATCH = 256
EXTENSION = ".jpg"


class Files(torch.utils.data.Dataset[Any]):
    """The samples below the working directory."""

    def __init__(self, transform: Callable[[Sized], Any] | None) -> None:
        self.transform = transform
        self.paths = [f"{top}/{name}" for top, _, names in os.walk(".") for name in names if name.endswith(EXTENSION)]

    def __len__(self) -> int:
        return len(self.paths)

    def __getitem__(self, index: int) -> Any:
        with open(self.paths[index], "rb", buffering=0) as f:
            data = f.read()
        return self.transform(data) if self.transform else data


def open_dataset(options: argparse.Namespace) -> torch.utils.data.Dataset[Any]:
    transform = None if options.pass_bytes else len
    if options.dataset:
        return strake.torch.Dataset(options.dataset, transform, extensions=[EXTENSION], views=options.views)
    os.fchdir(options.directory)
    return Files(transform)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--directory", type=int, required=True, help="a descriptor, which also works after a chroot")
    parser.add_argument("--dataset", help="read this with strake.torch.Dataset instead")
    parser.add_argument("--views", action="store_true")
    parser.add_argument("--pass-bytes", action="store_true", help="send the bytes to the main process")
    parser.add_argument("--workers", type=int, required=True)
    options = parser.parse_args()
    warnings.filterwarnings("ignore", "This DataLoader will create")
    loader = torch.utils.data.DataLoader(open_dataset(options), BATCH, shuffle=True, num_workers=options.workers)
    input("ready\n")
    print(sum(sum(map(len, batch)) if options.pass_bytes else int(batch.sum()) for batch in loader), flush=True)


if __name__ == "__main__":
    main()
