"""Many nodes load one model: each by itself, or as a process group of real processes over gloo."""

import datetime
import json
import multiprocessing
import os
import random
import signal
import threading
import time
from pathlib import Path
from unittest import mock

import pytest
import safetensors.torch
import torch
import torch.distributed as dist

import strake
from conftest import import_files
from local_cell import command
from strake import _group, _tensors, _wait
from strake.safetensors import load, safe_open
from strake.strakefs import SharedFileSystem

RANKS = 3
REQUEST = 4096
fork = multiprocessing.get_context("fork")

torch.manual_seed(0)
TENSORS = {f"layer{i}": torch.randn(3 + 7 * i, 101).to((torch.float32, torch.bfloat16)[i % 2]) for i in range(12)}
TENSORS.update(mask=torch.tensor([True, False, True]), scalar=torch.tensor(7), nothing=torch.empty(0, 3))
SHARD_OF = {key: f"{i % 9}.safetensors" for i, key in enumerate(TENSORS)}
FILES = {
    "model.safetensors.index.json": json.dumps({"weight_map": SHARD_OF}).encode(),
    "whole": safetensors.torch.save(TENSORS),
    "zeros": safetensors.torch.save({key: torch.zeros_like(tensor) for key, tensor in TENSORS.items()}),
    "damaged": b"not a model",
    **{
        shard: safetensors.torch.save({key: tensor for key, tensor in TENSORS.items() if SHARD_OF[key] == shard})
        for shard in SHARD_OF.values()
    },
}


@pytest.fixture(scope="module")
def model(cell):
    return import_files("sharded@v1", FILES)


@pytest.fixture(autouse=True)
def reads(monkeypatch):
    """Makes requests small, and lists the (offset, length) ranges of tensors that this process reads."""
    ranges, read = [], _tensors.Batch.read

    def recording(batch, into):
        ranges.extend([placed[:2] for placed in batch.ranges()])
        read(batch, into)

    monkeypatch.setattr(_tensors, "REQUEST_BYTES", REQUEST)
    monkeypatch.setattr(_tensors.Batch, "read", recording)
    return ranges


def assert_same(got, want):
    assert list(got) == list(want)
    torch.testing.assert_close(got, want, rtol=0, atol=0)


def before_call(patch, method, number, action):
    """Run an action before the call of a method of Batch that has a number."""
    real, calls = getattr(_tensors.Batch, method), iter(range(1 << 30))

    def hooked(*args):
        if next(calls) == number:
            action()
        real(*args)

    patch.setattr(_tensors.Batch, method, hooked)


def test_nodes_with_one_seed_begin_at_different_places_and_return_one_order(model, reads):
    beginnings = set()
    for _ in range(20):
        reads.clear()
        random.seed(0)
        assert_same(load(model), TENSORS)
        assert random.getstate() == random.Random(0).getstate()
        beginnings.update(reads[:_tensors.IN_FLIGHT])
    assert len(beginnings) > len(reads) / 2


@pytest.mark.parametrize("owner, function", [(_tensors.Batch, "read"), (strake.safetensors, "_read_header")])
def test_requests_to_several_files_are_in_flight_together(model, monkeypatch, owner, function):
    real, together = getattr(owner, function), threading.Barrier(_tensors.IN_FLIGHT)

    def meet(*args):
        together.wait()
        return real(*args)

    monkeypatch.setattr(owner, function, meet)
    rows = dict.fromkeys(list(TENSORS)[:_tensors.IN_FLIGHT], 0)
    assert_same(load(model, rows), {key: TENSORS[key][0] for key in rows})


def test_results_come_in_order_and_only_a_window_is_taken_ahead():
    taken = []
    items = (taken.append(i) or i for i in range(50))
    progress = [(result, len(taken)) for result in _tensors.in_flight(str, items)]
    assert progress == [(str(i), min(i + _tensors.IN_FLIGHT, 50)) for i in range(50)]


