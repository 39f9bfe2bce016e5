import collections
import gzip
import io
import json
import pickle
import signal
import tarfile

import pytest
from torch.utils.data import DataLoader, Subset, WeightedRandomSampler

import strake
from conftest import DATA, FILES, import_files
from local_cell import command
from strake.torch import ConcatDataset, Dataset, DistributedSampler, Samples, ShardDataset
from test_shards import DAMAGED, KEYS, shard, tar

LINES = [json.dumps({"n": n, "text": "é" * n}, ensure_ascii=False).encode() for n in range(240)]


def import_indexed(name, files, *flags):
    command("dataset", "import", f"{name}@v2", "--base", import_files(f"{name}@v1", files), "--index", *flags)
    return f"{name}@v2"


@pytest.fixture(scope="module")
def corpus(cell):
    return import_indexed("indexed", {
        "train/0.jsonl": b"\n".join(LINES[:100]) + b"\n",
        "train/1.jsonl": b"\xef\xbb\xbf" + b"\r\n\r\n".join(LINES[100:200]),
        "train/2.jsonl.gz": gzip.compress(b"\n".join(LINES[200:])),
        "notes.txt": b"one\ntwo\n",
        "shards/0.tar": shard(KEYS[:10]) + shard(KEYS[:3]),
        "shards/1.tar.gz": gzip.compress(shard(KEYS[10:])),
        "shards/2.tar": tar(
            "./d/a.JPG", "./d/._a.JPG", "./d/a.seg.png", "./README", "long" * 70 + ".é", "not\udcffutf8.cls",
            links=[("d/b.jpg", "./d/a.JPG")],
        ),
        **{f"damaged/{kind}.tar": data for kind, data in DAMAGED.items()},
    }, "--decompress")


def test_lines_are_a_sequence(corpus):
    with strake.Samples(f"{corpus}/train/*.jsonl") as lines:
        assert list(lines) == LINES
        assert (len(lines), lines[-1], lines[5:200:7], lines[0:0]) == (240, LINES[-1], LINES[5:200:7], [])
        assert lines.read_batch([3, -3, 3] * 6000) == [LINES[3], LINES[-3], LINES[3]] * 6000
        assert lines.locate(100) == ("train/1.jsonl", 3)
        assert pickle.loads(pickle.dumps(lines))[7] == LINES[7]
        for index in 240, -241, 1 << 70:
            with pytest.raises(IndexError, match=f"240 samples, and none has index {index}"):
                lines[index]
    with pytest.raises(strake.ClosedError):
        lines[0]
    listed = strake.Samples([f"{corpus}/train/2.jsonl", f"strake://{corpus}/notes.txt"])
    assert list(listed) == [*LINES[200:], b"one", b"two"]


def test_tar_samples_are_those_of_a_shard_dataset(corpus):
    expected = list(ShardDataset(f"{corpus}/shards"))
    assert len(expected) == 37
    assert list(strake.Samples(f"{corpus}/shards/{{0..2}}.tar")) == expected
    assert Samples(f"{corpus}/shards").__getitems__(range(36, -1, -1)) == expected[::-1]


def test_batches_and_samples_may_exceed_the_scratch_buffer(name):
    contents = [DATA[n:n + (1 << 20)] for n in range(4)] + [bytes(65 << 20) + b"end"]
    with tarfile.open(fileobj=(file := io.BytesIO()), mode="w") as archive:
        for n, content in enumerate(contents):
            member = tarfile.TarInfo(f"{n}.bin")
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
    samples = strake.Samples(import_indexed(name, {"large.tar": file.getvalue()}))
    for indices in [3, 1, 0, 2] * 10, [0, 1] * 5 + [4, 2]:
        assert [contents.index(sample["bin"]) for sample in samples.read_batch(indices)] == indices


def test_errors_name_the_cause(corpus, pets):
    for kind in DAMAGED:
        with pytest.raises(strake.InvalidArgumentError, match=f'{kind}.tar" is not indexed'):
            Samples(f"{corpus}/damaged/{kind}.tar")
    for name, text in (pets, "--base pets@v1 --index"), ([corpus, pets], "different datasets"), ([], "empty"):
        with pytest.raises(strake.InvalidArgumentError, match=text):
            Samples(name)
    with pytest.raises(strake.NotFoundError, match="selects no file"):
        Samples(f"{corpus}/val/*.jsonl")
    with pytest.raises(json.JSONDecodeError, match="sample 1, at byte 4 of notes.txt"):
        Samples(f"{corpus}/notes.txt", json.loads)[1]


def test_samples_outlive_the_agent(corpus, agent):
    lines = strake.Samples(f"{corpus}/train/1.jsonl", cell=agent.cell)
    agent.restart(signal.SIGKILL)
    assert lines[1] == LINES[101]


