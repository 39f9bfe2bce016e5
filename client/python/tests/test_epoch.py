"""What an epoch is, as properties of random jobs. A failure names the job."""

import collections
import dataclasses
import itertools
import random

import pytest
from torch.utils.data import DataLoader

import strake
from strake.torch import DistributedSampler
from strake.torch._epoch import MAX_COUNTED_BYTES, Epoch

LARGE = MAX_COUNTED_BYTES  # With samples of this size, ranks do not count each other's shards.


def epoch_of(counts, sample_bytes=1000, **options):
    """Return an epoch over shards with these numbers of samples. Unless warn is given, a warning fails the test."""
    return Epoch(**{
        "name": f"shards of {counts}", "sizes": [count * sample_bytes + 1 for count in counts], "warn": pytest.fail,
        "read": lambda shard: ((shard, i) for i in range(counts[shard])), "count": counts.__getitem__,
        "estimate": counts.__getitem__, **options,
    })


def random_jobs(number):
    """Yield a generator, the shards' counts and an epoch. Sizes and estimates say nothing about the counts."""
    for seed in range(number):
        pick = random.Random(seed)
        counts = [pick.choice([0, 1, 12, pick.randrange(40)]) for _ in range(pick.randint(1, 12))]
        counts[pick.randrange(len(counts))] += 1
        yield pick, counts, epoch_of(
            counts, sizes=[pick.randrange(10_000) for _ in counts], ranks=pick.randint(1, 6),
            workers=pick.randint(1, 5), seed=pick.choice([None, str(seed)]), batch=pick.choice([1, 1, 3, 8]),
            estimate=[pick.randrange(40) for _ in counts].__getitem__)


def delivered(epoch, rank):
    """Return a rank's samples in the order of a DataLoader, and check that only its last batch is partial."""
    streams = [list(epoch.samples(rank, worker)) for worker in range(epoch.workers)]
    starts = range(0, max(map(len, streams)), epoch.batch)
    batches = [stream[at:at + epoch.batch] for at in starts for stream in streams if at < len(stream)]
    assert all(len(batch) == epoch.batch for batch in batches[:-1]), epoch
    return list(itertools.chain(*batches))


def uses(epoch, counts):
    """Return how often the job yields each sample, and check that samples_per_rank is exact."""
    ranks = [delivered(epoch, rank) for rank in range(epoch.ranks)]
    assert all(epoch.samples_per_rank in (None, len(samples)) for samples in ranks), epoch
    seen = collections.Counter(itertools.chain(*ranks))
    return [seen[shard, i] for shard, count in enumerate(counts) for i in range(count)]


def lengths(pick, counts, ranks):
    even = sum(counts) // ranks
    return even, even + 1, pick.randint(0, even), pick.randint(even, 4 * even)


def test_an_epoch_has_each_sample_once():
    for _, counts, epoch in random_jobs(500):
        assert set(uses(epoch, counts)) == {1}, epoch


def test_an_epoch_of_any_length_drops_or_repeats_no_more_than_it_must():
    for pick, counts, epoch in random_jobs(200):
        for length in lengths(pick, counts, epoch.ranks):
            used = uses(dataclasses.replace(epoch, samples_per_rank=length), counts)
            assert max(used) - min(used) <= 1, (epoch, length)


def test_a_large_job_warns_whenever_it_repeats_and_only_then():
    for pick, counts, epoch in random_jobs(150):
        for length in lengths(pick, counts, epoch.ranks):
            said, sizes = [], [(size + 1) * LARGE for size in epoch.sizes]
            used = uses(dataclasses.replace(epoch, sizes=sizes, samples_per_rank=length, warn=said.append), counts)
            assert said or max(used) - min(used) <= 1, (epoch, length)
            assert not said or max(used) > 1 or any("has 0 samples" in text for text in said), (epoch, length)
            assert len(said) == len(set(said))


def test_a_large_job_divides_equally_long_shards_evenly_whatever_their_sizes():
    for pick, counts, epoch in random_jobs(200):
        counts = [pick.randint(1, 30)] * len(counts)
        epoch = epoch_of(
            counts, sizes=[(size + 1) * LARGE for size in epoch.sizes], ranks=epoch.ranks, workers=epoch.workers,
            seed=epoch.seed, samples_per_rank=sum(counts) // epoch.ranks)
        assert max(uses(epoch, counts)) <= 1, epoch


@pytest.mark.parametrize("counts, ranks, workers, length, sample_bytes", [
    ([20], 1, 1, 5, 1000), ([8], 1, 4, 2, 1000), ([4, 40], 1, 1, 11, 1000), ([5, 30, 12, 3], 2, 2, 10, 1000),
    ([5, 30, 12, 3], 2, 2, 22, 1000), ([5, 30, 12, 3], 2, 2, 35, 1000), ([12] * 5, 2, 3, 15, LARGE),
])
def test_all_samples_have_about_the_same_chance_over_shuffled_epochs(counts, ranks, workers, length, sample_bytes):
    epoch, epochs = epoch_of(counts, sample_bytes, ranks=ranks, workers=workers, samples_per_rank=length), 400
    totals = map(sum, zip(*(uses(dataclasses.replace(epoch, seed=str(n)), counts) for n in range(epochs))))
    # The tolerance is four standard deviations of a fair coin.
    assert [total / epochs for total in totals] == pytest.approx([ranks * length / sum(counts)] * sum(counts), abs=0.1)


@pytest.mark.parametrize("seed, length", [(None, None), ("0", None), (None, 500), ("0", 500)])
def test_a_worker_that_does_not_run_short_counts_no_shard(seed, length):
    counted = set()

    def count(shard):
        counted.add(shard)
        return 10

    epoch = epoch_of([10] * 100, count=count, ranks=2, workers=5, seed=seed, samples_per_rank=length)
    assert len(list(epoch.samples(1, 3))) == 100 and not counted


def test_shards_without_samples_cannot_fill_an_epoch():
    assert not delivered(epoch_of([0, 0], workers=2, batch=4), 0)
    with pytest.raises(strake.InvalidArgumentError, match="have no samples"):
        delivered(epoch_of([0, 0], samples_per_rank=1), 0)


@pytest.mark.filterwarnings("error")
def test_a_sampler_that_resumes_anywhere_on_any_ranks_continues_one_order_and_pads_only_its_end():
    for seed in range(100):
        pick = random.Random(seed)
        data, shuffle = range(pick.randint(1, 60)), pick.random() < 0.5
        first = DistributedSampler(data, shuffle=shuffle, seed=seed)
        first.set_epoch(pick.randrange(3))
        state, order, seen = first.state_dict(), list(first), []
        while state["position"] < len(data):
            ranks, batch, steps = pick.randint(1, 5), pick.randint(1, 4), pick.randint(0, 4)
            samplers = [DistributedSampler(data, ranks, rank, shuffle) for rank in range(ranks)]
            shares = []
            for sampler in samplers:
                sampler.load_state_dict(state)
                loader = DataLoader(data, batch, sampler=sampler, collate_fn=list)
                shares.append(sum(itertools.islice(loader, steps), []))
            seen += itertools.chain(*zip(*shares, strict=True))
            state = samplers[0].state_dict()
            assert all(sampler.state_dict() == state for sampler in samplers), seed
        assert seen == (order * ranks)[:len(seen)] and 0 <= len(seen) - len(data) < ranks, seed
