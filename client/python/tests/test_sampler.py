"""The sampler, against that of torch and inside real DataLoaders."""

import base64
import collections
import copy
import itertools
import json
import pickle
import zlib
from concurrent.futures import ThreadPoolExecutor

import pytest
import torch.distributed
import torch.distributed.checkpoint as dcp
import torch.utils.data
from torch.utils.data import DataLoader, Subset

import strake
from conftest import import_files
from strake.torch import Dataset, DistributedSampler, report_stalls

BOTH = DistributedSampler, torch.utils.data.DistributedSampler


def flat(batches):
    return [int(index) for batch in batches for index in torch.as_tensor(batch).flatten()]


def resumed(state, size=100):
    sampler = DistributedSampler(range(size))
    sampler.load_state_dict(state)
    return sampler


@pytest.fixture
def two_ranks(monkeypatch):
    """Returns a function after which this process seems to be the second of two ranks."""
    def start():
        for function, value in ("is_initialized", True), ("get_world_size", 2), ("get_rank", 1):
            monkeypatch.setattr(torch.distributed, function, lambda value=value: value)
    return start


@pytest.mark.parametrize("drop_last", [False, True])
@pytest.mark.parametrize("size", [0, 2, 10])
def test_it_is_a_torch_sampler_with_the_same_attributes(size, drop_last):
    ours, theirs = (cls(range(size), 3, 1, seed=2, drop_last=drop_last) for cls in BOTH)
    for sampler in ours, copy.deepcopy(ours), pickle.loads(pickle.dumps(ours)):
        assert isinstance(sampler, type(theirs)) and list(sampler) == list(theirs)
        assert {key: getattr(sampler, key) for key in vars(theirs)} == vars(theirs)


def test_a_subclass_behaves_as_one_of_torchs():
    def run(base):
        class Doubled(base):
            def __init__(self):
                super().__init__(range(10), 2, 1)
                self.num_samples, self.total_size = 2 * self.num_samples, 2 * self.total_size

        sampler = Doubled()
        early = iter(sampler)
        sampler.epoch = 4
        return len(sampler), list(early), list(sampler)

    assert run(BOTH[0]) == run(BOTH[1])


def test_it_loads_what_an_earlier_release_pickled_during_a_pass():
    sampler = DistributedSampler.__new__(DistributedSampler)
    sampler.__setstate__(dict(
        num_replicas=1, rank=0, shuffle=True, seed=0, epoch=0, drop_last=False,
        _size=10, _start=0, _yielded=4, _resuming=False, _pass=object(),
    ))
    assert sampler.state_dict()["position"] == 4 and len(list(sampler)) == 10


def test_it_resumes_what_release_0_4_0_saved():
    # Rank 1 of 2 saved both after two batches of 2, with that release. The last line has what it went on to yield.
    state = {"size": 20, "seed": 7, "epoch": 3, "position": 8}
    unpickled = pickle.loads(base64.b64decode(
        "gASVKQEAAAAAAACMFXN0cmFrZS50b3JjaC5fc2FtcGxlcpSMEkRpc3RyaWJ1dGVkU2FtcGxlcpSTlCmBlH2UKIwNX2F3YWl0c19ncm91"
        "cJSJjAdkYXRhc2V0lIwIYnVpbHRpbnOUjAVyYW5nZZSTlEsASxRLAYeUUpSMDG51bV9yZXBsaWNhc5RLAowEcmFua5RLAYwFZXBvY2iU"
        "SwOMCWRyb3BfbGFzdJSJjAtudW1fc2FtcGxlc5RLCowKdG90YWxfc2l6ZZRLFIwHc2h1ZmZsZZSIjARzZWVklEsHjAVfc2l6ZZRLFIwG"
        "X3N0YXJ0lEsAjAhfeWllbGRlZJRLBIwJX3Jlc3VtaW5nlImMBV9wYXNzlE6MBl9vcmRlcpRLB0sDhpSMCF9lYXJsaWVylE51Yi4="
    ))
    assert unpickled.state_dict() == state
    for sampler in unpickled, DistributedSampler(range(20), 2, 1):
        sampler.load_state_dict(state)
        sampler.set_epoch(3)
        assert list(sampler) == [3, 2, 6, 18, 19, 12]


