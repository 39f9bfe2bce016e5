"""Loads the same tensors on all ranks of a process group, and reads each byte on only one of them.

All ranks split the tensors into the same batches, and assign each to a rank. In each round, the readers of a few
batches broadcast them. An all-gather needs room for a part from every rank, so in bounded memory its parts would shrink
as the group grows, and so would the reads.
"""

from __future__ import annotations

import hashlib
import heapq
import itertools
import json
import math
import random
from collections.abc import Mapping, Sequence

import torch

from . import _tensors
from ._group import Group
from ._tensors import Batch, Load, Reader

ROUND_BATCHES = 8
# The ranks together read this far ahead. Further reads would only compete with those that the next round needs.
_BATCHES_AHEAD = 2 * ROUND_BATCHES
# A small load has smaller batches, so that each rank gets several and the shares are even.
_BATCHES_PER_RANK = 8
_MIN_BATCH_BYTES = 256 << 10


def load(group: Group, reader: Reader, loads: Mapping[str, Load]) -> None:
    """Fill the targets of loads, which are keyed by the names of their tensors and in the same order on all ranks."""
    # Several groups may load one model at once, so each has its own order.
    seed = group.seed
    with group.step():
        total = sum(load.target.nbytes for load in loads.values())
        even = max(total // (group.size * _BATCHES_PER_RANK), _MIN_BATCH_BYTES)
        limit = _tensors.align(min(even, _tensors.REQUEST_BYTES))
        batches = [batch for batch in _tensors.batches(loads.values(), limit) if batch.nbytes]
        random.Random(seed).shuffle(batches)
        dealt = _assign_ranks(batches, group.size)
        slots = torch.empty(min(len(dealt), ROUND_BATCHES), limit, dtype=torch.uint8, device=group.data_device)
    _agree(group, loads, dealt)

    depth = min(1 + math.ceil(_BATCHES_AHEAD / group.size), _tensors.IN_FLIGHT)
    mine = reader.read((batch for rank, batch in dealt if rank == group.rank), depth)
    if len(dealt) > ROUND_BATCHES:
        with group.step():  # all ranks begin to read now, even those whose first broadcast is many rounds away
            mine = itertools.chain(list(itertools.islice(mine, 1)), mine)
    for first in range(0, len(dealt), ROUND_BATCHES):
        parts = [
            (rank, batch, slot[:batch.nbytes]) for (rank, batch), slot in zip(dealt[first:first + ROUND_BATCHES], slots)
        ]
        with group.step():
            for rank, _, data in parts:
                if rank == group.rank:
                    data.copy_(next(mine)[1])
        group.broadcast((rank, data) for rank, _, data in parts)
        with group.step():
            for _, batch, data in parts:
                batch.deliver(data)
    next(mine, None)  # lets the reader keep its buffer


def _assign_ranks(batches: Sequence[Batch], ranks: int) -> list[tuple[int, Batch]]:
    """Give each batch to the rank that has the fewest bytes so far. Shares then differ by at most one batch."""
    shares, dealt = [(0, rank) for rank in range(ranks)], []
    for batch in batches:
        share, rank = shares[0]
        heapq.heapreplace(shares, (share + batch.nbytes, rank))
        dealt.append((rank, batch))
    return dealt


def _agree(group: Group, loads: Mapping[str, Load], dealt: Sequence[tuple[int, Batch]]) -> None:
    """Raise an error on all ranks unless they would exchange the same bytes in the same way."""
    selection = [(key, load.starts, load.target.shape) for key, load in loads.items()]
    sources = [load.source for load in loads.values()]
    stored = [(s.file._handle.info["id"], s.file._base + s.offset, str(s.dtype), s.shape) for s in sources]
    plan = [(rank, batch.nbytes, next(batch.ranges())) for rank, batch in dealt]
    if group.all_have([selection, stored, plan, ROUND_BATCHES, group.data_device.type]):
        return
    group.agree(
        "the tensors or slices that they select", f"a selection of {len(loads)} with digest {_digest(selection)}",
        "give all ranks the same selection; load the slices that differ between ranks without group=",
    )
    group.agree(
        "where the tensors are stored", f"digest {_digest(stored)}",
        "name the same file on all ranks, in a tag or a snapshot",
    )
    group.agree(
        "how they exchange the tensors", f"plan {_digest([ROUND_BATCHES, plan])} on {group.data_device.type}",
        "use the same type of device, and the same versions of strake and Python, on all ranks",
    )


def _digest(value: object) -> str:
    return hashlib.sha256(json.dumps(value).encode()).hexdigest()[:16]