def test_a_long_load_does_not_report_its_young_requests_as_waiting(monkeypatch, capsys):
    monkeypatch.setattr(_wait, "_last_notice", -1000)
    monkeypatch.setattr(time, "monotonic", lambda: 0)
    with _wait.Wait(None, "load"):
        monkeypatch.setattr(time, "monotonic", lambda: 2 * _wait.FIRST_NOTICE)
        list(_tensors.in_flight(lambda _: _wait.current().tick("no answer"), range(2)))
    assert capsys.readouterr().err == ""


@pytest.fixture
def job(tmp_path):
    """Returns a function that runs work(rank) on all ranks, and returns their exit codes."""
    def run(rank, work):
        dist.init_process_group("gloo", f"file://{tmp_path}/store", rank=rank, world_size=RANKS)
        work(rank)

    def start(work):
        ranks = [fork.Process(target=run, args=(rank, work), daemon=True) for rank in range(RANKS)]
        for process in ranks:
            process.start()
        for process in ranks:
            process.join()
        return [process.exitcode for process in ranks]

    return start


def gathered(value):
    values = [None] * RANKS
    dist.all_gather_object(values, value)
    return values


def all_raise(kind, pattern, function, *args, **options):
    with pytest.raises(kind, match=pattern) as caught:
        function(*args, **options)
    assert len(set(gathered(str(caught.value)))) == 1


def test_a_group_reads_each_byte_once_in_even_shares(model, job, reads):
    def work(rank):
        assert_same(load(model, group=dist.group.WORLD), TENSORS)
        shares = gathered(sum(length for _, length in reads))
        assert sum(shares) == sum(tensor.nbytes for tensor in TENSORS.values())
        assert max(shares) - min(shares) < 2 * REQUEST

    assert job(work) == [0] * RANKS


def test_a_group_loads_any_selection_in_each_ranks_own_order(model, job):
    def selection(rng):
        indexes = ..., -1, slice(2, 40), (..., slice(5, 17)), (slice(1, None), 3), slice(0)
        keys = rng.sample(list(TENSORS), rng.choice([0, 1, 5, len(TENSORS)]))
        return [(key, rng.choice(indexes) if key.startswith("layer") else ...) for key in keys]

    def work(rank):
        with safe_open(f"{model}/whole", group=dist.group.WORLD) as file:
            assert file.get_slice("layer9")[3:50].equal(TENSORS["layer9"][3:50]) and file.get_tensor("scalar") == 7
            for seed in range(12):
                _tensors.MAX_GAP = (0, 8192)[seed % 2]
                chosen = selection(random.Random(seed))
                random.Random(rank).shuffle(chosen)
                want = {key: TENSORS[key][index] for key, index in chosen}
                assert_same(file.load(dict(chosen)), want)
                with torch.inference_mode(), torch.device("meta"):
                    got = load(("strake://default/" if rank else "") + model, dict(chosen), group=dist.group.WORLD)
                assert_same(got, want)
        dist.barrier()

    assert job(work) == [0] * RANKS


def test_subgroups_load_and_fail_independently(model, job):
    def work(rank):
        alone, pair = dist.new_group([0]), dist.new_group([1, 2])
        mine, other, key = (pair, alone, "layer10") if rank else (alone, pair, "layer11")
        with pytest.raises(strake.InvalidArgumentError, match="not a process group that this process belongs to"):
            load(model, group=other)
        if rank:
            with pytest.raises(strake.NotFoundError, match="^rank 2: "):
                load(model, ["missing" if rank == 2 else key], group=pair)
        assert_same(load(model, [key], group=mine), {key: TENSORS[key]})
        dist.barrier()

    assert job(work) == [0] * RANKS