def test_it_adopts_a_process_group_that_begins_later(two_ranks):
    sampler = DistributedSampler(range(10))
    two_ranks()
    assert (len(sampler), list(sampler)) == (5, list(BOTH[1](range(10))))


class Eager(DistributedSampler):
    def __iter__(self):
        return iter(list(super().__iter__()))


class Reversed(DistributedSampler):
    def __iter__(self):
        return reversed(list(super().__iter__()))


class Advancing(DistributedSampler):
    def __iter__(self):
        indices = super().__iter__()
        self.epoch += 1
        return indices


def buckets(sampler, window):
    indices = iter(sampler)
    while pool := sorted(itertools.islice(indices, window)):
        yield from (pool[at:at + 5] for at in range(0, len(pool), 5))


class Growing:
    """Batches of 1, 2, 3, ... samples."""

    def __init__(self, sampler):
        self.sampler = sampler

    def __iter__(self):
        indices, size = iter(self.sampler), 1
        while batch := [index for _, index in zip(range(size), indices)]:
            yield batch
            size += 1


@pytest.mark.parametrize("cls, options", [
    (DistributedSampler, lambda s: dict(sampler=s, batch_size=7)),
    (DistributedSampler, lambda s: dict(sampler=s, batch_size=7, num_workers=2)),
    (DistributedSampler, lambda s: dict(sampler=s, batch_size=7, num_workers=1, persistent_workers=True)),
    (DistributedSampler, lambda s: dict(sampler=s, batch_size=None, num_workers=1)),
    (DistributedSampler, lambda s: dict(batch_sampler=Growing(s), num_workers=1)),
    (Eager, lambda s: dict(sampler=s, batch_size=7, num_workers=1)),
    (Eager, lambda s: dict(sampler=s, batch_size=None, num_workers=1)),
    (Eager, lambda s: dict(batch_sampler=Growing(s))),
    (Advancing, lambda s: dict(sampler=s, batch_size=7)),
])
def test_the_state_leaves_out_what_was_fetched_ahead(cls, options):
    sampler = cls(range(100))
    loader = DataLoader(range(100), **options(sampler))
    for epoch in range(2):
        sampler.set_epoch(epoch)
        seen = []
        for batch in loader:
            seen += flat([batch])
            assert sorted(seen + list(resumed(sampler.state_dict()))) == list(range(100))
            assert pickle.loads(pickle.dumps(sampler)).state_dict() == sampler.state_dict()


@pytest.mark.parametrize("cls, ranks, options", [
    (Reversed, 1, lambda s: dict(sampler=s, batch_size=5)),
    (DistributedSampler, 1, lambda s: dict(batch_sampler=buckets(s, 20))),
    (DistributedSampler, 1, lambda s: dict(batch_sampler=buckets(s, 100), num_workers=1)),
    (DistributedSampler, 1, lambda s: dict(batch_sampler=list(buckets(s, 100)))),
    (DistributedSampler, 1, lambda s: dict(sampler=buckets(s, 20), batch_size=None)),
    (DistributedSampler, 2, lambda s: dict(batch_sampler=Growing(s))),  # the other rank's batches may be smaller
])
def test_a_pass_that_no_position_describes_has_a_state_only_between_epochs(cls, ranks, options):
    sampler = cls(range(100), ranks, 0)
    loader = DataLoader(torch.arange(100), **options(sampler))
    batches = iter(loader)
    assert sampler.state_dict()["position"] == 0 or isinstance(loader.batch_sampler, list)
    seen = flat(itertools.islice(batches, 3))
    with pytest.raises(strake.InvalidArgumentError, match="consumed=n"):
        sampler.state_dict()
    if ranks == 1:
        with pytest.raises(strake.InvalidArgumentError, match="holds no index back"):
            sampler.state_dict(consumed=len(seen))
    else:
        assert sampler.state_dict(consumed=len(seen))["position"] == ranks * len(seen)
    while len(seen) < 100 // ranks:  # without asking for a batch after the last
        seen += flat([next(batches)])
    assert sampler.state_dict()["position"] == 100