def test_an_epoch_resumes_exactly_on_other_ranks(corpus):
    data, seen = Samples(f"{corpus}/train", json.loads), []
    for rank in range(2):
        sampler = DistributedSampler(data, 2, rank, order="computed")
        batches = iter(DataLoader(data, 10, sampler=sampler))
        seen += [n for _ in range(3) for n in next(batches)["n"].tolist()]
        state = sampler.state_dict()
    for rank in range(3):
        sampler = DistributedSampler(data, 3, rank, order="computed")
        sampler.load_state_dict(state)
        seen += [n for batch in DataLoader(data, 10, sampler=sampler, num_workers=2) for n in batch["n"].tolist()]
    assert sorted(seen) == list(range(240)) != seen


def test_the_sampler_notices_other_samples(corpus):
    first, second = (Samples(f"{corpus}/train/{n}.jsonl") for n in range(2))
    sampler = DistributedSampler(first + second)
    indices = iter(sampler)
    next(indices)
    with pytest.raises(strake.InvalidArgumentError, match="another version"):
        DistributedSampler(second + first).load_state_dict(sampler.state_dict())


def test_the_sampler_notices_other_samples_without_the_class_for_pytorch(corpus):
    first, second = (strake.Samples([f"{corpus}/train/{n}.jsonl" for n in files]) for files in ("01", "10"))
    sampler = DistributedSampler(first)
    next(iter(sampler))
    DistributedSampler(first).load_state_dict(sampler.state_dict())
    with pytest.raises(strake.InvalidArgumentError, match="another version"):
        DistributedSampler(second).load_state_dict(sampler.state_dict())


@pytest.mark.parametrize("one, other", [
    ({}, {"shuffle": False}), ({"shuffle": False}, {}), ({}, {"order": "computed"}),
])
def test_the_sampler_refuses_a_position_in_another_order(corpus, one, other):
    lines = Samples(f"{corpus}/train")
    sampler = DistributedSampler(lines, **one)
    next(iter(sampler))
    with pytest.raises(strake.InvalidArgumentError, match="another order= or shuffle="):
        DistributedSampler(lines, **other, check_data=False).load_state_dict(sampler.state_dict())


def test_the_sampler_accepts_another_name_for_the_same_samples(corpus):
    saved, sampler = (DistributedSampler(Samples(f"{corpus}/{path}")) for path in ("train", "train/*.jsonl"))
    first = next(iter(saved))
    sampler.load_state_dict(saved.state_dict())
    assert sorted([first, *sampler]) == list(range(len(LINES)))


def test_a_source_that_a_sum_repeats_is_read_once_for_each_batch(corpus, data_requests):
    lines = Samples(f"{corpus}/train")
    total, order = strake.torch.ConcatDataset([lines] * 5) + lines, range(0, 6 * len(LINES), len(LINES) + 1)
    assert list(DataLoader(total, 6, sampler=order, collate_fn=list)) == [LINES[:6]] and len(data_requests) == 1


def test_a_sum_reads_a_batch_with_one_request_for_each_source(corpus, pets, data_requests):
    lines = Samples(f"{corpus}/train")
    total = Dataset(pets, follow_links=False) + lines + Subset(lines, range(5, 8)) + [b"other"]
    expected, order = [*FILES.values(), *LINES, *LINES[5:8], b"other"], [20, 0, -1, 254, 13, 14, 256, 253, 2]
    assert list(DataLoader(total, len(order), sampler=order, collate_fn=list)) == [[expected[n] for n in order]]
    assert len(data_requests) == 2
    assert pickle.loads(pickle.dumps(total))[20] == expected[20]


def test_a_sum_respects_overridden_items(corpus):
    class Upper(Samples):
        def __getitem__(self, index):
            return super().__getitem__(index).upper()

    class Reversed(ConcatDataset):
        def __getitem__(self, index):
            return super().__getitem__(index)[::-1]

    parts = Samples(f"{corpus}/notes.txt"), Upper(f"{corpus}/notes.txt")
    assert ConcatDataset(parts).__getitems__([3, 0]) == [b"TWO", b"one"]
    assert Reversed(parts).__getitems__([3, 0]) == [b"OWT", b"eno"]


def test_sources_mix_by_weight(corpus):
    lines, notes = Samples(f"{corpus}/train"), Samples(f"{corpus}/notes.txt")
    mix = ConcatDataset([Subset(lines, range(0, len(lines), 2)), *[notes] * 3])
    seen = collections.Counter(line for batch in DataLoader(mix, 16, sampler=DistributedSampler(mix)) for line in batch)
    assert seen == {**dict.fromkeys(LINES[::2], 1), b"one": 3, b"two": 3}
    sampler = WeightedRandomSampler([0] * 241 + [1], 4)
    assert list(DataLoader(lines + notes, 4, sampler=sampler)) == [[b"two"] * 4]
