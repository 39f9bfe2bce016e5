"""`strake checkpoint export --format safetensors`, against PyTorch and the safetensors library."""

import json
import os
import subprocess

import pytest
import safetensors.torch
import torch
import torch.distributed.checkpoint as dcp
from torch.distributed._shard.sharded_tensor import Shard as LocalShard, ShardedTensor
from torch.distributed.algorithms._checkpoint.checkpoint_wrapper import checkpoint_wrapper
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.tensor import Replicate, Shard, distribute_tensor

import strake.safetensors
from local_cell import BINARY, command
from parallel_jobs import RANKS, distribute, on_ranks, train_and_save, whole
from strake.torch import CheckpointWriter
from test_checkpoint_safety import assert_same, raw

INDEX = "model.safetensors.index.json"
TARGETS = {"bf16": torch.bfloat16, "f16": torch.float16, "f32": torch.float32}
FLOAT8 = [t for key, t in vars(torch).items() if key.startswith("float8_")]


def save(run, state, **options):
    dcp.save(state, storage_writer=CheckpointWriter(run, step=1), **options)


def export(run, *arguments):
    return command("checkpoint", "export", run, "--format", "safetensors", *map(str, arguments))


def refusal(run, directory, *flags):
    """Return the error of an export, which must have created nothing."""
    arguments = [BINARY, "checkpoint", "export", run, directory, "--format", "safetensors", *flags]
    done = subprocess.run(arguments, capture_output=True, text=True)
    assert done.returncode == 1 and not os.path.exists(directory), done
    return done.stderr


def load(directory):
    """Load a model with the safetensors library, and check its index."""
    index, tensors = json.loads((directory / INDEX).read_text()), {}
    assert sorted(os.listdir(directory)) == sorted({INDEX, *index["weight_map"].values()})
    for file in set(index["weight_map"].values()):
        with safetensors.safe_open(directory / file, "pt") as opened:
            assert opened.metadata() == {"format": "pt"}
            assert sorted(opened.keys()) == sorted(key for key, at in index["weight_map"].items() if at == file)
            tensors.update({key: opened.get_tensor(key) for key in opened.keys()})
    assert index["metadata"] == {"total_size": sum(t.nbytes for t in tensors.values())}
    return tensors


class Mlp(torch.nn.Module):
    def __init__(self):
        super().__init__()
        self.up_proj, self.down_proj = torch.nn.Linear(10, 16), torch.nn.Linear(16, 10)

    def forward(self, x):
        return self.down_proj(self.up_proj(x).relu())


def small_model():
    """Three ranks divide its parameters unevenly, and one gets nothing of the last layer."""
    torch.manual_seed(0)
    return torch.nn.Sequential(Mlp(), torch.nn.BatchNorm1d(10), Mlp(), torch.nn.Linear(10, 2))


def train(run, kind):
    model = small_model()
    return train_and_save(run, distribute(model, kind, [model[0], model[2]]), lambda m: m(torch.randn(4, 10)).sum())


@pytest.mark.parametrize("kind", RANKS)
def test_the_model_of_a_parallel_job_is_exported(name, tmp_path, kind):
    weights = on_ranks(RANKS[kind], tmp_path, train, name, kind)
    result = export(name, tmp_path / "model", "--prefix", "model", "--shard-size", "1KiB")
    assert len(result["files"]) > 3 and result["notes"] == []
    assert_same(load(tmp_path / "model"), weights)
    small_model().load_state_dict(load(tmp_path / "model"))
    export(name, "--to", f"{name}@v1", "--prefix", "model.", "--dtype", "bf16")
    halved = {key: t.bfloat16() if t.is_floating_point() else t for key, t in weights.items()}
    assert_same(strake.safetensors.load(f"strake://{name}@v1"), halved)
    command("dataset", "verify", f"{name}@v1")


def save_in_pieces(run):
    torch.manual_seed(0)
    mesh, rank = init_device_mesh("cpu", (2, 2)), torch.distributed.get_rank()
    placements = [Replicate(), Shard(0), Shard(1), Shard(2)]
    state = {
        f"{shape} {first} {second}": distribute_tensor(torch.randn(shape), mesh, [first, second])
        for shape in [(5, 7, 9), (4, 1, 6)] for first in placements for second in placements
    }
    state["large"] = distribute_tensor(torch.randn(3, 1001, 1003), mesh, [Shard(2), Shard(1)])
    want = {**whole(state), "columns": torch.arange(30.0).reshape(3, 10)}
    start, end = (0, 1, 4, 9, 10)[rank:rank + 2]  # the older FSDP saves this class
    mine = LocalShard.from_tensor_and_offsets(want["columns"][:, start:end].contiguous(), [0, start], rank)
    save(run, {**state, "columns": ShardedTensor._init_from_local_shards([mine], 3, 10)})
    return want


def test_pieces_are_joined_along_any_dimensions(name, tmp_path):
    want = on_ranks(4, tmp_path, save_in_pieces, name)
    export(name, tmp_path / "pieces")
    assert_same(load(tmp_path / "pieces"), want)
    export(name, tmp_path / "half", "--dtype", "f16")
    assert_same(load(tmp_path / "half"), {key: t.half() for key, t in want.items()})
    save(f"{name}-whole", want)
    export(f"{name}-whole", tmp_path / "whole")
    pieces, at_once = ((tmp_path / directory / "model.safetensors").read_bytes() for directory in ("pieces", "whole"))
    assert pieces == at_once