@pytest.mark.parametrize("workers", [0, 2])
def test_buckets_resume_where_a_window_ends(workers):
    sampler = DistributedSampler(range(100))
    batches = iter(DataLoader(range(100), batch_sampler=buckets(sampler, 20), num_workers=workers))
    seen = flat(itertools.islice(batches, 8))
    assert sorted(seen + list(resumed(sampler.state_dict(consumed=40)))) == list(range(100))


def test_an_unordered_loader_has_a_state_only_between_epochs():
    sampler = DistributedSampler(range(20))
    batches = iter(DataLoader(range(20), 5, sampler=sampler, num_workers=2, in_order=False))
    assert sampler.state_dict()["position"] == 0
    for consumed in None, 10, 15:
        next(batches)
        with pytest.raises(strake.InvalidArgumentError, match="in_order=False"):
            sampler.state_dict(consumed)
    next(batches)
    assert sampler.state_dict()["position"] == 20


class Pairs(torch.utils.data.IterableDataset):
    """Packs two samples into each item, and fetches all of them ahead."""

    def __init__(self, sampler):
        self.sampler = sampler

    def __iter__(self):
        indices = list(self.sampler)
        yield from map(torch.tensor, zip(indices[::2], indices[1::2]))


@pytest.mark.parametrize("options", [
    {}, {"batch_size": None}, {"num_workers": 1}, {"num_workers": 1, "persistent_workers": True},
])
def test_a_sampler_inside_an_iterable_dataset_needs_consumed_within_an_epoch(options):
    sampler = DistributedSampler(range(100))
    loader = DataLoader(Pairs(sampler), **options)
    for epoch in range(2):
        sampler.set_epoch(epoch)
        assert sampler.state_dict() == {"size": 100, "seed": 0, "epoch": epoch, "position": 0}
        batches = iter(loader)
        seen = flat(itertools.islice(batches, 48))
        with pytest.raises(strake.InvalidArgumentError, match="an IterableDataset reads it"):
            sampler.state_dict()
        state = sampler.state_dict(consumed=96)
        assert state["epoch"] == epoch and sorted(seen + list(resumed(state))) == list(range(100))
        list(batches)
        del batches
        assert sampler.state_dict()["position"] == 100
    sampler.load_state_dict(state)
    assert sorted(seen + flat(loader)) == list(range(100))


def test_a_sampler_that_another_thread_reads_needs_consumed():
    sampler = DistributedSampler(range(100))
    with ThreadPoolExecutor(1) as pool:
        pool.submit(lambda: list(itertools.islice(sampler, 10))).result()
    with pytest.raises(strake.InvalidArgumentError, match="another thread"):
        sampler.state_dict()
    assert sampler.state_dict(consumed=4)["position"] == 4


def test_counting_the_samples_does_not_move_the_position():
    sampler = DistributedSampler(range(100))
    for n, _ in enumerate(DataLoader(range(100), 10, sampler=sampler), 1):
        assert sum(1 for _ in sampler) == 100  # as in the __len__ of many batch samplers
        assert sampler.state_dict()["position"] == 10 * n


def test_the_state_does_not_follow_the_workers_into_the_next_epoch():
    def endless():
        for epoch in itertools.count():
            sampler.set_epoch(epoch)
            yield from sampler

    sampler = DistributedSampler(range(100))
    for n, _ in zip(range(1, 40), DataLoader(range(100), 7, sampler=endless(), num_workers=1)):
        state = sampler.state_dict()
        assert 7 * (n - 2) <= 100 * state["epoch"] + state["position"] <= 7 * n


