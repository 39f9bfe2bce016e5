"""A checkpoint that was reported saved is whole, and stays."""

import copyreg
import dataclasses
import functools
import inspect
import multiprocessing
import os
import pickle
import signal
import socket
import subprocess
import threading
import time
import types
import warnings

import pytest
import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from torch.distributed.checkpoint import state_dict_saver
from torch.distributed.checkpoint.format_utils import dcp_to_torch_save
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.tensor import Shard, distribute_tensor

import strake
from conftest import in_child
from local_cell import command
from strake.torch import CheckpointReader, CheckpointWriter
from test_checkpoint import SaveWith, load, make_state, save, steps, volumes

WEIGHTS = torch.arange(35.0).reshape(5, 7)


def state_of(step):
    return {"w": torch.full((100,), step)}


def removed(name):
    return [c["step"] for c in command("checkpoint", "ls", name, "--removed")["checkpoints"]]


def takes(function, parameter):
    return parameter in inspect.signature(function).parameters


class PlanAfter(dcp.DefaultSavePlanner):
    def __init__(self, function):
        super().__init__()
        self.function = function

    def create_local_plan(self):
        self.function()
        return super().create_local_plan()


class FirstPlan(dcp.DefaultSavePlanner):
    """Caches its plan, as later releases of PyTorch can."""

    first = None

    def finish_plan(self, plan):
        FirstPlan.first = FirstPlan.first or plan
        return super().finish_plan(FirstPlan.first)


def caching_planner():
    if takes(dcp.DefaultSavePlanner, "enable_plan_caching"):
        return dcp.DefaultSavePlanner(enable_plan_caching=True)
    return FirstPlan()


def on_two_ranks(directory, function, sends_tracebacks=True):
    def run(rank):
        if sends_tracebacks:
            copyreg.pickle(types.CodeType, lambda _: (str, ()))  # PyTorch 2.6 cannot do that on Python 3.13
        dist.init_process_group("gloo", init_method=f"file://{directory}/store", rank=rank, world_size=2)
        function()
        dist.barrier()

    processes = [multiprocessing.get_context("fork").Process(target=run, args=(rank,)) for rank in range(2)]
    for process in processes:
        process.start()
    for process in processes:
        process.join()
    assert [process.exitcode for process in processes] == [0, 0]


def sharded(step):
    return {"w": distribute_tensor(WEIGHTS + step, init_device_mesh("cpu", (2,)), [Shard(1)]), "step": step}


@pytest.mark.parametrize("first, second", [(100, 101), (200, 100), (100, 100)])
def test_overlapping_saves_are_ordered_by_their_calls(cell, name, first, second):
    overtaken = threading.Event()
    writer = CheckpointWriter(name, first, keep=1)
    saving = dcp.async_save(state_of(-1), storage_writer=writer, planner=PlanAfter(overtaken.wait))
    save(name, second, keep=1)
    overtaken.set()
    saving.result()
    assert load(name) == second and steps(cell, name) == list(dict.fromkeys([first, second]))


def test_a_writer_that_was_made_earlier_is_ordered_by_its_save(name):
    early = CheckpointWriter(name, 2)
    save(name, 1)
    dcp.save(state_of(2), storage_writer=early)
    assert load(name) == 2


def test_keep_spares_higher_and_held_steps(cell, name):
    for step in 10, 20, 30:
        save(name, step)
    cell.hold_checkpoint(name, 10)
    for step in 11, 12:  # after a rollback
        save(name, step, keep=1)
    assert steps(cell, name) == [10, 20, 30, 12] and load(name) == 12
    with pytest.raises(dcp.CheckpointException, match="it is held"):
        save(name, 10)
    with pytest.raises(strake.BusyError):
        cell.remove_checkpoint(name, 10)
    cell.release_checkpoint(name, 10)
    save(name, 31, keep=1)
    assert steps(cell, name) == [31] and removed(name) == []


