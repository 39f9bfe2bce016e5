import gzip
import io
import pickle

import numpy
import pytest
import torch
from torch.utils.data import DataLoader

import strake
from conftest import DATA, import_files
from strake.torch import RecordDataset

TOKENS = numpy.arange(40_000, 41_000, dtype="<u2")


def npy(array):
    numpy.save(file := io.BytesIO(), array)
    return file.getvalue()


@pytest.fixture(scope="module")
def corpus(cell):
    return import_files("corpus@v1", {
        "train/0.bin": TOKENS[:500].tobytes(), "train/1.bin": b"", "train/.DS_Store": b"x",
        "other/rest.bin": TOKENS[500:].tobytes(), "other/meta.pkl": b"odd",
        "tokens.npy": npy(TOKENS), "columns.npy": npy(numpy.asfortranarray(TOKENS.reshape(10, 100))),
    }, [("train/2.bin", "../other/rest.bin")])


@pytest.mark.parametrize("paths", ["train", "train/*.bin", "train/{0..2}.bin", "**/[02].bin", "train/0.bin other/r*"])
@pytest.mark.parametrize("length, stride", [(100, None), (65, 64), (500, 1), (7, 90)])
def test_windows_are_those_of_unfold(corpus, paths, length, stride):
    ds = RecordDataset([f"{corpus}/{path}" for path in paths.split()], length, dtype="uint16", stride=stride)
    want = torch.tensor(TOKENS.tolist()).view(2, 500).unfold(1, length, stride or length).flatten(0, 1)
    assert [window.tolist() for window in ds] == want.tolist()


def test_a_batch_is_one_request_and_workers_read(corpus, data_requests):
    ds = RecordDataset(f"{corpus}/train", 50, dtype=numpy.uint16, transform=torch.Tensor.long)
    ds = pickle.loads(pickle.dumps(ds))
    data_requests.clear()
    batch, = DataLoader(ds, 20)
    assert batch.flatten().tolist() == TOKENS.tolist() and data_requests == [2000]
    assert torch.equal(torch.cat(list(DataLoader(ds, 3, num_workers=1))), batch)
    assert ds.locate(-1) == (f"{corpus}/train/2.bin", 900)


def test_headers_and_snapshots(corpus, blob):
    for dtype in torch.uint16, TOKENS.dtype, "<u2":
        assert RecordDataset(f"{corpus}/tokens.npy", 10, dtype=dtype)[1].tolist() == TOKENS[10:20].tolist()
    assert RecordDataset(blob, 1024, header=2048)[3] == DATA[5120:6144]
    with pytest.raises(strake.InvalidArgumentError, match="ends with 728 bytes"):
        RecordDataset(blob, 1000)
    assert len(RecordDataset(blob, 1000, stride=1000)) == len(DATA) // 1000


def test_a_file_that_is_not_plain_records_is_refused(name):
    numpy.savez(archive := io.BytesIO(), TOKENS)
    index = b"MMIDIDX\0\0" + (1).to_bytes(8, "little") + b"\x04" + bytes(16)
    url = import_files(f"{name}@v1", {
        "a.npz": archive.getvalue(), "a.gz": gzip.compress(TOKENS.tobytes()), "renamed": npy(TOKENS),
        "llm.bin": numpy.array([20240520, 1, 1000, *[0] * 253], "<i4").tobytes() + TOKENS.tobytes(),
        "megatron/a.bin": TOKENS.astype("<i4").tobytes(), "megatron/a.idx": index,
    })
    for path, message in {
        "a.npz": "zip archive", "a.gz": "--decompress", "llm.bin": "header=1024", "megatron/a.idx": "index of a",
        "megatron/*.bin": 'dtype="int32"', "megatron": r"megatron/\*.bin",
    }.items():
        with pytest.raises(strake.InvalidArgumentError, match=message):
            RecordDataset(f"{url}/{path}", 10, dtype="uint16")
    for path, options in ("renamed", {}), ("llm.bin", {"header": 1024}), ("megatron/a.bin", {"dtype": "int32"}):
        assert RecordDataset(f"{url}/{path}", 10, **{"dtype": "uint16", **options})[0].tolist() == TOKENS[:10].tolist()


@pytest.mark.parametrize("path, options, message", [
    ("other", {}, "several kinds: .bin, .pkl"),
    ("train/*.npy", {}, "selects no file"),
    ("train/{0..3}.bin", {}, "3.bin selects no file"),
    ("other/meta.pkl", {}, "whole elements"),
    ("tokens.npy", {"dtype": "int32"}, "type <u2"),
    ("columns.npy", {}, "Fortran"),
    ("train", {"length": 501}, "no file as long"),
    ("train", {"stride": 0}, "positive"),
    ("train", {"dtype": ">u2"}, "little-endian"),
])
def test_bad_input_is_refused(corpus, path, options, message):
    with pytest.raises(strake.Error, match=message):
        RecordDataset(f"{corpus}/{path}", **{"length": 2, "dtype": "uint16", **options})


def test_a_file_that_is_cut_extended_or_a_web_page_is_refused(cell):
    damaged = import_files("damaged-records@v1", {
        "cut.npy": npy(TOKENS)[:1128], "joined.npy": npy(TOKENS) * 2, "page.bin": b"<!DOCTYPE html>\n<p>Not found</p>",
    })
    for name in "cut.npy", "joined.npy":
        with pytest.raises(strake.CorruptError, match="its header describes 2128"):
            RecordDataset(f"{damaged}/{name}", 10, dtype="uint16")
    with pytest.raises(strake.InvalidArgumentError, match="a web page"):
        RecordDataset(f"{damaged}/page.bin", 2, dtype="uint16")