def test_a_position_applies_only_to_the_order_that_it_was_taken_in():
    sampler = resumed({"size": 100, "seed": 0, "epoch": 0, "position": 60})
    sampler.epoch += 1
    assert len(list(sampler)) == 100


def test_the_state_outlives_the_loop_and_the_workers_do_not():
    sampler = DistributedSampler(range(100))
    batches = iter(DataLoader(range(100), 5, sampler=sampler, num_workers=1))
    seen, worker = flat([next(batches), next(batches)]), batches._workers[0]
    del batches
    assert not worker.is_alive()
    assert sorted(seen + list(resumed(sampler.state_dict()))) == list(range(100))


@pytest.mark.parametrize("workers", [0, 1])
def test_a_resumed_pass_keeps_its_length_and_takes_a_count_from_the_epochs_start(workers):
    sampler = resumed({"size": 100, "seed": 0, "epoch": 0, "position": 60})
    loader = DataLoader(range(100), 10, sampler=sampler, num_workers=workers)
    assert sampler.state_dict(consumed=60)["position"] == 60
    for n, _ in enumerate(loader, 1):
        assert len(loader) == 4
        assert sampler.state_dict(consumed=60 + 10 * n) == sampler.state_dict(consumed=10 * n) == sampler.state_dict()
        assert sampler.state_dict()["position"] == 60 + 10 * n
    assert len(loader) == 10


def as_lightning(code, **names):
    return eval(code, {"__name__": "lightning.pytorch.loops.fit_loop", **names})


def test_lightning_gets_the_length_of_a_whole_epoch():
    sampler = resumed({"size": 100, "seed": 0, "epoch": 0, "position": 60})
    assert (as_lightning("len(sampler)", sampler=sampler), len(sampler)) == (100, 40)


@pytest.mark.parametrize("position, drop_last", [(100, False), (98, True)])
def test_lightning_resumes_after_a_finished_epoch_with_the_next(position, drop_last):
    sampler, fresh = resumed({"size": 100, "seed": 0, "epoch": 0, "position": position}), DistributedSampler(range(100))
    loader = DataLoader(range(100), 7, sampler=sampler, num_workers=1, drop_last=drop_last)
    batches = as_lightning("iter(loader)", loader=loader)
    sampler.set_epoch(1)
    fresh.set_epoch(1)
    assert flat(batches) == list(fresh)[:position]


def test_report_stalls_refuses_a_loader_to_which_lightning_cannot_add_a_sampler(two_ranks, cell):
    two_ranks()
    with pytest.raises(strake.InvalidArgumentError, match="every rank reads all"):
        as_lightning("iter(loader)", loader=report_stalls(DataLoader(range(4))))
    batches = torch.utils.data.BatchSampler(DistributedSampler(range(4), shuffle=False), 2, False)
    loader = report_stalls(DataLoader(range(4), batch_sampler=batches), cell)
    assert flat(as_lightning("list(loader)", loader=loader)) == [1, 3]


def test_an_unknown_version_of_accelerate_is_refused_only_if_the_sampler_divides():
    module = {"__name__": "accelerate.data_loader"}
    exec("class DataLoaderShard:\n def read(self, loader): return list(loader)", module)
    loader = DataLoader(range(10), 2, sampler=DistributedSampler(range(10)))
    assert sorted(flat(module["DataLoaderShard"]().read(loader))) == list(range(10))
    with pytest.raises(strake.InvalidArgumentError, match="this version of Accelerate"):
        module["DataLoaderShard"]().read(DataLoader(range(10), 2, sampler=DistributedSampler(range(10), 2, 0)))


@pytest.mark.parametrize("options", [{}, {"num_workers": 2}, {"num_workers": 2, "persistent_workers": True}])
@pytest.mark.parametrize("position", [20, 80])
def test_looking_at_a_batch_does_not_use_up_the_resume(position, options):
    sampler = resumed({"size": 100, "seed": 0, "epoch": 0, "position": position})
    loader, order = DataLoader(range(100), 10, sampler=sampler, **options), list(DistributedSampler(range(100)))
    next(iter(loader))
    assert len(loader) == (100 - position) // 10
    assert flat(itertools.islice(loader, len(loader))) == order[position:]
    assert flat(loader) == order


