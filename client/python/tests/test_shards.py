import bz2
import gzip
import io
import itertools
import lzma
import pickle
import tarfile
import types
import zlib

import pytest
import torch.distributed
from torch.utils.data import ChainDataset, DataLoader, IterableDataset

import strake
from conftest import import_files, in_child
from strake.torch import Dataset, ShardDataset


def tar(*paths, links=()):
    with tarfile.open(fileobj=(file := io.BytesIO()), mode="w") as archive:
        for path in paths:
            member = tarfile.TarInfo(path)
            member.size = len(path)
            archive.addfile(member, io.BytesIO(path.encode(errors="surrogateescape")))
        for path, target in links:
            member = tarfile.TarInfo(path)
            member.type, member.linkname = tarfile.LNKTYPE, target
            archive.addfile(member)
    return file.getvalue()


def shard(keys):
    return tar(*(f"{key}.{field}" for key in keys for field in ("jpg", "cls")))


KEYS = [f"{n:02}" for n in range(30)]
GOOD = shard(KEYS[:10])
DAMAGED = {
    "empty": b"", "text": b"no tar" * 200, "in-data": GOOD[:1540], "in-header": GOOD[:1100], "no-end": GOOD[:2048],
    "header": GOOD[:2048] + b"x" + GOOD[2049:], "gzip": gzip.compress(GOOD)[:-3], "xz": lzma.compress(GOOD)[:-20],
}


@pytest.fixture(scope="module")
def laion(cell):
    return import_files("laion@v1", {
        "train/0.tar": GOOD, "train/1.tar.gz": gzip.compress(shard(KEYS[10:13])), "train/stats.json": b"{}",
        "train/2.tar.xz": lzma.compress(shard(KEYS[13:20]) + shard(KEYS[20:25])),
        "train/3.tar.bz2": bz2.compress(shard(KEYS[25:])),
        "odd.tar": tar(
            "./d/a.JPG", "./d/._a.JPG", "./d/a.seg.png", "./README", "./__meta__/c.json",
            links=[("d/b.jpg", "./d/a.JPG")]),
        "apart.tar": tar("a.jpg", "b.jpg", "a.cls"),
        **{f"damaged/{name}": data for name, data in DAMAGED.items()},
    })


def keys(samples):
    return [sample["__key__"] for sample in samples]


def test_samples_follow_the_rules_of_webdataset(laion):
    url = f"strake://{laion}/odd.tar"
    assert list(ShardDataset(url)) == [
        {"__key__": "d/a", "__url__": url, "jpg": b"./d/a.JPG", "seg.png": b"./d/a.seg.png"},
        {"__key__": "d/b", "__url__": url, "jpg": b"./d/a.JPG"},
    ]
    assert list(ShardDataset(url, sorted, extensions="png")) == [["__key__", "__url__", "seg.png"]]
    assert keys(ShardDataset(f"{laion}/train")) == KEYS


@pytest.mark.parametrize("shuffle", [0, 4])
@pytest.mark.parametrize("ranks, workers", [(1, 3), (2, 2), (3, 2), (5, 1), (7, 3)])
def test_ranks_and_workers_see_each_sample_once(laion, monkeypatch, ranks, workers, shuffle):
    seen = []
    for rank in range(ranks):
        ds = ShardDataset(f"{laion}/train", shuffle=shuffle, num_replicas=ranks, rank=rank)
        for worker in range(workers):
            info = types.SimpleNamespace(num_workers=workers, id=worker)
            monkeypatch.setattr("strake.torch._shards.get_worker_info", lambda: info)
            seen += keys(ds)
    assert sorted(seen) == KEYS


def test_set_epoch_reaches_persistent_workers(laion):
    ds = ShardDataset(f"{laion}/train", shuffle=8)
    loader, orders = DataLoader(ds, None, num_workers=2, persistent_workers=True), []
    for epoch in 0, 1, 0:
        ds.set_epoch(epoch)
        orders.append(keys(loader))
    assert orders[0] == orders[2] != orders[1] and sorted(orders[0]) == sorted(orders[1]) == KEYS


