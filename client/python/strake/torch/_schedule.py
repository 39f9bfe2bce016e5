"""Decides which source has each position of a mixture's order, and how many earlier positions it has.

The sources are the leaves of a balanced binary tree. Each node divides its sequence of positions between a lighter
child, which has the share f of the node's weight, and a heavier one. It cuts the sequence into strata of about 1/f
positions, and the lighter child gets one position of each. So a position is resolved with one step for each level,
and without any other position. That keeps a rank's cost independent of the number of ranks.

The position within a stratum is random. With a fixed one, two sources of equal weight would alternate, and each of
two ranks would train on one source alone.

In any stretch, a node gives a child its share to within less than 2 positions, and to within 1 + (s - 1) * f if it
chooses among only the first s slots of a stratum. A child also inherits its share of the node's own error. A node
limits its slots where the sum could otherwise exceed the number of sources, which happens only with 3 or 5 of them.

A resumed run must have the order of an uninterrupted one, so the tree and the arithmetic are frozen.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from fractions import Fraction
from typing import NamedTuple

import torch

from ._order import LOW_32_BITS, hashed, integers, keys_for

_LIMB_BITS = 31  # the product of two limbs fits into an int64, with room for carries
_LIMB = (1 << _LIMB_BITS) - 1
_ONE = 1 << 2 * _LIMB_BITS  # shares are fixed-point numbers of two limbs
MAX_POSITIONS = 1 << 48  # up to here, the rounding of a share amounts to far less than a sample


class _Node(NamedTuple):
    sources: list[str]  # by falling weight
    error: Fraction  # the bound on the error of its number of positions in any stretch


class Schedule:
    """The source of each position. It depends on the seed, the names and the ratios of the weights, and on no more."""

    def __init__(self, weights: Mapping[str, Fraction], seed: int) -> None:
        names = sorted((name for name in weights if weights[name]), key=lambda name: (-weights[name], name))
        # A level has a column for each node, with its share, slots and key. Node n has the children 2n and 2n + 1.
        self._levels: list[torch.Tensor] = []
        nodes = [_Node(names, Fraction(0))]
        while any(len(node.sources) > 1 for node in nodes):
            columns = []
            children: list[_Node] = []
            for number, node in enumerate(nodes, len(nodes)):
                share, slots, lighter, heavier = _divide(node, weights, len(names))
                columns.append([math.ceil(share * _ONE), slots, keys_for(seed, f"node {number}")[0]])
                children += lighter, heavier
            self._levels.append(integers(columns).T.contiguous())
            nodes = children
        self.leaves = [node.sources[0] if node.sources else None for node in nodes]

    def at(self, positions: torch.Tensor) -> tuple[torch.Tensor, torch.Tensor]:
        """Return the number of each position's leaf, and how many earlier positions that leaf has."""
        nodes = torch.zeros_like(positions)
        for level in self._levels:
            is_lighter, lighter_before = _split(positions, *level[:, nodes])
            positions = torch.where(is_lighter, lighter_before, positions - lighter_before)
            nodes = 2 * nodes + ~is_lighter
        return nodes, positions

    def counts(self, position: int) -> dict[str, int]:
        """Return how many of the positions before this one each source has, for those whose weight is not 0."""
        counts = integers([position])
        for level in self._levels:
            _, lighter = _split(counts, *level)
            counts = torch.stack([lighter, counts - lighter], dim=1).flatten()
        return {name: count for name, count in zip(self.leaves, counts.tolist()) if name is not None}


def _divide(node: _Node, weights: Mapping[str, Fraction], max_error: int) -> tuple[Fraction, int, _Node, _Node]:
    """Return the lighter child's share and slots, and both children. A single source passes on to the first."""
    if len(node.sources) < 2:
        return Fraction(1), 1, node, _Node([], Fraction(0))
    ranked = [weights[name] for name in node.sources]
    cut = len(ranked) // 2
    # A source in the middle joins the neighbour of more similar weight, because their short strata need few slots.
    if len(ranked) % 2 and ranked[cut - 1] / ranked[cut] < ranked[cut] / ranked[cut + 1]:
        cut += 1
    lighter, heavier, share = node.sources[cut:], node.sources[:cut], Fraction(sum(ranked[cut:]), sum(ranked))
    if share > 1 - share:
        lighter, heavier, share = heavier, lighter, 1 - share
    error = min(max_error - node.error * (1 - share), Fraction(2))
    slots = _ONE if error == 2 else min(1 + (error - 1) // share, _ONE)
    return share, slots, _Node(lighter, node.error * share + error), _Node(heavier, node.error * (1 - share) + error)


def _split(
    positions: torch.Tensor, shares: torch.Tensor, slots: torch.Tensor, keys: torch.Tensor,
) -> tuple[torch.Tensor, torch.Tensor]:
    """Return whether the lighter child has each position, and how many earlier positions it has."""
    stratum, fraction = _multiply(positions, shares)
    slot = fraction // shares
    length = slot + 1 + (_ONE - 1 - fraction) // shares
    uniform = hashed(stratum & LOW_32_BITS ^ keys).double() / (LOW_32_BITS + 1)
    chosen = (uniform * torch.minimum(length, slots)).long()
    return slot == chosen, stratum + (slot > chosen)


def _multiply(numbers: torch.Tensor, shares: torch.Tensor) -> tuple[torch.Tensor, torch.Tensor]:
    """Return the whole and the fractional parts of the exact products, which have more than 64 bits."""
    high, low = numbers >> _LIMB_BITS, numbers & _LIMB
    share_high, share_low = shares >> _LIMB_BITS, shares & _LIMB
    bottom = low * share_low
    middle = high * share_low + low * share_high + (bottom >> _LIMB_BITS)
    return high * share_high + (middle >> _LIMB_BITS), (middle & _LIMB) << _LIMB_BITS | bottom & _LIMB