def test_all_ranks_raise_one_error_for_the_arguments_of_one(model, name, job):
    newer = import_files(f"{name}@v2", FILES)
    of_opening = [
        ({"name": f"{newer}/whole"}, strake.ConflictError, "differ in the version"),
        ({"name": f"{model}/missing"}, strake.NotFoundError, "missing"),
        ({"name": f"{model}/damaged"}, strake.CorruptError, "damaged"),
        ({"name": None}, strake.Error, "TypeError"),
        ({"qos": "nosuch"}, strake.Error, "nosuch"),
    ]
    of_loading = [
        ({"name": f"{model}/zeros"}, strake.ConflictError, "differ in where the tensors are stored"),
        ({"tensors": []}, strake.ConflictError, "differ in the tensors or slices"),
        ({"tensors": {"layer3": 1}}, strake.ConflictError, "differ in the tensors or slices"),
        ({"tensors": {"layer3": 999}}, strake.OutOfRangeError, "index 999"),
        ({"device": "nosuch"}, strake.Error, "nosuch"),
    ]

    def work(rank):
        usual = {"name": f"{model}/whole", "group": dist.group.WORLD}
        for odd, kind, pattern in of_opening + of_loading:
            options = {**usual, "tensors": {"layer3": 0}, **(odd if rank == 1 else {})}
            all_raise(kind, f"^rank 1: .*{pattern}", load, **options)
        for odd, kind, pattern in of_opening:
            all_raise(kind, pattern, safe_open, **{**usual, **(odd if rank == 0 else {})})
        _tensors.REQUEST_BYTES *= 1 + rank
        all_raise(strake.ConflictError, "differ in how they exchange", load, **usual)

    assert job(work) == [0] * RANKS


def test_a_failure_in_any_round_ends_all_ranks_and_leaves_the_group_usable(model, job, monkeypatch):
    def fail():
        raise strake.CorruptError("bad block", "restore it")

    def work(rank):
        with safe_open(f"{model}/whole", group=dist.group.WORLD) as file:
            for method, number in ("deliver", 0), ("deliver", 35), ("read", 0), ("read", 10):
                with monkeypatch.context() as patch:
                    if rank == 2:
                        before_call(patch, method, number, fail)
                    all_raise(strake.CorruptError, "^rank 2: bad block\nhint: restore it$", file.load)
                assert_same(file.load(list(TENSORS)), TENSORS)
        dist.barrier()

    assert job(work) == [0] * RANKS


def test_the_others_raise_when_a_rank_dies(model, job, monkeypatch):
    def work(rank):
        if rank == 1:
            before_call(monkeypatch, "deliver", 9, lambda: signal.raise_signal(signal.SIGKILL))
        with pytest.raises(strake.UnavailableError, match="the process group has failed"):
            load(model, group=dist.group.WORLD)

    assert job(work) == [0, -signal.SIGKILL, 0]


def test_all_ranks_raise_when_the_agent_of_one_stops_answering(model, job, agent):
    def work(rank):
        group = dist.new_group(timeout=datetime.timedelta(seconds=500))
        file = safe_open(f"{model}/whole", cell=agent.cell if rank == 1 else None, group=group)
        assert file._ranks._step_timeout == 250
        if rank == 1:
            file._ranks._step_timeout = 0.1
            os.kill(agent.process.pid, signal.SIGSTOP)
        with pytest.raises(strake.DeadlineError, match="^rank 1: .*does not answer"), file:
            file.load()
        dist.barrier()

    try:
        assert job(work) == [0] * RANKS
    finally:
        agent.process.kill()


def test_closing_a_model_does_not_wait_for_an_agent_that_has_stopped(model, agent, monkeypatch):
    """The other ranks of a group would go on, and then wait for this one."""
    monkeypatch.setattr(_wait, "_last_notice", -1000)
    try:
        with safe_open(f"{model}/whole", cell=agent.cell) as file:
            os.kill(agent.process.pid, signal.SIGSTOP)
            monkeypatch.setattr(_wait, "_say", pytest.fail)
        with pytest.raises(strake.ClosedError):
            file.get_tensor("scalar")
    finally:
        agent.process.kill()


