"""Training jobs on several CPU ranks, which save checkpoints for the tests of exports."""

import os

import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from torch.distributed._shard.sharded_tensor import ShardedTensor
from torch.distributed.checkpoint.state_dict import get_state_dict
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import FSDPModule, FullyShardedDataParallel, fully_shard
from torch.distributed.tensor import DTensor
from torch.distributed.tensor.parallel import ColwiseParallel, RowwiseParallel, parallelize_module

from strake.torch import CheckpointWriter

# The number of ranks of each kind of job.
RANKS = {"ddp": 2, "fsdp1": 2, "fsdp": 3, "tp": 2, "fsdp+tp": 4}


def on_ranks(ranks, directory, function, *arguments):
    """Call a function on each rank of a new process group, and return the result of rank 0."""
    # A forked rank could not run autograd once an earlier test has done so in this process.
    torch.multiprocessing.spawn(run, (ranks, directory, function, arguments), ranks)
    return torch.load(directory / "result.pt")


def run(rank, ranks, directory, function, arguments):
    torch.set_num_threads(1)
    dist.init_process_group("gloo", init_method=f"file://{directory}/store", rank=rank, world_size=ranks)
    result = function(*arguments)
    if rank == 0:
        torch.save(result, directory / "result.pt")
    dist.barrier()
    dist.destroy_process_group()
    os._exit(0)  # The threads of gloo can abort the shutdown of the interpreter.


def distribute(model, kind, mlps):
    """Return the model as a job of that kind trains it. mlps are modules with up_proj and down_proj."""
    if kind == "ddp":
        return torch.nn.parallel.DistributedDataParallel(model)
    if kind == "fsdp1":
        return FullyShardedDataParallel(model, device_id=torch.device("cpu"), use_orig_params=True)
    tp = 2 if "tp" in kind else 1
    mesh = init_device_mesh("cpu", (dist.get_world_size() // tp, tp), mesh_dim_names=("dp", "tp"))
    if "tp" in kind:
        for mlp in mlps:
            plan = {name: RowwiseParallel() if name == "down_proj" else ColwiseParallel()
                    for name, _ in mlp.named_children() if name.endswith("_proj")}
            parallelize_module(mlp, mesh["tp"], plan)
    if "fsdp" in kind:
        for module in *mlps, model:
            fully_shard(module, mesh=mesh["dp"])
    return model


def train_and_save(run, model, loss):
    """Take a step, save it as PyTorch's recipes do, and return the weights as PyTorch itself joins them."""
    optimizer = torch.optim.Adam(model.parameters(), lr=0.01, foreach=False)
    if isinstance(model, FSDPModule) and not hasattr(torch.cpu.Stream, "record_event"):
        for parameter in model.parameters():  # PyTorch 2.6 can shard a model on the CPU, but cannot run it.
            parameter.grad = parameter.detach().sin()
    else:
        loss(model).backward()
    optimizer.step()
    weights, moments = get_state_dict(model, optimizer)
    dcp.save({"model": weights, "optimizer": moments, "step": 1}, storage_writer=CheckpointWriter(run, step=1))
    return whole(weights)


def whole(state):
    return {key: join(value) for key, value in state.items()}


def join(tensor):
    if isinstance(tensor, ShardedTensor):
        joined = torch.empty(tensor.size(), dtype=tensor.dtype) if dist.get_rank() == 0 else None
        tensor.gather(out=joined)
        return joined
    return tensor.full_tensor() if isinstance(tensor, DTensor) else tensor