@pytest.mark.parametrize("buffered", [False, True])
def test_what_another_job_frees_or_replaces_can_be_undeleted(cell, name, buffered):
    for step in 1, 2, 3:
        save(name, step)
    with strake.Cell(job="other") as other, pytest.warns(UserWarning) as caught:
        writer = CheckpointWriter(name, 2, keep=1, buffered=buffered, cell=other)
        dcp.save(state_of(-2), storage_writer=writer)
        writer.wait()
    said = " ".join(str(warning.message) for warning in caught)
    assert f"steps [1 2] of the run {name}" in said
    assert steps(cell, name) == [3, 2] and removed(name) == [1, 2]
    assert command("checkpoint", "undelete", name, "--replace")["undeleted_steps"] == [1, 2]
    assert [load(name, step) for step in (1, 2, None)] == [1, 2, 3]


@pytest.mark.parametrize("buffered", [False, True])
def test_a_save_at_or_below_a_step_of_other_processes_needs_a_load_or_overwrite(agent, cell, name, buffered):
    def save_as(step, **options):
        writer = CheckpointWriter(name, step, buffered=buffered, cell=agent.cell, **options)
        dcp.save(state_of(step), storage_writer=writer)
        writer.wait()

    in_child(lambda: [save_as(step) for step in (50, 40, 50)])
    CheckpointReader(name).read_metadata()  # looking is not loading
    for step in 10, 50:
        with pytest.raises(dcp.CheckpointException, match="(?s)have saved step 50.*overwrite=True"):
            save_as(step)
    assert steps(cell, name) == [40, 50] and len(volumes(cell, name)) == 4
    in_child(lambda: save_as(10, overwrite=True))
    assert load(name, cell=agent.cell) == 10
    agent.restart(signal.SIGTERM)
    save_as(20)
    assert steps(cell, name) == [40, 50, 10, 20]


def test_all_ranks_are_refused_and_any_of_them_may_have_loaded_or_coordinated(cell, name, tmp_path):
    def job():
        for step, coordinator in (80, 0), (70, 1):
            state_dict_saver._save_state_dict(sharded(step), CheckpointWriter(name, step), coordinator_rank=coordinator)
        with pytest.raises(dcp.CheckpointException, match="have saved step 50"):
            dcp.save(sharded(10), storage_writer=CheckpointWriter(name, 10))
        if dist.get_rank() == 1:
            strake.torch.load_checkpoint(name, 50)
        for step in 11, 12:
            dcp.save(sharded(step), storage_writer=CheckpointWriter(name, step), planner=caching_planner())

    save(name, 50)
    on_two_ranks(tmp_path, job, sends_tracebacks=False)
    assert steps(cell, name) == [50, 80, 70, 11, 12]


@pytest.mark.parametrize("job, undeletable", [(None, [1]), ("pretraining", [])])
def test_only_a_named_job_spans_processes(cell, name, job, undeletable):
    with strake.Cell(job=job) as own, warnings.catch_warnings(record=True) as caught:
        in_child(lambda: dcp.save(state_of(1), storage_writer=CheckpointWriter(name, 1, cell=own)))
        dcp.save(state_of(2), storage_writer=CheckpointWriter(name, 2, keep=1, cell=own))
    assert removed(name) == undeletable == [1 for w in caught if "another job" in str(w.message)]


def test_removing_another_jobs_checkpoint_can_be_undone_unless_now(cell, name):
    for step in 1, 2:
        save(name, step)
    with strake.Cell(job="other") as other, pytest.warns(UserWarning, match="undelete"):
        other.remove_checkpoint(name, 1)
        other.remove_checkpoint(name, 2, now=True)
    assert steps(cell, name) == [] and removed(name) == [1]


class Forgetful(dcp.DefaultSavePlanner):
    def finish_plan(self, plan):
        return dataclasses.replace(plan, items=plan.items[:-1])


