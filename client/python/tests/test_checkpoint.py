import os
import signal
import threading

import pytest
import torch
import torch.distributed.checkpoint as dcp

import strake
from local_cell import command, daemon, wait_until
from strake.torch import CheckpointReader, CheckpointWriter


def save(name, step, keep=None, **options):
    dcp.save({"w": torch.full((100,), step)}, storage_writer=CheckpointWriter(name, step=step, keep=keep), **options)


def load(name, step=None, cell=None, **options):
    state = {"w": torch.zeros(100, dtype=torch.int64)}
    dcp.load(state, storage_reader=CheckpointReader(name, step=step, cell=cell), **options)
    return int(state["w"][-1])


def steps(cell, name):
    return [c["step"] for c in cell.checkpoints(name)]


def volumes(cell, name):
    return [v for v in cell.volumes() if v["name"].startswith(f"ckpt.{name}.")]


class LoadWith(dcp.DefaultLoadPlanner):
    """Calls a function after the checkpoint is opened and before its data is."""

    def __init__(self, function):
        super().__init__()
        self.function = function

    def finish_plan(self, plan):
        self.function()
        return plan


class SaveWith(dcp.DefaultSavePlanner):
    """Calls a function before each item is written."""

    def __init__(self, function):
        super().__init__()
        self.function = function

    def resolve_data(self, item):
        self.function()
        return super().resolve_data(item)


def make_state(seed):
    torch.manual_seed(seed)
    model = torch.nn.Sequential(torch.nn.Linear(30, 70), torch.nn.BatchNorm1d(70))
    optimizer = torch.optim.Adam(model.parameters(), lr=0.1 + seed)
    model(torch.randn(4, 30)).sum().backward()
    optimizer.step()
    odd = {
        "transposed": torch.randn(5, 3).T, "strided": torch.randn(4)[::4], "half": torch.randn(3).bfloat16(),
        "empty": torch.empty(0, 2), "bool": torch.rand(9) > 0.5, "complex": torch.randn(2, dtype=torch.cfloat).conj(),
    }
    return {"model": model.state_dict(), "optimizer": optimizer.state_dict(), "odd": odd, "step": seed}


@pytest.mark.parametrize("stage", [1 << 20, 1024])
def test_a_training_state_comes_back(cell, name, monkeypatch, stage):
    monkeypatch.setattr("strake._tensors.STAGE_BYTES", stage)
    monkeypatch.setattr("strake._tensors.REQUEST_BYTES", stage)
    saved, loaded = make_state(1), make_state(2)
    dcp.save(saved, storage_writer=strake.torch.CheckpointWriter(name, step=1000))
    reader = CheckpointReader(name)
    dcp.load(loaded, storage_reader=reader)
    assert loaded["optimizer"].pop("param_groups") == saved["optimizer"].pop("param_groups")
    torch.testing.assert_close(loaded, saved, rtol=0, atol=0)
    assert reader.loaded_step == 1000 and steps(cell, name) == [1000]
    assert command("checkpoint", "ls", name)["checkpoints"] == cell.checkpoints(name)
    assert {v["class"] for v in volumes(cell, name)} == {"checkpoint"}


def test_async_save_stores_the_state_at_its_call(cell, name):
    state, changed = {"w": torch.full((100,), 5)}, threading.Event()
    saving = dcp.async_save(state, storage_writer=CheckpointWriter(name, step=5), planner=SaveWith(changed.wait))
    state["w"].zero_()
    assert steps(cell, name) == []
    changed.set()
    saving.result()
    assert load(name) == 5


def test_keep_frees_old_steps_but_not_under_a_load(cell, name):
    for step in 8, 9, 10:
        save(name, step, keep=2)
    assert steps(cell, name) == [9, 10] and len(volumes(cell, name)) == 4
    assert load(name, 9, planner=LoadWith(lambda: save(name, 11, keep=1))) == 9
    assert steps(cell, name) == [9, 11]
    save(name, 12, keep=1)
    assert load(name) == 12 and len(volumes(cell, name)) == 2
    cell.remove_checkpoint(name, 12)
    assert volumes(cell, name) == []


def test_a_failed_save_leaves_the_previous_one(cell, name):
    save(name, 1)
    with pytest.raises(dcp.CheckpointException, match="ZeroDivisionError"):
        save(name, 2, keep=1, planner=SaveWith(lambda: 1 / 0))
    assert steps(cell, name) == [1] and load(name) == 1
    save(name, 3)
    assert len(volumes(cell, name)) == 4


