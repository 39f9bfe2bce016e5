import bz2
import gzip
import io
import lzma
import pickle
import tarfile
import types
import warnings

import pytest
import torch.distributed
from torch.utils.data import DataLoader

import strake
from conftest import import_files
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
        "odd.tar": tar("./d/a.JPG", "./d/._a.JPG", "./d/a.seg.png", "./README", links=[("d/b.jpg", "./d/a.JPG")]),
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
    ds, want = ShardDataset(f"{laion}/train"), KEYS[10:13] + KEYS[25:]
    with monkeypatch.context() as patch:
        for function, value in ("is_initialized", True), ("get_world_size", 2), ("get_rank", 1):
            patch.setattr(torch.distributed, function, lambda value=value: value)
        assert keys(ds) == want
        for_a_spawned_worker = pickle.dumps(ds)
    assert keys(pickle.loads(for_a_spawned_worker)) == want and keys(ds) == KEYS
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


def test_mistakes_are_named(laion):
    with pytest.raises(strake.InvalidArgumentError, match="a.cls occurs twice, or apart"):
        list(ShardDataset(f"{laion}/apart.tar"))
    with pytest.raises(strake.InvalidArgumentError, match="no files with the extensions"):
        list(ShardDataset(f"{laion}/train", extensions=["gif"]))
    with pytest.raises(strake.NotFoundError, match="selects no file"):
        ShardDataset(f"{laion}/damaged")
    with pytest.raises(strake.CorruptError, match="use strake.torch.Samples"):
        list(ShardDataset(f"{laion}/train/stats.json"))
    with pytest.warns(UserWarning, match="ShardDataset"):
        Dataset(f"{laion}/train", group=True)


@pytest.mark.filterwarnings("error:.*samples_per_rank")
@pytest.mark.parametrize("ranks, workers, shuffle", [(1, 3, 0), (2, 2, 4)])
def test_the_exact_samples_per_rank_gives_each_sample_once(laion, ranks, workers, shuffle):
    seen = []
    for rank in range(ranks):
        ds = ShardDataset(
            f"{laion}/train", shuffle=shuffle, samples_per_rank=30 // ranks, num_replicas=ranks, rank=rank)
        first, again = (keys(DataLoader(ds, None, num_workers=workers)) for _ in range(2))
        assert first == again  # although the second pass knows the counts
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


def raise_warnings(worker):
    warnings.filterwarnings("error", ".*set_epoch")


@pytest.mark.filterwarnings("error:.*set_epoch")
@pytest.mark.parametrize("options", [{}, {"num_workers": 2}, {"num_workers": 2, "persistent_workers": True}])
def test_a_shuffled_pass_that_repeats_the_last_one_unasked_gets_a_warning(laion, options):
    ds = ShardDataset(f"{laion}/train", shuffle=4, samples_per_rank=6)
    loader = DataLoader(ds, 2, worker_init_fn=raise_warnings, **options)
    for epoch in 0, 0, 1:
        ds.set_epoch(epoch)
        list(loader)
    with pytest.raises(UserWarning, match="same samples in the same order"):
        list(loader)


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
    with pytest.warns(UserWarning, match="other shards"):
        iter(ShardDataset(f"{laion}/train/0.tar", shuffle=4)).load_state_dict(state)


@pytest.mark.filterwarnings("error:.*set_epoch")
@pytest.mark.parametrize("workers", [0, 1])
def test_a_pass_that_began_before_set_epoch_gets_a_warning(laion, workers):
    ds = ShardDataset(f"{laion}/train", shuffle=4)
    batches = iter(DataLoader(ds, num_workers=workers, worker_init_fn=raise_warnings))
    next(batches)
    ds.set_epoch(1)
    with pytest.raises(UserWarning, match=r"began before set_epoch\(1\)"):
        list(batches)


@pytest.fixture
def become_rank(monkeypatch):
    """Start a real process group and its store, and return a function that poses as one of three ranks in it."""
    store = torch.distributed.TCPStore("127.0.0.1", 0, is_master=True, use_libuv=False)
    torch.distributed.init_process_group("gloo", store=store, rank=0, world_size=1)
    monkeypatch.setattr("strake.torch._attendance._GRACE_SECONDS", 0)
    yield lambda rank: monkeypatch.setattr("strake.torch._shards.process_group", lambda: (3, rank))
    torch.distributed.destroy_process_group()


def raise_rank_warnings(_worker):
    """Give a worker the test's settings. From Python 3.14 on, workers are not forked and do not inherit them."""
    warnings.filterwarnings("error", "rank")
    strake.torch._attendance._GRACE_SECONDS = 0


@pytest.mark.filterwarnings("error:rank")
@pytest.mark.parametrize("workers", [0, 2])
def test_a_rank_that_reads_alone_gets_one_warning(laion, become_rank, workers):
    def read(**options):
        dataset = ShardDataset(f"{laion}/train", **options)
        return list(DataLoader(dataset, None, num_workers=workers, worker_init_fn=raise_rank_warnings))

    become_rank(0)
    assert read(num_replicas=3, rank=0)
    with pytest.raises(UserWarning, match="rank 0 has read its 1/3"):
        read()
    assert read()

    unfinished = iter(ShardDataset(f"{laion}/train", shuffle=2))
    next(unfinished)
    become_rank(1)
    assert read(shuffle=2) and list(unfinished)
