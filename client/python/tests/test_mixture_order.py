"""The rules of a mixture's order. A sample is its source's name and its index there."""

import collections
import itertools
import json
import random
from fractions import Fraction

import pytest
import torch

from strake.torch import Mixture, MixtureSampler
from strake.torch._schedule import MAX_POSITIONS, Schedule


class Source:
    def __init__(self, name, size):
        self.name, self.size = name, size

    def __len__(self):
        return self.size

    def __getitem__(self, index):
        return self.name, index


def mixture(sizes):
    return Mixture({name: Source(name, size) for name, size in sizes.items()})


def drawn(sampler, count=None):
    return [sampler.dataset[index] for index in itertools.islice(sampler, count)]


def indices_of(name, samples):
    return [index for source, index in samples if source == name]


def largest_error(names, weights):
    """Return by how many samples a source is furthest from its share, in any stretch of a sequence of names."""
    errors = []
    for name, weight in weights.items():
        counts = torch.tensor([0, *(each == name for each in names)], dtype=torch.float64).cumsum(0)
        ahead = counts - torch.arange(len(counts), dtype=torch.float64) * (weight / sum(weights.values()))
        errors.append(float(ahead.max() - ahead.min()))
    return max(errors)


def random_weights(rng, names):
    kinds = rng.random, lambda: rng.randrange(4), lambda: 10 ** rng.uniform(-3, 0), lambda: rng.choice([1e-9, 1, 1])
    kind = rng.choice(kinds)
    weights = {name: kind() for name in names}
    return weights if any(weights.values()) else random_weights(rng, names)


def run_stage(sizes, weights, total, seed, state, ranks, steps):
    """Run some ranks for some steps, or to the end. Return the global order that they took, and their state."""
    samplers = [MixtureSampler(mixture(sizes), weights, total, seed, ranks, rank) for rank in range(ranks)]
    for sampler in samplers if state else ():
        sampler.load_state_dict(json.loads(json.dumps(state)))
    turns = list(zip(*(drawn(sampler, steps) for sampler in samplers), strict=True))
    states = [sampler.state_dict() for sampler in samplers]
    assert states == states[:1] * ranks
    return [sample for turn in turns for sample in turn], states[0]


@pytest.mark.parametrize("seed", range(25))
def test_the_rules_hold_through_random_changes_of_ranks_weights_and_sources(seed):
    rng = random.Random(seed)
    all_sizes = {f"s{n}": rng.choice([1, 2, 7, 16, 50, 300, 10**9]) for n in range(rng.randint(1, 9))}
    run, state = [], None
    for _ in range(5):
        names = rng.sample(sorted(all_sizes), rng.randint(1, len(all_sizes)))
        sizes, weights = {name: all_sizes[name] for name in names}, random_weights(rng, names)
        length, ranks = rng.randint(1, 400), rng.randint(1, 4)
        steps = rng.choice([None, rng.randint(1, length)])
        stage, next_state = run_stage(sizes, weights, len(run) + length, seed, state, ranks, steps)
        assert len(stage) == min(steps or length, -(-length // ranks)) * ranks
        assert largest_error([name for name, _ in stage], weights) <= len(names)
        assert all(weights[name] for name, _ in stage)
        # One rank takes the same order, also in a longer run that lists its sources the other way round.
        assert run_stage(dict(reversed(sizes.items())), weights, 10**6, seed, state, 1, len(stage))[0] == stage
        run, state = run + stage, next_state
    for name, size in all_sizes.items():
        given = indices_of(name, run)
        alone = MixtureSampler(mixture({name: size}), {name: 1}, len(given) + 1, seed)
        assert given == indices_of(name, drawn(alone, len(given)))
        for first in range(0, len(given), size):
            epoch = given[first:first + size]
            assert len(set(epoch)) == len(epoch) and all(0 <= index < size for index in epoch)


@pytest.mark.parametrize("sources", [2, 3, 4, 5, 6, 100])
def test_every_stretch_has_each_sources_share(sources):
    rng = random.Random(sources)
    for seed in range(200 // sources):
        weights = random_weights(rng, [f"s{n}" for n in range(sources)])
        schedule = Schedule({name: Fraction(weight) for name, weight in weights.items()}, seed)
        leaves, _ = schedule.at(rng.choice([0, MAX_POSITIONS - 5000]) + torch.arange(5000))
        assert largest_error([schedule.leaves[leaf] for leaf in leaves.tolist()], weights) <= sources, weights


@pytest.mark.parametrize("weights", [(1, 1), (3, 1), (2, 1, 1), (4, 3, 1), (5, 2, 1), (6, 3, 1), (1,) * 8])
@pytest.mark.parametrize("ranks", [2, 8])
def test_each_rank_gets_a_mixture_too(weights, ranks):
    named = {f"s{n}": weight for n, weight in enumerate(weights)}
    for rank in range(ranks):
        sampler = MixtureSampler(mixture(dict.fromkeys(named, 100)), named, 2000 * ranks, 0, ranks, rank)
        counts = collections.Counter(name for name, _ in drawn(sampler))
        assert all(0.6 < counts[name] / (2000 * weight / sum(weights)) < 1.5 for name, weight in named.items())


@pytest.mark.parametrize("weight", [1e-9, 1e-12, 1e-300])
def test_a_tiny_weight_has_its_share_of_a_long_run(weight):
    sampler = MixtureSampler(mixture({"common": 10, "rare": 1}), {"common": 1, "rare": weight}, MAX_POSITIONS)
    assert sampler.source_epochs()["rare"] == pytest.approx(MAX_POSITIONS * weight, abs=1)


def test_each_source_and_each_of_its_epochs_has_a_shuffle_of_its_own():
    shuffles = {tuple(range(20))}
    for seed in range(2):
        samples = drawn(MixtureSampler(mixture({"a": 20, "b": 20}), {"a": 1, "b": 1}, 200, seed))
        shuffles |= {tuple(indices_of(name, samples)[n:n + 20]) for name in "ab" for n in range(0, 100, 20)}
    assert len(shuffles) == 21 and all(sorted(shuffle) == list(range(20)) for shuffle in shuffles)


def test_the_order_never_changes():
    mix = mixture({"web": 10**12, "code": 100, "books": 3})
    for weights in {"web": 0.6, "code": 0.3, "books": 0.1}, {"books": 1, "code": 3, "web": 6}:
        sampler = MixtureSampler(mix, weights, 10**13, seed=1, num_replicas=10**12 + 1, rank=7)
        assert drawn(sampler) == [
            ("code", 30), ("web", 999757432110), ("code", 72), ("code", 32),
            ("web", 563963549032), ("web", 301387786677), ("web", 663284778814),
            ("web", 680806384783), ("web", 995455127528), ("web", 68007627244),
        ]