@pytest.mark.parametrize("last", [torch.ones(2), "text"])
def test_a_save_without_an_item_is_not_published(cell, name, last):
    save(name, 1)
    with pytest.raises(dcp.CheckpointException, match="incomplete: .*z.* is missing"):
        dcp.save({"a": torch.ones(2), "z": last}, storage_writer=CheckpointWriter(name, 2, keep=1), planner=Forgetful())
    assert steps(cell, name) == [1]


def test_a_save_without_a_rank_is_not_published(cell, name):
    writer = CheckpointWriter(name, 1)
    writer.set_up_storage_writer(True)
    writer.prepare_global_plan([dcp.SavePlan([]), dcp.SavePlan([])])
    with pytest.raises(strake.InvalidArgumentError, match="1 of 2 ranks"):
        writer.finish(dcp.Metadata({}), [[]])
    assert steps(cell, name) == []


def test_an_incomplete_checkpoint_neither_loads_nor_exports(name, monkeypatch, tmp_path):
    class OneOfTwoRanks(dcp.DefaultSavePlanner):
        def create_global_plan(self, plans):
            plans, metadata = super().create_global_plan(plans)
            metadata.state_dict_metadata["w"].size = torch.Size([100])
            return plans, metadata

    monkeypatch.setattr(CheckpointWriter, "_check_whole", lambda *_: None, raising=False)  # as earlier releases saved
    state = {"w": torch.full((50,), 1), "step": 1}
    dcp.save(state, storage_writer=CheckpointWriter(name, 1), planner=OneOfTwoRanks())
    with pytest.raises(dcp.CheckpointException, match="only 50 of the 100 elements of w"):
        load(name)
    assert strake.torch.load_checkpoint(name, keys="step") == {"step": 1}
    with pytest.raises(subprocess.CalledProcessError):
        command("checkpoint", "export", name, str(tmp_path))
    assert os.listdir(tmp_path) == []


def test_ranks_save_together_or_not_at_all(cell, name, tmp_path):
    def job():
        for step in 1, 2, 2:
            dcp.save(sharded(step), storage_writer=CheckpointWriter(name, step, keep=1), planner=caching_planner())
        with pytest.raises(dcp.CheckpointException, match="step 4, but the coordinator saves .* step 3"):
            dcp.save(sharded(3), storage_writer=CheckpointWriter(name, 3 + dist.get_rank(), keep=1))
        with pytest.raises(dcp.CheckpointException, match=r"only \d+ of the 35 elements|validate global plan"):
            state_dict_saver._save_state_dict(sharded(5), CheckpointWriter(name, 5, keep=1), no_dist=True)
        if takes(dcp.save, "use_collectives"):
            with pytest.raises(strake.InvalidArgumentError, match="use_collectives"):
                dcp.save(sharded(6), storage_writer=CheckpointWriter(name, 6, keep=1), use_collectives=False)
        dcp.save(sharded(7), checkpoint_id=f"strake://{name}")

    on_two_ranks(tmp_path, job)
    assert [(c["step"], c["ranks"]) for c in cell.checkpoints(name)] == [(2, 2), (3, 2)]
    torch.testing.assert_close(strake.torch.load_checkpoint(name, 2), {"w": WEIGHTS + 2, "step": 2})
    command("checkpoint", "export", name, str(tmp_path / "out"))
    state = {"w": torch.zeros(5, 7), "step": 0}
    dcp.load(state, storage_reader=dcp.FileSystemReader(tmp_path / "out"))
    torch.testing.assert_close(state, {"w": WEIGHTS + 7, "step": 7})


def test_use_collectives_reaches_the_writer(name):
    writer = CheckpointWriter(name, 1)
    assert takes(writer.set_up_storage_writer, "kwargs")
    writer.set_up_storage_writer(True, rank=0, use_collectives=False)  # one process needs none
    with pytest.raises(strake.InvalidArgumentError, match="use_collectives"):
        writer.set_up_storage_writer(False, rank=1, use_collectives=False)