def test_an_agent_restart_fails_a_save_but_not_a_load(agent, cell, name):
    save(name, 1)
    assert load(name, cell=agent.cell, planner=LoadWith(lambda: agent.restart(signal.SIGKILL))) == 1
    writer = CheckpointWriter(name, step=2, keep=1, cell=agent.cell)
    with pytest.raises(dcp.CheckpointException, match="LeaseLostError"):
        dcp.save({"w": torch.ones(1)}, storage_writer=writer, planner=SaveWith(lambda: agent.restart(signal.SIGTERM)))
    assert steps(cell, name) == [1]


def test_ranks_that_opened_different_checkpoints_do_not_mix_them(cell, name):
    readers, plans = [CheckpointReader(name), CheckpointReader(name)], []
    for step, reader in enumerate(readers):
        save(name, step)
        reader.read_metadata()
        plans.append(reader.prepare_local_plan(dcp.LoadPlan([])))
    with pytest.raises(strake.ConflictError):
        readers[0].prepare_global_plan(plans)


def test_bad_input(name, monkeypatch):
    for arguments in (name, -1), (name, 1, 0), (f"{name}@1", 1):
        with pytest.raises(strake.InvalidArgumentError):
            CheckpointWriter(*arguments)
    with pytest.raises(strake.NotFoundError, match="no checkpoints"):
        CheckpointReader(name).read_metadata()
    save(name, 1)
    with pytest.raises(dcp.CheckpointException, match="no checkpoint of step 2"):
        load(name, 2)
    monkeypatch.setattr("strake.torch._checkpoint._VERSION", 2)
    with pytest.raises(strake.VersionError):
        CheckpointReader(name).read_metadata()


@pytest.mark.parametrize("storage", [CheckpointWriter, CheckpointReader])
@pytest.mark.parametrize("run", ["Llama-7B", "", "run1/", "a/b/c", "run:1", "_run", "x" * 64])
def test_a_bad_run_name_fails_at_construction(storage, run):
    with pytest.raises(strake.InvalidArgumentError, match="not the name of a run.*\n.*a-z"):
        storage(run, 1)


def test_checkpoint_id_never_selects_another_run(cell, name):
    assert cell.checkpoints(name) == []
    save(name, 1, checkpoint_id=f"strake://{name}")
    assert load(name, checkpoint_id=name, cell=cell.address) == 1
    for other in "step-2", "/tmp/out/step-2":
        for request in save, load:
            with pytest.raises(strake.InvalidArgumentError, match="leave out checkpoint_id"):
                request(name, 2, checkpoint_id=other)
    assert steps(cell, name) == [1] and steps(cell, "step-2") == []


def test_a_buffered_save_becomes_durable(cell, name, tmp_path):
    socket = str(tmp_path / "s")
    with daemon("agent", "serve", "--socket", socket, "--buffer-dir", str(tmp_path), "--buffer-size", "64MiB"):
        wait_until(lambda: os.path.exists(socket), "the agent is up")
        with strake.Cell(agent=socket) as node:
            for step, through in enumerate([node, node, cell]):  # the last agent has no buffer
                saved, loaded = make_state(step), make_state(9)
                writer = CheckpointWriter(name, step=step, keep=2, buffered=True, cell=through)
                dcp.save(saved, storage_writer=writer)
                writer.wait()
                dcp.load(loaded, storage_reader=CheckpointReader(name, step=step))
                torch.testing.assert_close(loaded["model"], saved["model"])
    assert steps(cell, name) == [1, 2]
    command("checkpoint", "rm", name, "--yes")
    assert writer.state() == "gone"
    with pytest.raises(strake.NotFoundError):
        writer.wait()


def test_large_loads_begin_at_different_places(cell, name, monkeypatch):
    monkeypatch.setattr("strake._tensors.REQUEST_BYTES", 256)
    saved = {str(n): torch.full((32,), n) for n in range(32)}
    dcp.save(saved, storage_writer=CheckpointWriter(name, step=1))

    class Planner(dcp.DefaultLoadPlanner):
        first = None

        def commit_tensor(self, item, tensor):
            self.first = self.first or item.dest_index.fqn

    planners = [Planner() for _ in range(8)]
    for planner in planners:
        loaded = {key: torch.full((32,), -1) for key in saved}
        dcp.load(loaded, storage_reader=CheckpointReader(name), planner=planner)
        torch.testing.assert_close(loaded, saved)
    assert len({planner.first for planner in planners}) > 1