@pytest.mark.parametrize("config, target, control, data", [
    ("cpu:gloo,meta:gloo", "meta", "cpu", "cpu"),
    ("cpu:gloo,meta:nccl", "meta", "cpu", "meta"),
    ("cpu:gloo,cuda:nccl", "cpu", "cpu", "cpu"),
    ("meta:nccl", "meta", "meta", "meta"),
    ("cuda:nccl", "cpu", "cuda", "cuda"),
    ("cuda:nccl", "nosuch", "cuda", "cuda"),
])
def test_a_backend_gets_only_tensors_of_its_devices(config, target, control, data):
    """The device meta stands in for a GPU."""
    assert _group._devices(config, target) == (torch.device(control), torch.device(data))


def test_a_small_tensor_takes_few_collective_operations(model, job):
    def work(rank):
        with safe_open(f"{model}/whole", group=dist.group.WORLD) as file:
            file.get_tensor("mask")
            dist.all_reduce, dist.broadcast = mock.Mock(wraps=dist.all_reduce), mock.Mock(wraps=dist.broadcast)
            assert file.get_tensor("scalar") == 7
            assert dist.all_reduce.call_count + dist.broadcast.call_count == 6
        dist.barrier()

    assert job(work) == [0] * RANKS


@pytest.fixture(scope="module")
def shared(cell):
    """The file system "saved" and its snapshot s1 have FILES in the directory "final"."""
    command("fs", "create", "saved", "--size", "1GiB")
    fs = SharedFileSystem(skip_instance_cache=True)
    fs.pipe({f"saved/final/{name}": data for name, data in FILES.items()})
    command("snapshot", "create", "saved@s1")
    return fs


@pytest.mark.parametrize("url", [
    "strakefs://saved/final/", "strakefs://saved@s1/final", Path("strakefs://saved/final/whole"),
    "strakefs://saved/./final/model.safetensors.index.json",
])
def test_a_model_loads_from_a_file_system_alone_and_in_a_group(shared, job, reads, url):
    def work(rank):
        assert_same(load(url, list(TENSORS), group=dist.group.WORLD), TENSORS)
        assert sum(gathered(sum(length for _, length in reads))) == sum(t.nbytes for t in TENSORS.values())

    assert job(work) == [0] * RANKS
    assert_same(load(url, {"layer9": (..., slice(5, 17))}), {"layer9": TENSORS["layer9"][:, 5:17]})


def test_all_ranks_raise_if_a_file_is_overwritten_while_it_is_open(shared, job):
    shared.pipe("saved/changing", FILES["whole"])

    def work(rank):
        with safe_open("strakefs://saved/changing", group=dist.group.WORLD) as file:
            assert file.get_tensor("scalar") == 7
            if rank == 0:
                shared.pipe("saved/changing", FILES["zeros"])
            dist.barrier()
            all_raise(strake.ConflictError, "has changed while", file.load)

    assert job(work) == [0] * RANKS


def test_what_is_not_a_model_is_named(shared):
    pointer = b"version https://git-lfs.github.com/spec/v1\noid sha256:" + 64 * b"0" + b"\nsize 12\n"
    shared.pipe({
        "saved/lfs/model.safetensors": pointer, "saved/lfs.index.json": pointer,
        "saved/comma.index.json": b'{"weight_map": {"a": "b",}}',
    })
    for path, kind, pattern in [
        ("lfs", strake.CorruptError, "Git LFS pointer"), ("lfs.index.json", strake.CorruptError, "Git LFS pointer"),
        ("comma.index.json", strake.CorruptError, "not valid JSON.*line 1 column"),
        ("final/damaged", strake.CorruptError, "not a valid safetensors"), ("missing", strake.NotFoundError, "missing"),
        ("", strake.InvalidArgumentError, "exactly one whole model"),
    ]:
        with pytest.raises(kind, match=pattern):
            load(f"strakefs://saved/{path}")
    with pytest.raises(strake.InvalidArgumentError, match="is in a file system"):
        strake.Dataset("strakefs://saved/final")