@pytest.fixture(scope="module")
def versions(cell):
    """Two versions of equal length."""
    return [import_files(f"shifted@v{v}", {str(n): b"%d" % n for n in range(v, v + 10)}) for v in (1, 2)]


def through_json(saved, loading, directory):
    loading.load_state_dict(json.loads(json.dumps(saved.state_dict())))


def through_dcp(saved, loading, directory):
    dcp.save({"sampler": saved}, checkpoint_id=directory)
    dcp.load({"sampler": loading}, checkpoint_id=directory)


def through_dcp_as_a_dict(saved, loading, directory):
    state = loading.state_dict()
    through_dcp(saved.state_dict(), state, directory)
    loading.load_state_dict(state)


@pytest.mark.parametrize("order, other_order, seed", [("torch", "computed", 7), ("computed", "torch", -1 << 40)])
@pytest.mark.parametrize("transfer", [through_json, through_dcp, through_dcp_as_a_dict])
def test_a_position_fits_only_the_same_samples(cell, name, versions, tmp_path, transfer, order, other_order, seed):
    def sampler_of(name, indices=range(8), order=order, **options):
        return DistributedSampler(Subset(Dataset(name), indices), order=order, **options)

    cell.clone_volume(versions[0], name)
    cell.create_tags(f"{name}@copy")
    saved = sampler_of(versions[0], seed=seed)
    seen = list(itertools.islice(saved, 3))
    for n, same in enumerate([sampler_of(f"{name}@copy", torch.arange(8)), sampler_of(versions[1], check_data=False)]):
        transfer(saved, same, tmp_path / f"same{n}")
        assert same.seed == seed and sorted(seen + list(same)) == list(range(8))
    for n, other in enumerate([
        sampler_of(versions[1]), sampler_of(versions[0], order=other_order),
        sampler_of(versions[0], range(1, 9)), sampler_of(versions[0], [1, 0, *range(2, 8)]),
    ]):
        with pytest.raises((strake.InvalidArgumentError, dcp.CheckpointException), match="another (version|order)"):
            transfer(saved, other, tmp_path / str(n))


def test_a_position_fits_only_the_same_repetitions(versions):
    a, b = map(Dataset, versions)
    saved = DistributedSampler(a + a + b)
    next(iter(saved))
    DistributedSampler(torch.utils.data.ConcatDataset([a, Dataset(versions[0]), b])).load_state_dict(saved.state_dict())
    with pytest.raises(strake.InvalidArgumentError, match="another version"):
        DistributedSampler(a + b + b).load_state_dict(saved.state_dict())


@pytest.mark.parametrize("order", ["torch", "computed"])
def test_it_checks_a_state_of_release_0_6_0(cell, versions, order):
    data = Dataset(versions[0])
    mark = zlib.crc32(repr((order, [(data.files._handle.info["id"], "")])).encode()) % 65536
    plain = {"size": 10, "seed": 7, "epoch": 0, "position": 6}
    for state in {**plain, "fingerprint": {str(mark): {}}}, {**plain, "seed": 0x5A3D << 48 | mark << 32 | 7}:
        sampler = DistributedSampler(data, order=order)
        sampler.load_state_dict(state)
        assert list(sampler) == list(DistributedSampler(range(10), seed=7, order=order))[6:]
        with pytest.raises(strake.InvalidArgumentError, match="check_data=False"):
            DistributedSampler(Dataset(versions[1]), order=order).load_state_dict(state)


def test_dcp_loads_the_state_of_an_earlier_release_during_a_pass(versions, tmp_path):
    sampler = DistributedSampler(Dataset(versions[0]))
    next(iter(sampler))
    through_dcp({"size": 10, "seed": 0, "epoch": 0, "position": 6}, sampler, tmp_path)
    assert len(list(sampler)) == 4