def test_tensors_of_every_type_and_layout_keep_their_bits(name, tmp_path):
    base = torch.arange(60.0).reshape(3, 4, 5)
    state = {
        "scalar": torch.tensor(2.5), "empty": torch.empty(0, 2), "permuted": base.permute(2, 0, 1),
        "offset": base[1:, 1::2, 3], "expanded": base[0, 0].expand(2, 5), "odd": torch.ones(3, dtype=torch.int8),
        "ünï \"<quoted>\"": torch.ones(1, dtype=torch.float64),
    }
    for dtype in {t for t in vars(torch).values() if isinstance(t, torch.dtype)}:
        tensor = torch.arange(48, dtype=torch.uint8).remainder(2).reshape(3, 16)
        try:  # The library decides which types it can hold.
            safetensors.torch.save_file({"t": tensor.view(dtype)}, tmp_path / "one")
            state[str(dtype)] = safetensors.torch.load_file(tmp_path / "one")["t"].clone()
        except (KeyError, ValueError, RuntimeError, safetensors.SafetensorError):
            continue
    assert {"torch.bool", "torch.float8_e4m3fn", "torch.float8_e5m2"} <= set(state)
    save(name, {**state, "step": 1, "note": "text"})
    assert export(name, tmp_path / "model")["skipped"] == ["note", "step"]
    assert_same(load(tmp_path / "model"), state)


def near_every_tie(dtype):
    """Return values of float32 or float64 at and beside every value of 16 bits and every tie between two."""
    if dtype == torch.float32:  # Ties of subnormal float16 have their last set bit higher up, so they are here too.
        ties = torch.arange(-1 << 19, 1 << 19, dtype=torch.int32) << 12
    else:
        ties = near_every_tie(torch.float32)[::3].double().view(torch.int64)
    return torch.stack([ties, ties + 1, ties - 1], dim=1).flatten().view(dtype)


@pytest.mark.parametrize("target", TARGETS)
def test_a_conversion_rounds_as_pytorch_does(name, tmp_path, target):
    every_16 = torch.arange(-1 << 15, 1 << 15).to(torch.int16)
    torch.manual_seed(0)
    state = {
        "f64": near_every_tie(torch.float64), "f32": near_every_tie(torch.float32),
        "random f64": torch.empty(1 << 16, dtype=torch.int64).random_(-1 << 63, None).view(torch.float64),
        "beside ties of f32": (torch.rand(1 << 12).double().view(torch.int64) + (1 << 28)).view(torch.float64),
        "f16": every_16.view(torch.float16), "bf16": every_16.view(torch.bfloat16),
        **{str(t): torch.arange(256).to(torch.uint8).view(t) for t in FLOAT8},
    }
    others = {"int": every_16, "bool": every_16 > 0}
    save(name, {**state, **others})
    export(name, tmp_path / "model", "--dtype", target)
    got = load(tmp_path / "model")
    assert_same({key: got[key] for key in others}, others)
    for key, saved in state.items():
        want = saved.to(TARGETS[target])
        nan = want.isnan()  # PyTorch's own kernels disagree on the bits of a NaN.
        assert got[key].dtype == want.dtype and torch.equal(got[key].isnan(), nan), key
        assert torch.equal(raw(got[key][~nan]), raw(want[~nan])), key


def test_the_names_of_wrappers_are_removed(name, tmp_path):
    model = small_model()
    want = model.state_dict()
    model[0], model[2] = checkpoint_wrapper(torch.compile(model[0])), torch.compile(model[2])
    save(name, {"model": torch.compile(model).state_dict(), "model_ema": {"module": want}})
    export(name, tmp_path / "model", "--prefix", "model")
    assert_same(load(tmp_path / "model"), want)
    assert "add it to --prefix" in export(name, tmp_path / "noted", "--prefix", "model_ema")["notes"][0]
    export(name, tmp_path / "ema", "--prefix", "model_ema.module")
    assert_same(load(tmp_path / "ema"), want)
    assert "without --prefix" in export(name, tmp_path / "all")["notes"][0]
    assert '"model." (15), "model_ema." (15)' in refusal(name, tmp_path / "none", "--prefix", "net")


@pytest.mark.parametrize("rows, message", [(4, "leave a gap: they have 3 of its 4"), (2, "lies outside")])
def test_a_tensor_that_is_not_whole_is_refused(name, tmp_path, monkeypatch, rows, message):
    class WrongSize(dcp.DefaultSavePlanner):
        def create_global_plan(self, plans):
            plans, metadata = super().create_global_plan(plans)
            metadata.state_dict_metadata["optimizer.w"].size = torch.Size([rows])
            return plans, metadata

    monkeypatch.setattr(CheckpointWriter, "_check_whole", lambda *_: None)  # as earlier releases saved
    save(name, {"model": {"w": torch.ones(3)}, "optimizer": {"w": torch.ones(3)}}, planner=WrongSize())
    assert message in refusal(name, tmp_path / "all")
    export(name, tmp_path / "model", "--prefix", "model")
    assert_same(load(tmp_path / "model"), {"w": torch.ones(3)})


def test_a_type_that_safetensors_lacks_is_refused(name, tmp_path):
    save(name, {"w": torch.ones(2, dtype=torch.complex128)})
    assert 'cannot hold "w", a tensor of complex128' in refusal(name, tmp_path / "model")


class CreatesDirectory:
    def __init__(self, path):
        self.path = path

    def __reduce__(self):
        return os.mkdir, (self.path,)


def test_no_pickled_code_runs(name, tmp_path):
    code = CreatesDirectory(str(tmp_path / "ran"))

    class WithCode(dcp.DefaultSavePlanner):
        def create_global_plan(self, plans):
            plans, metadata = super().create_global_plan(plans)
            metadata.planner_data = code
            return plans, metadata

    save(name, {"w": torch.ones(2), "object": code}, planner=WithCode())
    export(name, tmp_path / "model")
    assert list(load(tmp_path / "model")) == ["w"] and not (tmp_path / "ran").exists()
