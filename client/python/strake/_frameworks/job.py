"""Inspects the context of a dataset or a sampler: the process group and the trainer."""

from __future__ import annotations

import sys
from collections.abc import Mapping
from typing import Any

import torch.distributed

from .. import errors
from .._diagnostics import callers


def process_group() -> tuple[int, int] | None:
    """Return the number of ranks and this process's rank, if there is a process group."""
    if torch.distributed.is_available() and torch.distributed.is_initialized():
        return torch.distributed.get_world_size(), torch.distributed.get_rank()
    return None


def called_by_lightning() -> bool:
    """Return whether Lightning's Trainer is among the callers."""
    return called_by("lightning.pytorch.", "pytorch_lightning.")


def called_by(*prefixes: str) -> bool:
    return any(module.startswith(prefixes) for module, _ in callers())


def is_one_replica(num_replicas: int, given: bool) -> bool:
    """Return whether all ranks need the same samples from a loader that Accelerate does not divide."""
    if accelerate_state("PartialState").get("num_processes", 1) == 1:  # Accelerate is unaware of the other ranks
        return False
    settings = accelerate_state("AcceleratorState")
    has_mesh = any(settings.get(name) is not None for name in ("device_mesh", "ds_device_mesh"))
    if given and has_mesh:
        raise errors.InvalidArgumentError(
            f"num_replicas={num_replicas} gives the ranks different samples, although Accelerate runs them as one "
            "replica of the model", "leave out num_replicas and rank",
        )
    if not given and not has_mesh:
        raise errors.InvalidArgumentError(
            "Accelerate does not divide this loader, and strake cannot tell whether all ranks need the same samples",
            "pass num_replicas=1, rank=0 if they do, as with tensor or context parallelism, and otherwise "
            "the number of ranks and this rank",
        )
    return not given


def accelerate_state(name: str) -> Mapping[str, Any]:
    return getattr(getattr(sys.modules.get("accelerate.state"), name, None), "_shared_state", {})
