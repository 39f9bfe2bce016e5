import pickle
import re
import types
import urllib.request

import pytest
import torch
from torch.utils.data import DataLoader

import strake
from conftest import DATA, FILES
from strake.torch import Dataset, DistributedSampler, report_stalls


def test_the_default_loader_yields_every_file(pets):
    loader = DataLoader(strake.torch.Dataset(pets), batch_size=4, shuffle=True, num_workers=8)
    assert sorted(sample for batch in loader for sample in batch) == sorted(FILES.values())


def test_a_batch_is_one_request(pets, data_requests):
    assert list(DataLoader(Dataset(pets), batch_size=256)) == [list(FILES.values())]
    assert len(data_requests) == 1


def test_folders_are_classes(pets):
    ds = pickle.loads(pickle.dumps(Dataset(f"{pets}/train", len, labels=True)))
    assert ds.classes == ["cat", "cat-2", "dog"] and ds.targets == [0, 0, 1, 2]
    (sizes, labels), = DataLoader(ds, batch_size=5)
    assert labels.tolist() == ds.targets and sizes.tolist() == [len(FILES[ds.name(i)]) for i in range(4)]

    images = Dataset(f"{pets}/train", labels=True, extensions=["jpg"], target_transform=str)
    assert [label for _, label in images] == ["0", "0", "1", "2"]
    for bad in f"{pets}/shards", f"{pets}/README":
        with pytest.raises(strake.InvalidArgumentError):
            Dataset(bad, labels=True)


def test_webdataset_grouping(pets):
    assert list(Dataset(f"{pets}/shards", group=True)) == [
        {"__key__": "shards/a", "cls": b"1", "jpg": b"picture a", "seg.png": b"mask a"},
        {"__key__": "shards/b", "cls": b"2", "jpg": b"picture b"},
    ]
    batch, = DataLoader(Dataset(f"{pets}/shards", group=True, extensions=[".cls", ".jpg"]), 2, sampler=[1, 0])
    assert batch == {"__key__": ["shards/b", "shards/a"], "cls": [b"2", b"1"], "jpg": [b"picture b", b"picture a"]}


def test_a_workers_error_keeps_its_type(pets):
    batches = iter(DataLoader(Dataset(pets), sampler=[1000], num_workers=1))
    with pytest.raises(strake.OutOfRangeError):
        next(batches)
    assert not list(batches)  # this stops the worker, for which the garbage collector would wait 5 s


@pytest.mark.parametrize("drop_last", [False, True])
@pytest.mark.parametrize("size", [1, 10, 12])
def test_the_sampler_orders_like_that_of_torch(size, drop_last):
    for rank in range(3):
        ours, theirs = (
            cls(range(size), 3, rank, seed=5, drop_last=drop_last)
            for cls in (DistributedSampler, torch.utils.data.DistributedSampler)
        )
        for epoch in range(2):
            ours.set_epoch(epoch)
            theirs.set_epoch(epoch)
            assert (len(ours), list(ours)) == (len(theirs), list(theirs))


def test_the_sampler_resumes_on_another_number_of_ranks():
    seen = []
    for rank in range(4):
        sampler = DistributedSampler(range(100), 4, rank)
        sampler.set_epoch(3)
        batches = iter(DataLoader(range(100), 5, sampler=sampler, num_workers=1))  # which fetches ahead
        seen += next(batches).tolist() + next(batches).tolist()
        state = sampler.state_dict(consumed=10)
    for rank in range(2):
        sampler = DistributedSampler(range(100), 2, rank)
        sampler.load_state_dict(state)
        sampler.set_epoch(3)
        assert sampler.state_dict() == state and len(sampler) == 30
        seen += sampler
        assert sampler.state_dict()["position"] == 100 and len(list(sampler)) == 50
    assert sorted(seen) == list(range(100))
    with pytest.raises(strake.InvalidArgumentError):
        DistributedSampler(range(99)).load_state_dict(state)


def stalled_seconds(url, job):
    text = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url).read().decode()
    found = re.search(rf'stall_seconds_total{{[^}}]*"{job}"[^}}]*}} (\S+)', text)
    return float(found[1]) if found else 0


def test_stalls_reach_the_agents_metric(servers, pets, monkeypatch):
    with strake.Cell(job="direct") as cell:
        Dataset(pets, cell=cell)[0]
        assert stalled_seconds(servers.metrics, "direct") > 0

    now = [0.0]

    def work(seconds):
        now[0] += seconds
        return seconds

    monkeypatch.setattr(strake.torch._data, "time", types.SimpleNamespace(monotonic=lambda: now[0]))
    with strake.Cell(job="loader") as cell:
        for _ in report_stalls(DataLoader(Dataset(pets, lambda data: work(0.25), cell=cell), batch_size=4)):
            work(100)
        assert stalled_seconds(servers.metrics, "loader") == pytest.approx(0.25 * len(FILES))


