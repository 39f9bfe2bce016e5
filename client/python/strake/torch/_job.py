"""Inspects the context of a dataset or a sampler: the process group and the trainer."""

from __future__ import annotations

import torch.distributed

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