def test_a_writer_follows_the_save_of_its_pickled_copy(name):
    save(name, 1)
    writer = CheckpointWriter(name, 1, buffered=True)
    staged, pickled = writer.stage(state_of(5)), pickle.dumps(writer)
    with pytest.raises(strake.ClosedError):  # the step's earlier save is not this one
        writer.state()
    in_child(lambda: dcp.save(staged, storage_writer=pickle.loads(pickled)))
    writer.wait()
    assert load(name) == 5


def saver_without_libuv(*args):
    """Run PyTorch's saving process, whose store needs a library that Debian's build lacks."""
    executor = dcp._async_process_executor
    executor.TCPStore = functools.partial(dist.TCPStore, use_libuv=False)
    executor._AsyncCheckpointProcess._checkpointing_subprocess(*args)


def save_in_a_process(name):
    dcp._async_process_executor._AsyncCheckpointProcess._checkpointing_subprocess = staticmethod(saver_without_libuv)
    listener = socket.create_server(("127.0.0.1", 0))  # PyTorch's own would listen on every interface
    host, port = listener.getsockname()
    os.environ.update(MASTER_ADDR=host, MASTER_PORT=str(port), DCP_USE_PREFIX_STORE="1")
    store = dist.TCPStore(host, port, is_master=True, master_listen_fd=listener.detach(), use_libuv=False)
    dist.init_process_group("gloo", store=store, rank=0, world_size=1)
    for step in 1, 2:
        writer = CheckpointWriter(name, step, keep=1, buffered=True)
        kind = state_dict_saver.AsyncCheckpointerType.PROCESS
        saving = dcp.async_save(
            state_of(step), storage_writer=writer, planner=caching_planner(), async_checkpointer_type=kind,
        )
        saving.result()
        writer.wait()
    save(name, 3, keep=2)
    for child in multiprocessing.active_children():
        child.kill()


@pytest.mark.skipif(not takes(dcp.async_save, "async_checkpointer_type"), reason="needs PyTorch 2.7")
def test_process_based_async_save(cell, name):
    in_child(save_in_a_process, name)
    assert steps(cell, name) == [2, 3] and removed(name) == [] and load(name, 2) == 2


def test_saves_to_one_url_get_steps_in_the_order_of_their_calls(cell, name):
    planning, overtaken = threading.Event(), threading.Event()
    slow = PlanAfter(lambda: (planning.set(), overtaken.wait()))
    saving = dcp.async_save(state_of(0), checkpoint_id=f"strake://{name}", planner=slow)
    planning.wait()
    dcp.save(state_of(1), checkpoint_id=f"strake://{name}")
    overtaken.set()
    saving.result()
    assert steps(cell, name) == [0, 1] and load(name) == load(name, 1) == 1


def test_keep_spares_the_step_that_overtook_a_save_to_a_url(cell, name, monkeypatch):
    overtaken = threading.Event()
    monkeypatch.setattr(state_dict_saver, "save", lambda *args, **kw: overtaken.wait() and dcp.save(*args, **kw))
    saving = dcp.async_save(state_of(1), checkpoint_id=f"strake://{name}@step-1")
    save(name, 2)
    overtaken.set()
    saving.result()
    save(name, 3, keep=2)
    assert steps(cell, name) == [2, 3]


def test_a_refused_run_name_suggests_a_valid_one():
    with pytest.raises(strake.InvalidArgumentError, match="a valid name is qwen2.5-7b-lr-3"):
        CheckpointWriter("strake://_Qwen2.5-7B lr=3", 1)