def test_tensors_view_a_buffer_without_a_copy(blob):
    buffer = strake.Buffer(8192)
    shared = buffer.tensor(torch.bfloat16, (4, 8), offset=4096)
    assert shared.data_ptr() == buffer.address + 4096 and buffer.pinned == torch.cuda.is_available()
    for tensor in shared, torch.empty(4, 8, dtype=torch.bfloat16):
        assert strake.open(blob).readinto(tensor) == 64
        assert bytes(tensor.view(torch.uint8).flatten().tolist()) == DATA[:64]
    with pytest.raises(BufferError):
        buffer.close()
    with pytest.raises(strake.InvalidArgumentError):
        strake.open(blob).readinto(shared.T)


@pytest.fixture
def cuda(monkeypatch):
    """A stand-in for the CUDA runtime, because the tests have no GPU."""
    runtime = types.SimpleNamespace(calls=[], status=0, initialized=True, forked=False)
    runtime.cudaHostRegister = lambda address, size, _: runtime.calls.append(("pin", address, size)) or runtime.status
    runtime.cudaHostUnregister = lambda address: runtime.calls.append(("unpin", address))
    monkeypatch.setattr(torch.cuda, "is_available", lambda: True)
    monkeypatch.setattr(torch.cuda, "is_initialized", lambda: runtime.initialized)
    monkeypatch.setattr(torch.cuda, "_is_in_bad_fork", lambda: runtime.forked)
    monkeypatch.setattr(torch.cuda, "cudart", lambda: runtime)
    return runtime


def test_a_buffer_is_pinned_once(cuda):
    with strake.Buffer(4096) as buffer:
        buffer.tensor()
        buffer.tensor(torch.float32)
        assert buffer.pinned
    assert cuda.calls == [("pin", buffer.address, 4096), ("unpin", buffer.address)]


def test_a_buffer_does_not_initialize_cuda(cuda):
    cuda.initialized = False
    strake.Buffer(4096).tensor()
    cuda.forked = True
    assert not strake.Buffer(4096).pin() and not cuda.calls


def test_a_failure_to_pin_is_drained_and_not_repeated(cuda, monkeypatch):
    def launch(*shape, device):
        cuda.calls.append(("launch", device))
        raise RuntimeError("CUDA error: out of memory")

    cuda.status, buffer = 2, strake.Buffer(4096)
    monkeypatch.setattr(torch, "ones", launch)
    with pytest.warns(UserWarning, match="cannot pin"):
        buffer.tensor()
    assert not buffer.pin() and cuda.calls == [("pin", buffer.address, 4096), ("launch", "cuda")]


@pytest.mark.parametrize("ranks", [1, 2])
def test_consumed_may_count_the_last_batch_as_full(cell, ranks):
    sampler = DistributedSampler(range(150), ranks, 0)
    loader = report_stalls(DataLoader(range(150), 64, sampler=sampler), cell.address)
    for epoch in range(2):
        sampler.set_epoch(epoch)
        with pytest.raises(strake.InvalidArgumentError):
            sampler.state_dict(consumed=64)
        positions = [sampler.state_dict(consumed=n * 64)["position"] for n, _ in enumerate(loader, 1)]
        assert positions == [*range(64 * ranks, 150, 64 * ranks), 150] and len(loader) == len(positions)


def test_extensions_in_any_spelling_and_empty_selections(pets):
    for extension in "jpg", ".JPG", "*.jpg":
        assert len(Dataset(f"{pets}/train", extensions=[extension])) == 4
    for extensions in ["gif"], []:
        with pytest.raises(strake.InvalidArgumentError, match="no samples"):
            Dataset(pets, extensions=extensions)


def test_report_stalls_shows_the_loaders_attributes(cell):
    loader = DataLoader(range(8), 4)
    wrapped = pickle.loads(pickle.dumps(report_stalls(loader)))
    assert (wrapped.dataset, wrapped.batch_size, len(wrapped.sampler), len(list(wrapped))) == (range(8), 4, 8, 2)


def first_byte_and_sample(sample):
    return type(sample).__name__, torch.frombuffer(sample, dtype=torch.uint8)[0], sample


@pytest.mark.filterwarnings("error::UserWarning:torch")
@pytest.mark.parametrize("workers", [0, 2])
def test_a_transform_can_take_views(pets, workers):
    want = [content for path, content in FILES.items() if path.startswith("train/")]
    batches = list(DataLoader(Dataset(f"{pets}/train", first_byte_and_sample, views=True), 2, num_workers=workers))
    assert {kind for kinds, _, _ in batches for kind in kinds} == {"memoryview"}
    assert [int(first) for _, firsts, _ in batches for first in firsts] == [content[0] for content in want]
    assert [sample for _, _, samples in batches for sample in samples] == want


def test_views_never_reach_the_loader(pets):
    assert type(Dataset(pets, views=True)[0]) is bytes
    sample = Dataset(f"{pets}/shards", dict, group=True, views=True)[1]
    assert pickle.loads(pickle.dumps(sample)) == {"__key__": "shards/b", "cls": b"2", "jpg": b"picture b"}