def test_the_rank_comes_from_the_process_group_or_the_launcher(laion, monkeypatch):
    ds = ShardDataset(f"{laion}/train", samples_per_rank=5)
    want = keys(ShardDataset(f"{laion}/train", samples_per_rank=5, num_replicas=2, rank=1))
    with monkeypatch.context() as patch:
        for function, value in ("is_initialized", True), ("get_world_size", 2), ("get_rank", 1):
            patch.setattr(torch.distributed, function, lambda value=value: value)
        assert keys(ds) == want
        for_a_spawned_worker = pickle.dumps(ds)
    assert keys(pickle.loads(for_a_spawned_worker)) == want and keys(ds) == KEYS[:5] != want
    monkeypatch.setenv("WORLD_SIZE", "2")
    monkeypatch.setenv("RANK", "1")
    assert keys(ds) == want


@pytest.mark.parametrize("ranks, last", [(2, 1), (16, 13)])
def test_samples_per_rank_evens_out_the_ranks(laion, ranks, last):
    for rank in 0, last:
        ds = ShardDataset(f"{laion}/train", samples_per_rank=15, num_replicas=ranks, rank=rank)
        assert len(ds) == len(list(DataLoader(ds, None, num_workers=2))) == 15


@pytest.mark.parametrize("path", DAMAGED)
def test_a_damaged_shard_is_not_taken_for_a_short_one(laion, path):
    with pytest.raises(strake.CorruptError, match=f"damaged/{path}"):
        list(ShardDataset(f"{laion}/damaged/{path}"))


def test_a_directory_with_a_shard_under_another_name_is_refused(cell):
    with pytest.raises(strake.InvalidArgumentError, match="b.tar.1 seems to be a shard"):
        ShardDataset(import_files("renamed-shards@v1", {"a.tar": bytes(10240), "b.tar.1": bytes(10240)}))


def test_mistakes_are_named(laion):
    with pytest.raises(strake.InvalidArgumentError, match="a.cls occurs twice, or apart"):
        list(ShardDataset(f"{laion}/apart.tar"))
    with pytest.raises(strake.InvalidArgumentError, match="no files with the extensions"):
        list(ShardDataset(f"{laion}/train", extensions=["gif"]))
    with pytest.raises(strake.NotFoundError, match="selects no file"):
        ShardDataset(f"{laion}/damaged")
    with pytest.raises(strake.CorruptError, match="use strake.torch.Samples"):
        list(ShardDataset(f"{laion}/train/stats.json"))
    with pytest.raises(strake.InvalidArgumentError, match="ShardDataset"):
        Dataset(f"{laion}/train", group=True)
    assert len(Dataset(f"{laion}/train", group=True, extensions="*")) == 5


