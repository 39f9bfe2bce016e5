"""Lets the ranks of a process group agree, and fail together.

The rule: whatever can fail on one rank alone happens in a step. A step takes a bounded time, and ends with a
collective operation that tells every rank whether any has failed. So no rank waits for a rank that has aborted.
"""

from __future__ import annotations

import contextlib
import functools
import hashlib
import json
import random
from collections.abc import Iterable, Iterator
from typing import Any

import torch
import torch.distributed as dist

from . import errors
from ._wait import Wait

Device = str | int | torch.device

# The timeout in seconds to assume for a backend that does not report its own. It is NCCL's default.
_ASSUMED_TIMEOUT = 600.0


class Group:
    """A process group during one call. what names the call in errors. All ranks call its methods in the same order.

    target is the device that the caller loads tensors to. Ranks are numbered within the group.
    """

    def __init__(self, group: dist.ProcessGroup, what: str, target: Device) -> None:
        if not dist.is_available() or not dist.is_initialized() or not isinstance(group, dist.ProcessGroup):
            raise errors.InvalidArgumentError(
                f"{what}: group={group!r} is not a process group that this process belongs to",
                "pass torch.distributed.group.WORLD, or the result of new_group on its members only",
            )
        self._group, self._what = group, what
        self.rank, self.size = dist.get_rank(group), dist.get_world_size(group)
        self._control_device, self.data_device = _devices(dist.get_backend_config(group), target)
        # A rank must time out early enough to report the reason to the others.
        self._step_timeout = _timeout(group, self._control_device) / 2

    @contextlib.contextmanager
    def step(self) -> Iterator[None]:
        """Run a block. If it fails on any rank, raise the error of the lowest such rank on all."""
        failure = None
        try:
            with Wait(self._step_timeout, self._what):
                yield
        except Exception as error:
            failure = error
        with self._communicating():
            lowest = torch.tensor([self.size if failure is None else self.rank], device=self._control_device)
            dist.all_reduce(lowest, dist.ReduceOp.MIN, self._group)
            failed = int(lowest)
        if failed < self.size:
            fields = self.value_of(failed, None if failure is None else self._describe(failure))
            raise errors._decode(json.dumps(fields).encode()) from failure

    def _describe(self, failure: Exception) -> dict[str, str]:
        error = failure if isinstance(failure, errors.Error) else errors.Error(f"{type(failure).__name__}: {failure}")
        return {"kind": error.kind, "message": f"rank {dist.get_rank()}: {error.message}", "hint": error.hint}

    def agree(self, subject: str, value: str, hint: str) -> None:
        """Raise ConflictError on all ranks unless they have the same value."""
        if self.all_have(value):
            return
        first = self.value_of(0, value)
        with self.step():
            if value != first:
                raise errors.ConflictError(
                    f"{self._what}: the ranks differ in {subject}: this rank has {value}, "
                    f"and rank {dist.get_global_rank(self._group, 0)} has {first}", hint,
                )

    def all_have(self, value: Any) -> bool:
        """Return whether all ranks have passed the same value. That takes one collective operation."""
        digest = int.from_bytes(hashlib.sha256(json.dumps(value).encode()).digest()[:7], "little")
        with self._communicating():
            extremes = torch.tensor([digest, -digest], device=self._control_device)
            dist.all_reduce(extremes, dist.ReduceOp.MIN, self._group)
            return int(extremes.sum()) == 0

    @functools.cached_property
    def seed(self) -> int:
        """A random number that all ranks share. Its first use is a collective operation."""
        return int(self.value_of(0, random.SystemRandom().getrandbits(64)))

    def value_of(self, rank: int, value: Any) -> Any:
        """Return the value that one rank has passed. It travels as JSON."""
        encoded = bytearray(json.dumps(value).encode())
        with self._communicating():
            length = torch.tensor([len(encoded)], device=self._control_device)
            self.broadcast([(rank, length)])
            if rank != self.rank:
                encoded = bytearray(int(length))
            text = torch.frombuffer(encoded, dtype=torch.uint8).to(self._control_device)
            self.broadcast([(rank, text)])
            return json.loads(bytes(text.tolist()))

    def broadcast(self, parts: Iterable[tuple[int, torch.Tensor]]) -> None:
        """Copy each tensor from the rank that is paired with it to all others."""
        with self._communicating():
            started = [
                dist.broadcast(tensor, dist.get_global_rank(self._group, rank), self._group, async_op=True)
                for rank, tensor in parts
            ]
            for work in started:
                if work is not None:  # PyTorch returns None only to a rank outside the group.
                    work.wait()

    @contextlib.contextmanager
    def _communicating(self) -> Iterator[None]:
        try:
            yield
        except RuntimeError as error:
            raise errors.UnavailableError(
                f"{self._what}: the process group has failed: {error}",
                "check that every rank of the group is running, and makes the same call",
            ) from error


def _devices(config: str, target: Device) -> tuple[torch.device, torch.device]:
    """Return the devices for control messages and for data. config is like "cpu:gloo,cuda:nccl".

    The type of the first depends on the group alone, so ranks with different targets can still talk.
    """
    backends = dict(pair.split(":") for pair in config.split(","))
    control = torch.device("cpu" if "cpu" in backends else next(iter(backends)))
    try:
        # This also gives "cuda" the index of the current device.
        device = torch.empty(0, device=target).device
    except Exception:  # the error recurs in a step, when the caller allocates its tensors
        return control, control
    if backends.get(device.type, "gloo") == "gloo":  # gloo copies through host memory anyway
        return control, control
    return device if device.type == control.type else control, device


def _timeout(group: Any, device: torch.device) -> float:
    """Return a group's timeout in seconds. torch has no public way to ask for it."""
    try:
        return float(group._get_backend(device).options._timeout.total_seconds()) or _ASSUMED_TIMEOUT
    except (AttributeError, RuntimeError):
        return _ASSUMED_TIMEOUT
