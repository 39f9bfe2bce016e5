"""Four ranks save a checkpoint, one is killed during the next save, and two ranks resume.

    python3 examples/checkpoint.py

The script starts its own cell. The interrupted save is never listed, the two ranks load the
complete one in their own sharding, and their next save frees both.
"""

import multiprocessing
import os
import signal
import tempfile
import warnings
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any

import torch
import torch.distributed as dist
from torch.distributed.checkpoint import DefaultSavePlanner, WriteItem
from torch.distributed.checkpoint.state_dict_loader import load
from torch.distributed.checkpoint.state_dict_saver import async_save, save
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.tensor import Shard, distribute_tensor

import strake
from local_cell import local_cell, wait_until
from strake.torch import CheckpointReader, CheckpointWriter, load_checkpoint


def weights(step: int) -> torch.Tensor:
    return torch.arange(510 * 300, dtype=torch.float32).reshape(510, 300) + step


def state(step: int, dim: int) -> dict[str, Any]:
    """Return the training state at a step, with the weights split among the ranks along dim."""
    mesh = init_device_mesh("cpu", (dist.get_world_size(),))
    return {"weights": distribute_tensor(weights(step), mesh, [Shard(dim)]), "step": step}


class KilledWhileWriting(DefaultSavePlanner):
    def resolve_data(self, write_item: WriteItem) -> Any:
        os.kill(os.getpid(), signal.SIGKILL)


def first_job() -> None:
    current = state(100, dim=0)
    saving = async_save(current, storage_writer=CheckpointWriter("run1", step=100, keep=1))
    current["weights"].zero_()  # training may go on during the save
    assert isinstance(saving, Future)
    saving.result()

    planner = KilledWhileWriting() if dist.get_rank() == 2 else None
    try:
        save(state(200, dim=0), storage_writer=CheckpointWriter("run1", step=200, keep=1), planner=planner)
    except RuntimeError:
        raise SystemExit(f"rank {dist.get_rank()}: another rank is gone") from None


def second_job() -> None:
    current = state(0, dim=1)
    load(current, storage_reader=CheckpointReader("run1"))
    assert current["step"] == 100 and torch.equal(current["weights"].full_tensor(), weights(100))
    print(f"rank {dist.get_rank()} resumed from step {current['step']}", flush=True)
    save(state(150, dim=1), storage_writer=CheckpointWriter("run1", step=150, keep=1))


def run_rank(job: Callable[[], None], rank: int, ranks: int, directory: str) -> None:
    dist.init_process_group("gloo", init_method=f"file://{directory}/store", rank=rank, world_size=ranks)
    job()
    dist.barrier()


def launch(job: Callable[[], None], ranks: int) -> list[int | None]:
    """Run a job as torchrun would, and return the exit codes of its ranks."""
    fork = multiprocessing.get_context("fork")
    with tempfile.TemporaryDirectory() as directory:
        processes = [fork.Process(target=run_rank, args=(job, rank, ranks, directory)) for rank in range(ranks)]
        for process in processes:
            process.start()
        for process in processes:
            process.join()
    return [process.exitcode for process in processes]


def main() -> None:
    # Both runs use one job name. A checkpoint that a different job frees would keep its space for
    # 24 hours, so that it can be undeleted.
    os.environ["STRAKE_JOB"] = "example"
    torch.set_num_threads(1)
    warnings.filterwarnings("ignore", "DTensor random operators")
    with local_cell(), strake.connect() as cell:
        assert launch(first_job, ranks=4)[2] == -signal.SIGKILL
        wait_until(lambda: not any("holder" in v for v in cell.volumes()), "the agent has noticed that the job is gone")
        listed = [(c["step"], c["ranks"]) for c in cell.checkpoints("run1")]
        print("rank 2 was killed while saving step 200; steps and their ranks:", listed, flush=True)
        assert listed == [(100, 4)]

        assert launch(second_job, ranks=2) == [0, 0]
        volumes = [v["name"] for v in cell.volumes()]
        print("volumes left:", *volumes)
        assert len(volumes) == 3 and all(".s150." in name for name in volumes)
        assert torch.equal(load_checkpoint("run1")["weights"], weights(150))  # one process, and no model


if __name__ == "__main__":
    main()
