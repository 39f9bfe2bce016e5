import contextlib
import json
from pathlib import Path

import pytest
import safetensors.torch
import torch

import strake.safetensors
from conftest import import_files, in_child
from strake import _tensors

torch.manual_seed(0)
TENSORS = {
    "wide": torch.randn(16, 32768),
    "cube": torch.randn(5, 6, 7).to(torch.bfloat16),
    "mask": torch.tensor([True, False, True]),
    "scalar": torch.tensor(7),
    "nothing": torch.empty(0, 3),
}
GOOD = safetensors.torch.save(TENSORS, {"format": "pt"})


def with_header(header):
    text = json.dumps(header).encode()
    return len(text).to_bytes(8, "little") + text + bytes(64)


DAMAGED = {
    "empty": b"",
    "text": b"this is not a safetensors file",
    "truncated": GOOD[:-1],
    "list": with_header([1]),
    "offsets": with_header({"a": {"dtype": "F32", "shape": [2], "data_offsets": [0, 4]}}),
    "negative": with_header({"a": {"dtype": "U8", "shape": [4], "data_offsets": [-4, 0]}}),
    "shape": with_header({"a": {"dtype": "U8", "shape": ["4"], "data_offsets": [0, 4]}}),
    "bad.index.json": b"{}",
}


@pytest.fixture(scope="module")
def model(cell):
    return "strake://" + import_files("llama@v1", {
        "model.safetensors": GOOD,
        "extra.safetensors": safetensors.torch.save({"extra": torch.ones(2)}),
        "model.safetensors.index.json": json.dumps(
            {"weight_map": {"mask": "model.safetensors", "extra": "extra.safetensors"}},
        ).encode(),
        "future": with_header({
            "known": {"dtype": "U8", "shape": [4], "data_offsets": [0, 4]},
            "unknown": {"dtype": "F6_E2M3", "shape": [4], "data_offsets": [4, 7]},
        }),
        "single/model.safetensors": GOOD,
        "single/adapter.safetensors": b"",
        "sharded/a.safetensors": GOOD,
        "sharded/unet.safetensors.index.json": json.dumps({"weight_map": {"mask": "a.safetensors"}}).encode(),
        "partial/model-00001-of-00002.safetensors": GOOD,
        **DAMAGED,
    })


def assert_equal(got, want):
    torch.testing.assert_close(got, want, rtol=0, atol=0)


def test_a_whole_file_takes_one_read_after_the_header(model, data_requests):
    assert_equal(strake.safetensors.load(f"{model}/model.safetensors"), TENSORS)
    assert len(data_requests) == 3


def test_a_file_in_a_volume_and_a_sharded_model(model, name):
    with strake.open(name, "wb", size=len(GOOD)) as f:
        f.write(GOOD)
    assert_equal(strake.safetensors.load(name, ["cube"]), {"cube": TENSORS["cube"]})
    sharded = strake.safetensors.load(f"{model}/model.safetensors.index.json")
    assert_equal(sharded, {"mask": TENSORS["mask"], "extra": torch.ones(2)})


@pytest.mark.parametrize("index", [slice(4, 8), (slice(None), slice(8192, 16384))])
def test_a_rank_reads_only_its_slice(model, data_requests, index):
    want = TENSORS["wide"][index]
    assert_equal(strake.safetensors.load(f"{model}/model.safetensors", {"wide": index}), {"wide": want})
    assert data_requests[2:] == [want.nbytes]


@pytest.mark.parametrize("stage, gap", [(1 << 20, 8192), (1 << 20, 0), (64, 0), (128, 16)])
def test_indexes_work_as_in_torch(model, monkeypatch, stage, gap):
    monkeypatch.setattr("strake._tensors.REQUEST_BYTES", stage)
    monkeypatch.setattr("strake._tensors.MAX_GAP", gap)
    s = slice
    with strake.safetensors.safe_open(f"{model}/model.safetensors") as f:
        cube = f.get_slice("cube")
        assert (f.keys(), f.metadata()) == (sorted(TENSORS), {"format": "pt"})
        assert (cube.get_shape(), cube.get_dtype()) == ([5, 6, 7], "BF16")
        for index in ..., -1, (1, 2, 3), (..., s(2, 5)), (s(1, 4), s(2, 99)), (s(3), ..., 0), s(4, 2), (s(1, 4),) * 3:
            assert_equal(cube[index], TENSORS["cube"][index])
        assert_equal(f.get_slice("wide")[3:5, 100:200], TENSORS["wide"][3:5, 100:200])
        for index in s(0, 4, 2), 5, (0, 0, 0, 0), [1], None:
            with pytest.raises((strake.InvalidArgumentError, strake.OutOfRangeError)):
                cube[index]
        with pytest.raises(strake.NotFoundError):
            f.get_tensor("missing")


