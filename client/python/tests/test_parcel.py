"""Batches leave a loader's workers through shared memory, and arrive as they would through the pipe."""

import gc
import io
import random
import tarfile

import numpy
import pytest
import torch
from torch.utils.data import DataLoader, Subset

import strake
from conftest import import_files
from strake.torch import Dataset, Mixture, Samples, ShardDataset

# The later files are much larger, so that a worker outgrows its slots.
CONTENTS = {f"{i % 2}/{i:02}.bin": random.Random(i).randbytes(40_000 + 200 * i * i) for i in range(48)}
CONTENTS = dict(sorted(CONTENTS.items()))
TOTAL = sum(map(len, CONTENTS.values()))


@pytest.fixture(scope="module")
def files(cell):
    return import_files("parcels@v1", CONTENTS)


@pytest.fixture(scope="module")
def shards(cell):
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as tar:
        for path, data in CONTENTS.items():
            member = tarfile.TarInfo(path)
            member.size = len(data)
            tar.addfile(member, io.BytesIO(data))
    return import_files("parcel-shards@v1", {"a.tar": packed.getvalue()}, flags=["--index"])


def bytes_read():
    with open("/proc/thread-self/io") as counters:
        return int(counters.read().split()[1])


def slots_mapped():
    with open("/proc/self/maps") as maps:
        return maps.read().count("memfd:strake")


def plain(value):
    """Return a batch in a form that == compares, with the types of its parts."""
    if isinstance(value, (torch.Tensor, numpy.ndarray)):
        return type(value), value.tolist()
    if isinstance(value, dict):
        return {key: plain(item) for key, item in value.items()}
    return (type(value), [plain(item) for item in value]) if isinstance(value, (list, tuple)) else (type(value), value)


def as_array(data):
    return numpy.frombuffer(data, dtype=numpy.uint8).copy()


@pytest.mark.parametrize("kind", [
    "bytes", "labels", "groups", "arrays", "subset", "unbatched", "samples", "shards", "mixture", "plain mixture",
])
def test_a_batch_is_the_same_and_bypasses_the_pipe(files, shards, kind):
    dataset, options = {
        "bytes": lambda: (Dataset(files), {}),
        "labels": lambda: (Dataset(files, labels=True), {}),
        "groups": lambda: (Dataset(files, group=True), {}),
        "arrays": lambda: (Dataset(files, as_array), {"collate_fn": list}),
        "subset": lambda: (Subset(Dataset(files), range(48)), {}),
        "unbatched": lambda: (Dataset(files), {"batch_size": None}),
        "samples": lambda: (Samples(shards), {}),
        "shards": lambda: (ShardDataset(shards), {}),
        "mixture": lambda: (Mixture({name: Dataset(f"{files}/{name}") for name in "01"}), {}),
        "plain mixture": lambda: (Mixture({"all": strake.Dataset(files)}), {}),
    }[kind]()
    options = {"batch_size": 4, **options}
    want = plain(list(DataLoader(dataset, **options)))
    loader = DataLoader(dataset, num_workers=1, persistent_workers=True, **options)
    assert plain(list(loader)) == want  # This also imports what a pass needs.
    before, got = bytes_read(), list(loader)
    assert bytes_read() - before < TOTAL / 4
    assert plain(got) == want


@pytest.mark.parametrize("start", ["fork", "spawn"])
def test_the_slots_end_with_the_loader(files, start):
    dataset = Dataset(files)
    gc.collect()
    before = slots_mapped()
    batches = iter(DataLoader(dataset, batch_size=4, num_workers=2, multiprocessing_context=start))
    assert next(batches) + next(batches) == list(CONTENTS.values())[:8]
    assert slots_mapped() > before
    del batches
    gc.collect()
    assert slots_mapped() == before


class Nested(torch.utils.data.Dataset):
    def __init__(self, inner):
        self.inner = inner

    def __len__(self):
        return 1

    def __getitem__(self, index):
        return sum(len(sample) for batch in DataLoader(self.inner, batch_size=4) for sample in batch)


def test_a_loader_inside_a_worker_gets_plain_batches(files):
    assert list(DataLoader(Nested(Dataset(files)), batch_size=None, num_workers=1)) == [TOTAL]