@pytest.mark.filterwarnings("error:.*samples_per_rank")
@pytest.mark.parametrize("ranks, workers, shuffle", [(1, 3, 0), (2, 2, 4)])
def test_the_exact_samples_per_rank_gives_each_sample_once(laion, ranks, workers, shuffle):
    seen = []
    for rank in range(ranks):
        ds = ShardDataset(
            f"{laion}/train", shuffle=shuffle, samples_per_rank=30 // ranks, num_replicas=ranks, rank=rank)
        first = keys(DataLoader(ds, None, num_workers=workers))
        ds.set_epoch(0)
        assert keys(DataLoader(ds, None, num_workers=workers)) == first  # although the second pass knows the counts
        seen += first
    assert sorted(seen) == KEYS


def test_short_shuffled_epochs_reach_the_end_of_a_shard_and_count_it_once(laion, data_requests):
    ds, seen = ShardDataset(f"{laion}/train/0.tar", shuffle=4, samples_per_rank=1), set()
    for epoch in range(80):
        ds.set_epoch(epoch)
        seen.update(keys(ds))
    assert sorted(seen) == KEYS[:10] and sum(data_requests) == 81 * len(GOOD)


def test_a_shuffled_epoch_begins_anywhere_in_a_large_shard_without_counting_it(cell, data_requests):
    with tarfile.open(fileobj=(file := io.BytesIO()), mode="w") as archive:
        for n in range(1000):
            member = tarfile.TarInfo(f"{n}.jpg")
            member.size = 24_000
            archive.addfile(member, io.BytesIO(bytes(member.size)))
    name, starts, bytes_read = import_files("large-shard@v1", {"0.tar": file.getvalue()}), [], []
    for seed in range(8):
        ds = ShardDataset(name, shuffle=1, seed=seed, samples_per_rank=1)
        data_requests.clear()
        starts += map(int, keys(ds))
        bytes_read.append(sum(data_requests))
    assert min(bytes_read) < file.tell() and min(starts) < 300 and max(starts) > 700


@pytest.mark.parametrize("drop_last", [False, True])
@pytest.mark.parametrize("workers, batch", [(2, 4), (3, 4), (4, 5), (2, 20)])
def test_a_loader_has_as_many_batches_as_its_length(laion, workers, batch, drop_last):
    ds = ShardDataset(f"{laion}/train", shuffle=4, samples_per_rank=30)
    loader = DataLoader(ds, batch, num_workers=workers, drop_last=drop_last)
    batches = keys(loader)
    assert len(batches) == len(loader)
    assert len(set(sum(batches, []))) == (30 - 30 % batch if drop_last else 30)


def in_epoch(laion, epoch, workers):
    ds = ShardDataset(f"{laion}/train", shuffle=4, samples_per_rank=8)
    ds.set_epoch(epoch)
    return keys(DataLoader(ds, 2, num_workers=workers))


@pytest.mark.parametrize("options", [{}, {"num_workers": 2}, {"num_workers": 2, "persistent_workers": True}])
def test_each_shuffled_pass_has_the_next_epoch_but_a_look_does_not_count(laion, options):
    ds = ShardDataset(f"{laion}/train", shuffle=4, samples_per_rank=8)
    loader = DataLoader(ChainDataset([ds]), 2, **options)
    want = [in_epoch(laion, epoch, loader.num_workers) for epoch in range(3)]
    next(iter(ds))
    assert keys(loader) == want[0]
    next(iter(loader))
    assert keys(itertools.islice(loader, 2)) == want[1][:2]
    assert keys(loader) == want[2]
    ds.set_epoch(1)
    next(iter(loader))
    assert [keys(loader), keys(loader)] == want[1:]


@pytest.mark.parametrize("workers", [0, 2])
def test_a_second_pass_of_several_ranks_needs_set_epoch(laion, workers):
    ds = ShardDataset(f"{laion}/train", shuffle=4, num_replicas=2, rank=0)
    loader = DataLoader(ds, 2, num_workers=workers)
    next(iter(loader))
    first = keys(loader)
    with pytest.raises(strake.InvalidArgumentError, match="set_epoch before each pass"):
        next(iter(loader))
    ds.set_epoch(0)
    assert keys(loader) == first


class Twice(IterableDataset):
    def __init__(self, dataset):
        self.dataset = dataset

    def __iter__(self):
        for _ in range(2):
            yield from self.dataset


@pytest.mark.parametrize("workers", [0, 2])
def test_a_wrapper_that_repeats_the_dataset_gets_the_next_epoch(laion, workers):
    ds = ShardDataset(f"{laion}/train", shuffle=4, samples_per_rank=8)
    got = keys(DataLoader(Twice(ds), 2, num_workers=workers))
    assert got == in_epoch(laion, 0, workers) + in_epoch(laion, 1, workers)


class Hiding(IterableDataset):
    def __init__(self, dataset):
        self.begin = dataset.__iter__

    def __iter__(self):
        return self.begin()


def test_a_dataset_that_is_hidden_from_its_loader_needs_set_epoch(laion):
    ds = ShardDataset(f"{laion}/train", shuffle=4, samples_per_rank=8)
    loader = DataLoader(Hiding(ds), 2, num_workers=2)
    for epoch in 0, 1:
        ds.set_epoch(epoch)
        assert keys(loader) == in_epoch(laion, epoch, 2)
    with pytest.raises(strake.InvalidArgumentError, match="set_epoch before each pass"):
        list(loader)


@pytest.mark.parametrize("workers", [0, 2])
def test_ranks_that_inherit_a_dataset_count_their_own_passes(laion, workers):
    ds = ShardDataset(f"{laion}/train", shuffle=4, samples_per_rank=8)
    want = [in_epoch(laion, epoch, workers) for epoch in range(2)]

    def rank():
        assert [keys(DataLoader(ds, 2, num_workers=workers)) for _ in range(2)] == want

    for _ in range(2):
        in_child(rank)


def test_a_pass_resumes_without_transforming_the_earlier_samples(laion):
    ds, rest = ShardDataset(f"{laion}/train", shuffle=4), []
    ds.set_epoch(3)
    first = iter(ds)
    next(first)
    state = first.state_dict()
    second = iter(ShardDataset(f"{laion}/train", rest.append, shuffle=4))
    second.load_state_dict(state)
    assert len(list(second)) == 29 and rest == list(first)
    ds.set_epoch(4)
    later = iter(ds)
    later.load_state_dict(state)
    assert sorted(keys(later)) == KEYS
    for other in ShardDataset(f"{laion}/train/0.tar", shuffle=4), ShardDataset(f"{laion}/train", shuffle=5):
        with pytest.raises(strake.InvalidArgumentError, match="other shards"):
            iter(other).load_state_dict(state)


def test_a_pass_resumes_from_release_0_6_0_but_not_on_other_shards_of_the_same_size(name):
    first, other = (import_files(f"{name}@v{n}", {"0.tar": shard(KEYS[n:n + 3])}) for n in range(2))
    layout = zlib.crc32(repr(([("0.tar", len(shard(KEYS[:3])))], ("",), 0, None, 1, 1)).encode())
    samples = iter(ShardDataset(first))
    samples.load_state_dict((layout, 0, 0, 1, 1, False))
    assert next(samples)["__key__"] == KEYS[1]
    with pytest.raises(strake.InvalidArgumentError, match="other shards"):
        iter(ShardDataset(other)).load_state_dict(samples.state_dict())


def test_set_epoch_is_refused_only_while_the_workers_begin_a_pass(laion):
    ds = ShardDataset(f"{laion}/train", shuffle=4, samples_per_rank=8)
    batches = iter(DataLoader(ds, 2, num_workers=2))
    ds.set_epoch(1)
    with pytest.raises(strake.InvalidArgumentError, match=r"before set_epoch\(1\)"):
        next(batches)
    del batches
    batches = iter(DataLoader(ds, 2, num_workers=2))
    ds.set_epoch(1)
    first = keys(itertools.islice(batches, 2))
    ds.set_epoch(2)
    assert first + keys(batches) == in_epoch(laion, 1, 2)


@pytest.mark.parametrize("workers", [0, 1])
@pytest.mark.parametrize("rank", [0, 1])
def test_a_job_of_several_ranks_must_say_how_they_read(laion, monkeypatch, rank, workers):
    monkeypatch.setattr("strake.torch._shards.process_group", lambda: (2, rank))
    with pytest.raises(strake.InvalidArgumentError, match="num_replicas=1, rank=0"):
        next(iter(DataLoader(ShardDataset(f"{laion}/train"), num_workers=workers)))
    assert keys(ShardDataset(f"{laion}/train", num_replicas=1, rank=0)) == KEYS


def test_a_shard_that_a_link_also_leads_to_counts_once(name):
    url = import_files(f"{name}@v1", {"v2/0.tar": GOOD}, [("latest", "v2")])
    for pattern in "", "/*/*.tar", "/latest":
        assert keys(ShardDataset(url + pattern)) == KEYS[:10]