@pytest.mark.parametrize("path", DAMAGED)
def test_damaged_files_are_refused(model, path):
    with pytest.raises(strake.CorruptError, match=path):
        strake.safetensors.load(f"{model}/{path}")


def test_a_dataset_without_a_path_is_not_called_corrupt(model):
    with pytest.raises(strake.InvalidArgumentError, match="is a dataset.*\n.*add the path"):
        strake.safetensors.load(Path(model))


def test_a_models_directory_can_be_loaded(model):
    assert_equal(strake.safetensors.load(f"{model}/single/"), TENSORS)
    assert_equal(strake.safetensors.load(f"{model}/sharded"), {"mask": TENSORS["mask"]})
    with pytest.raises(strake.InvalidArgumentError, match="one whole model"):
        strake.safetensors.load(f"{model}/partial")


def test_an_unknown_type_fails_only_its_tensor(model):
    with strake.safetensors.safe_open(f"{model}/future") as f:
        assert f.keys() == ["known", "unknown"] and f.get_slice("unknown").get_dtype() == "F6_E2M3"
        assert f.get_tensor("known").tolist() == [0] * 4
        with pytest.raises(strake.VersionError, match="'unknown' has type F6_E2M3"):
            f.get_tensor("unknown")


def every_type():
    """Yield a tensor of each type that is not quantized."""
    for dtype in {value for value in vars(torch).values() if isinstance(value, torch.dtype)}:
        if not str(dtype).startswith("torch.q"):
            yield torch.randint(2 if dtype == torch.bool else 256, (4, 32), dtype=torch.uint8).view(dtype)


def bits(tensor):
    return tensor.dtype, tensor.view(torch.uint8).tolist()


def test_every_type_that_safetensors_writes_can_be_read(name, tmp_path):
    tensors = {}
    for tensor in every_type():
        with contextlib.suppress(KeyError, ValueError, safetensors.SafetensorError):
            safetensors.torch.save({"t": tensor})
            tensors[str(tensor.dtype)] = tensor
    assert len(tensors) >= 12
    safetensors.torch.save_file(tensors, tmp_path / "all")
    import_files(f"{name}@v1", {"all": (tmp_path / "all").read_bytes()})
    with strake.safetensors.safe_open(f"{name}@v1/all") as ours, safetensors.safe_open(tmp_path / "all", "pt") as real:
        for key, tensor in tensors.items():
            assert bits(ours.get_tensor(key)) == bits(tensor)
            part, want = ours.get_slice(key), real.get_slice(key)
            assert bits(part[1:3, 1:2]) == bits(tensor[1:3, 1:2])
            assert (part.get_shape(), part.get_dtype()) == (want.get_shape(), want.get_dtype())


@pytest.mark.filterwarnings("ignore:.*support is experimental")
def test_every_type_of_torch_survives_the_tensor_writer_and_reader(name):
    tensors = [tensor[:, 1:] for tensor in every_type()]
    with strake.open(name, "r+b", size="1MiB") as f:
        with _tensors.Writer(f) as writer:
            offsets = [writer.append(tensor) for tensor in tensors]
        for tensor, offset in zip(tensors, offsets):
            got = torch.zeros(4, 32, dtype=torch.uint8).view(tensor.dtype)[:, 1:]
            stored = _tensors.Stored(f, offset, got.dtype, tuple(got.shape))
            _tensors.Reader().load([_tensors.Load(stored, (0, 0), got)])
            assert bits(got) == bits(tensor)


def test_a_forked_worker_does_not_read_into_its_parents_memory(model, monkeypatch):
    deliver = _tensors.Batch.deliver

    def after_a_worker(*args):
        monkeypatch.undo()
        in_child(f.get_tensor, "wide")
        deliver(*args)

    with strake.safetensors.safe_open(f"{model}/model.safetensors") as f:
        monkeypatch.setattr(_tensors.Batch, "deliver", after_a_worker)
        assert_equal(f.get_tensor("cube"), TENSORS["cube"])