def test_checkpoint_id_alone_names_a_checkpoint(cell, name, tmp_path):
    for value, suffix in (10, ""), (11, "@step-7"), (12, "/"):
        dcp.save(state_of(value), checkpoint_id=f"strake://{name}{suffix}")
    writing, overtaken = threading.Event(), threading.Event()
    slow = SaveWith(lambda: (writing.set(), overtaken.wait()))
    saving = dcp.async_save(state_of(0), checkpoint_id=f"strake://{name}", planner=slow)
    writing.wait()
    dcp.save(state_of(13), checkpoint_id=f"strake://{name}")
    overtaken.set()
    saving.result()
    assert steps(cell, name) == [0, 7, 8, 9, 10]
    dcp.save(state_of(14), checkpoint_id=f"file://{tmp_path}")
    for url, value in (f"strake://{name}", 13), (f"strake://{name}@7", 11), (f"file://{tmp_path}", 14):
        state = state_of(0)
        dcp.load(state, checkpoint_id=url)
        assert state["w"][0] == value
    with pytest.raises(strake.InvalidArgumentError, match="leave out checkpoint_id"):
        save(name, 1, checkpoint_id=f"strake://{name}@step-2")


def test_a_checkpoint_loads_without_its_model_and_without_strake(name, tmp_path):
    saved = make_state(1)
    saved["types"] = {
        str(t): torch.arange(48, dtype=torch.uint8).remainder(2).view(t)
        for t in vars(torch).values() if isinstance(t, torch.dtype) and can_be_planned(t)
    }
    saved["list"] = [{"large": torch.randn(3 << 20)}, torch.ones(()), "text"]
    dcp.save(saved, storage_writer=CheckpointWriter(name, 1))
    save(name, 2)
    command("checkpoint", "export", name, "--step", "1", str(tmp_path / "ours"))
    dcp_to_torch_save(tmp_path / "ours", tmp_path / "ours.pt")
    for loaded in strake.torch.load_checkpoint(name, 1), torch.load(tmp_path / "ours.pt", weights_only=False):
        assert_same(loaded, saved)
    assert_same(strake.torch.load_checkpoint(f"strake://{name}@step-1", keys=["model", "step"]),
                {"model": saved["model"], "step": 1})
    with pytest.raises(strake.NotFoundError, match="no item mod"):
        strake.torch.load_checkpoint(name, 1, keys="mod")


def can_be_planned(dtype):
    try:
        return torch._utils._element_size(dtype) and not str(dtype).startswith("torch.q")
    except (TypeError, RuntimeError):
        return False


def assert_same(got, want):
    if isinstance(want, torch.Tensor):
        assert (got.dtype, got.shape) == (want.dtype, want.shape) and torch.equal(raw(got), raw(want))
    elif isinstance(want, dict):
        assert sorted(got) == sorted(map(str, want))
        for key, value in want.items():
            assert_same(got[str(key)], value)
    elif isinstance(want, list):
        for pair in zip(got, want, strict=True):
            assert_same(*pair)
    else:
        assert got == want


def raw(tensor):
    dense = tensor.resolve_conj().contiguous()
    return dense.as_strided((dense.numel(),), (1,)).view(torch.uint8)


def test_a_timeout_bounds_a_whole_save_and_load(agent, cell, name, monkeypatch):
    save(name, 1)
    clock, skipped = time.monotonic, []
    with monkeypatch.context() as patch:  # no single request is slow
        patch.setattr(time, "monotonic", lambda: clock() + 400 * len(skipped))
        with pytest.raises(dcp.CheckpointException, match=f"save checkpoint {name} step 2: timed out after 1000 s"):
            writer, slow = CheckpointWriter(name, 2, keep=1, timeout=1000), SaveWith(lambda: skipped.append(1))
            dcp.save({key: torch.ones(1) for key in "abc"}, storage_writer=writer, planner=slow)
    assert steps(cell, name) == [1]

    agent.process.send_signal(signal.SIGSTOP)
    try:
        with pytest.raises(dcp.CheckpointException, match="timed out after 0.1 s"):
            dcp.save(state_of(3), storage_writer=CheckpointWriter(name, 3, cell=agent.cell, timeout=0.1))
        with pytest.raises(dcp.CheckpointException, match="timed out after 0.1 s"):
            dcp.load(state_of(0), storage_reader=CheckpointReader(name, cell=agent.cell, timeout=0.1))
    finally:
        agent.process.send_signal(signal.SIGCONT)