def test_dcp_loads_an_unmarked_state_into_one_that_the_program_took_during_a_pass(versions, tmp_path):
    sampler = DistributedSampler(Dataset(versions[0]))
    next(iter(sampler))
    state = sampler.state_dict()
    through_dcp({"size": 10, "seed": 0, "epoch": 0, "position": 6}, state, tmp_path)
    sampler.load_state_dict(state)
    assert len(list(sampler)) == 4


@pytest.mark.parametrize("drop_last", [False, True])
@pytest.mark.parametrize("size", [50, 150])
def test_the_state_of_a_finished_epoch_fits_any_dataset(size, drop_last):
    saved = DistributedSampler(range(100), 3, 0, drop_last=drop_last)
    list(DataLoader(range(100), 7, sampler=saved, drop_last=drop_last))
    sampler = resumed(saved.state_dict(), size)
    assert list(sampler) == []
    sampler.set_epoch(1)
    assert sorted(sampler) == list(range(size))


def computed(size, *ranks, **options):
    return DistributedSampler(range(size), *ranks, order="computed", **options)


@pytest.mark.parametrize("size", [0, 1, 2, 15, 16, 17, 4096, 10_001])
def test_the_ranks_take_turns_in_one_computed_permutation(size):
    order = list(computed(size))
    assert sorted(order) == list(computed(size, shuffle=False)) == list(range(size))
    for rank in range(3):
        assert list(computed(size, 3, rank)) == (3 * order)[rank:-(-size // 3) * 3:3]


def test_the_computed_order_never_changes():
    assert list(computed(10, seed=1)) == [1, 8, 6, 4, 7, 0, 5, 3, 2, 9]
    assert list(itertools.islice(computed(10**12), 2)) == [775278133571, 409876044403]


def test_the_computed_order_resumes_anywhere_in_a_trillion_samples():
    saved, sampler = computed(10**12, 4, 0), computed(10**12, 2, 0)
    saved.load_state_dict({**saved.state_dict(), "position": 10**11})
    batches = iter(DataLoader(range(10**12), 1000, sampler=saved, num_workers=1))
    list(itertools.islice(batches, 6))
    assert saved.state_dict()["position"] == 10**11 + 24_000
    sampler.load_state_dict(saved.state_dict())
    assert list(itertools.islice(sampler, 0, 2000, 2)) == next(batches).tolist()


def test_the_computed_order_is_unrelated_to_positions_neighbours_and_other_epochs():
    size, bins = 100_000, 20
    sampler = computed(size)
    order = list(sampler)
    sampler.set_epoch(1)
    for other in range(size), order[1:] + order[:1], list(sampler), list(computed(size, seed=1)):
        for bin_of in (lambda n: n % bins), (lambda n: n * bins // size):
            counts, mean = collections.Counter(zip(map(bin_of, order), map(bin_of, other))), size / bins**2
            chi_square = sum((count - mean) ** 2 / mean for count in counts.values())
            assert 250 < chi_square < 470  # four standard deviations around 361


def test_an_unknown_order_is_refused():
    with pytest.raises(strake.InvalidArgumentError, match="order='random'"):
        DistributedSampler(range(3), order="random")


@pytest.mark.parametrize("position", [20, 100])
def test_going_back_before_the_loaded_epoch_warns(position, recwarn):
    state = {**DistributedSampler(range(100)).state_dict(), "epoch": 1, "position": position}
    for epoch in 1, 2:
        resumed(state).set_epoch(epoch)
    assert not recwarn.list
    with pytest.warns(UserWarning, match="state is from epoch 1.*set_epoch.0.*sampler.epoch"):
        resumed(state).set_epoch(0)


def test_a_dict_that_is_no_state_is_refused():
    with pytest.raises(strake.InvalidArgumentError, match="not a sampler's state.*'sampler'"):
        resumed({"sampler": DistributedSampler(range(100)).state_dict()})
