"""Mixtures in real loaders, process groups and checkpoints."""

import collections
import copy
import itertools
import math
import multiprocessing
import pickle

import numpy
import pytest
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
import torch.utils.data
from torch.utils.data import DataLoader, Subset

import strake
from conftest import import_files
from strake.torch import CheckpointReader, CheckpointWriter, DistributedSampler, Mixture, MixtureSampler, Samples
from test_sampler import Pairs, as_lightning, flat, through_dcp, through_dcp_as_a_dict, through_json

SOURCES = {"web": range(0, 1000), "code": range(1000, 1300), "books": range(2000, 2007), "math": range(3000, 3500)}
WEIGHTS = {"web": 0.6, "code": 0.3, "books": 0.1}
OTHER_WEIGHTS = {"math": 2, "code": 1, "web": 1}

any_transfer = pytest.mark.parametrize("transfer", [through_json, through_dcp, through_dcp_as_a_dict])


def sampler_of(weights=WEIGHTS, num_samples=200, state=None, **options):
    sampler = MixtureSampler(Mixture({name: SOURCES[name] for name in weights}), weights, num_samples, **options)
    if state:
        sampler.load_state_dict(state)
    return sampler


def loader_of(sampler, batch_size=10, **options):
    return DataLoader(sampler.dataset, batch_size, sampler=sampler, **options)


def samples(sampler, count=None):
    return [sampler.dataset[index] for index in itertools.islice(sampler, count)]


def state_after(count, **options):
    sampler = sampler_of(**options)
    return samples(sampler, count), sampler.state_dict()


def assert_sources_go_on(run):
    """Check that each source has given the start of its own sequence, without a gap or a repeat."""
    for name, source in SOURCES.items():
        given = [sample for sample in run if sample in source]
        assert given == samples(sampler_of({name: 1}, len(run)), len(given)), name


@pytest.mark.parametrize("options", [{}, {"num_workers": 2}, {"num_workers": 1, "persistent_workers": True}])
def test_a_resume_after_any_batch_has_the_order_of_an_uninterrupted_run(options):
    sampler, whole, seen = sampler_of(num_samples=95), samples(sampler_of(num_samples=95)), []
    for batch in loader_of(sampler, **options):
        seen += batch.tolist()
        assert seen + samples(sampler_of(num_samples=95, state=sampler.state_dict())) == whole
        assert pickle.loads(pickle.dumps(sampler)).state_dict() == copy.deepcopy(sampler).state_dict()
    assert seen == whole


def test_the_state_covers_only_what_the_program_has_consumed():
    sampler = sampler_of()
    samples(sampler, 50)
    assert sampler.state_dict(consumed=30) == state_after(30)[1]


@any_transfer
def test_sources_are_added_and_removed_and_come_back(tmp_path, transfer):
    saved, run = sampler_of(num_samples=1000), []
    for n, weights in enumerate([OTHER_WEIGHTS, {"math": 1, "web": 0}, WEIGHTS, WEIGHTS]):
        run += samples(saved, 45)
        loading = sampler_of(weights, 1000, seed=n + 1)  # the state sets the seed
        transfer(saved, loading, tmp_path / str(n))
        saved = loading
    assert len(saved) == 1000 - len(run)
    assert_sources_go_on(run + samples(saved))


@pytest.mark.parametrize("drop_last, length", [(False, 102), (True, 90)])
def test_a_finished_run_goes_on_exactly_in_a_longer_one(drop_last, length):
    samplers = [sampler_of(num_samples=100, num_replicas=3, rank=rank) for rank in range(3)]
    shares = [flat(loader_of(sampler, drop_last=drop_last)) for sampler in samplers]
    run, state = [sample for turn in zip(*shares, strict=True) for sample in turn], samplers[0].state_dict()
    assert len(run) == length and not samples(sampler_of(num_samples=100, state=state))
    assert run + samples(sampler_of(num_samples=150, state=state)) == samples(sampler_of(num_samples=150))
    next_epoch = sampler_of(OTHER_WEIGHTS, 100, state)
    next_epoch.set_epoch(1)
    assert len(next_epoch) == 100
    assert_sources_go_on(run + samples(next_epoch))


def test_a_further_epoch_continues_the_order():
    sampler, run = sampler_of(num_samples=50), []
    for epoch in range(3):
        sampler.set_epoch(epoch)
        assert samples(sampler) == samples(sampler)
        run += samples(sampler)
    assert run == samples(sampler_of(num_samples=150))


@pytest.mark.parametrize("epoch", [0, 1, 2, 7])
def test_a_loaded_state_applies_whatever_epoch_the_program_sets(epoch):
    saved = sampler_of()
    run = samples(saved)
    saved.set_epoch(1)
    run += samples(saved, 60)
    sampler = sampler_of(OTHER_WEIGHTS, state=saved.state_dict())
    for each in epoch, epoch + 1:
        sampler.set_epoch(each)
        run += flat(loader_of(sampler))
    assert len(run) == 600
    assert_sources_go_on(run)
    with pytest.raises(strake.InvalidArgumentError, match="in which the run was resumed" if epoch else "is outside"):
        sampler.set_epoch(epoch - 1)


@pytest.mark.parametrize("options", [{}, {"num_workers": 1, "persistent_workers": True}])
def test_no_pass_goes_back_before_the_loaded_position(options):
    before, state = state_after(60)
    loader = loader_of(sampler_of(OTHER_WEIGHTS, state=state), **options)
    next(iter(loader))
    rest = flat(loader)
    assert_sources_go_on(before + rest)
    assert (len(loader), flat(loader)) == (14, rest)


@pytest.mark.parametrize("count, epoch, length", [(60, 0, 200), (200, 1, 400)])
def test_it_resumes_under_lightning(count, epoch, length):
    before, state = state_after(count)
    sampler = sampler_of(OTHER_WEIGHTS, state=state)
    assert as_lightning("len(sampler)", sampler=sampler) == 200
    batches = as_lightning("iter(loader)", loader=loader_of(sampler, num_workers=1))
    sampler.set_epoch(epoch)
    run = before + flat(batches) + samples(sampler_of(num_samples=200, state=sampler.state_dict()))
    assert len(run) == length
    assert_sources_go_on(run)


@pytest.mark.parametrize("options", [
    {}, {"num_workers": 1}, {"num_workers": 1, "persistent_workers": True, "multiprocessing_context": "spawn"},
])
def test_it_resumes_inside_an_iterable_dataset(options):
    run, state = state_after(60)
    sampler = sampler_of(OTHER_WEIGHTS, state=state)
    loader = DataLoader(Pairs(sampler), **options)
    for epoch in range(2):
        sampler.set_epoch(epoch)
        run += [sampler.dataset[index] for index in flat(loader)]
        assert_sources_go_on(run + samples(sampler_of(num_samples=300, state=sampler.state_dict())))
    assert len(run) == 400
    if options.get("persistent_workers"):
        sampler.load_state_dict(state)
        with pytest.raises(Exception, match="load the state before the first pass"):
            list(loader)


def test_it_reports_the_epochs_of_each_source():
    epochs = sampler_of(num_samples=2800).source_epochs()
    assert epochs == {"web": 1.68, "code": 2.8, "books": 40}
    before, state = state_after(100)
    sampler = sampler_of({"web": 0, "books": 1, "math": 1}, 300, state)
    planned, run = sampler.source_epochs(), before + samples(sampler)
    assert planned == {name: sum(n in SOURCES[name] for n in run) / len(SOURCES[name]) for name in planned}


def test_it_works_with_any_default_device():
    with torch.device("meta"):
        run, state = state_after(20)
    assert (run, state) == state_after(20)


def train_on_rank(rank, ranks, directory, run, weights, steps):
    """Go on from the run's checkpoint if it has one, train in step with the other ranks, and save."""
    sampler = sampler_of(weights, 203)
    dist.init_process_group("gloo", f"file://{directory}/rendezvous", rank=rank, world_size=ranks)
    if steps is None:
        dcp.load({"sampler": sampler}, storage_reader=CheckpointReader(run))
    seen = []
    for batch in itertools.islice(loader_of(sampler, 8, num_workers=1), steps):
        gathered = [torch.empty_like(batch) for _ in range(ranks)]
        dist.all_gather(gathered, batch)
        seen += torch.stack(gathered, dim=1).flatten().tolist()
    dcp.save({"sampler": sampler}, storage_writer=CheckpointWriter(run, step=sampler.state_dict()["position"]))
    torch.save(seen, directory / f"seen-{rank}")


def test_a_job_resumes_from_a_checkpoint_with_other_ranks_weights_and_sources(name, tmp_path_factory):
    run, fork = [], multiprocessing.get_context("fork")
    for ranks, weights, steps in (3, WEIGHTS, 4), (2, OTHER_WEIGHTS, None):
        directory = tmp_path_factory.mktemp("ranks")
        job = ranks, directory, name, weights, steps
        processes = [fork.Process(target=train_on_rank, args=(rank, *job)) for rank in range(ranks)]
        for process in processes:
            process.start()
        for process in processes:
            process.join()
        assert [process.exitcode for process in processes] == [0] * ranks
        run += torch.load(directory / "seen-0")
    assert run[:96] == samples(sampler_of(), 96) and len(run) == 204
    state = strake.torch.load_checkpoint(name)["sampler"]
    assert_sources_go_on(run + samples(sampler_of(num_samples=300, state=state)))


@pytest.fixture(scope="module")
def corpus(cell):
    """Two versions, whose files have the same number of lines."""
    def lines(name, version):
        return b"".join(b"%s %d %d\n" % (name.encode(), version, n) for n in range(40))

    return [
        import_files(f"mixed@v{v}", {f"{name}.txt": lines(name, v) for name in SOURCES}, flags=["--index"])
        for v in (1, 2)
    ]


def test_a_batch_takes_one_read_for_each_of_strakes_sources(corpus, data_requests):
    mix = Mixture({
        "other": [b"other"], "web": Samples(f"{corpus[0]}/web.txt"), "code": strake.Samples(f"{corpus[0]}/code.txt"),
        "books": Subset(Samples(f"{corpus[1]}/books.txt"), range(20)),
    })
    sampler = MixtureSampler(mix, dict.fromkeys(mix.sources, 1), 64)
    batches = list(loader_of(sampler, 32))
    assert len(data_requests) == 2 * 3 and mix._strake_cell is not None
    assert sum(batches, []) == samples(sampler)
    assert collections.Counter(line.split()[0].decode() for line in batches[0]) == dict.fromkeys(mix.sources, 8)


@any_transfer
def test_a_changed_source_is_refused_by_name_unless_it_is_restarted(cell, name, corpus, tmp_path, transfer):
    def sampler_with(code, code_name="code", **options):
        mix = Mixture({"web": Samples(f"{corpus[0]}/web.txt"), code_name: code})
        return MixtureSampler(mix, dict.fromkeys(mix.sources, 1), 60, **options)

    cell.clone_volume(corpus[0], name)
    cell.create_tags(f"{name}@copy")
    old, new, copied = (Samples(f"{version}/code.txt") for version in (*corpus, f"{name}@copy"))
    saved, paths = sampler_with(old), (tmp_path / str(n) for n in itertools.count())
    whole, _ = samples(saved), samples(saved, 20)
    for same in sampler_with(copied), sampler_with(old, restart=["code"]):
        transfer(saved, same, next(paths))
        assert samples(same) == whole[20:]
    for changed, source, text in [
        (new, "code", "'code' is another version"), (range(40), "code", "'code' is another version"),
        (Subset(old, range(39, -1, -1)), "code", "'code' is another version"),
        (old + old, "code", "'code' had 40 samples, and now has 80"), (old, "cod", "'cod' was named 'code'"),
    ]:
        with pytest.raises(strake.InvalidArgumentError, match=f"fit the mixture: source {text}"):
            transfer(saved, sampler_with(changed, source), next(paths))
    restarted = sampler_with(new, restart=["code"])
    transfer(saved, restarted, next(paths))
    rest, fresh = samples(restarted), samples(sampler_with(new))
    assert [line for line in rest if b"web" in line] == [line for line in whole if b"web" in line][10:]
    assert [line for line in rest if b"code" in line] == [line for line in fresh if b"code" in line][:20]


def test_a_removed_source_is_checked_when_it_comes_back():
    state = sampler_of(OTHER_WEIGHTS, state=state_after(50)[1]).state_dict()
    with pytest.raises(strake.InvalidArgumentError, match="'books' had 7 samples, and now has 8"):
        MixtureSampler(Mixture({"books": range(8)}), {"books": 1}, 200).load_state_dict(state)


def test_a_state_that_does_not_fit_is_refused():
    _, state = state_after(60)
    for sampler, wrong, text in [
        (sampler_of(num_samples=50), state, "after 60 samples, and num_samples is 50"),
        (sampler_of(), DistributedSampler(range(200)).state_dict(), "not that of a MixtureSampler"),
        (sampler_of(), {**state, "sources": state_after(0)[1]["sources"]}, "different steps or ranks"),
    ]:
        with pytest.raises(strake.InvalidArgumentError, match=text):
            sampler.load_state_dict(wrong)
        assert sampler.state_dict()["position"] == 0


@pytest.mark.parametrize("sources, text", [
    ({}, "at least one source"), ([range(3)], "needs a dict"), ({1: range(3)}, "source 1 is not a string"),
    ({"a": "corpus@v1"}, "'a' is of type str"), ({"a": Pairs(None)}, "'a' is of type Pairs"),
    ({"a": iter([])}, "not a map-style dataset"),
])
def test_bad_sources_are_named(sources, text):
    with pytest.raises(strake.InvalidArgumentError, match=text):
        Mixture(sources)


@pytest.mark.parametrize("arguments, text", [
    *(({"weights": {"a": bad, "none": 0}}, "weight of source 'a'") for bad in (-1, math.nan, math.inf, "1", None)),
    ({"weights": {"a": 0, "none": 0}}, "all weights are 0"), ({"weights": {"a": 1}}, "'none' has no weight"),
    ({"weights": {"a": 1, "nome": 0}}, "'nome' in weights is not a source"), ({"weights": [1, 0]}, "not a dict"),
    ({"weights": {"a": 1, "none": 1}}, "'none' has no samples"), ({"restart": "ab"}, "'ab' in restart"),
    *(({"num_samples": bad}, "not an integer from 1 to") for bad in (0, -1, 2.5, 2**48 + 1)),
    ({"dataset": range(3)}, "not a Mixture"), ({"num_replicas": 2, "rank": 2}, "rank 2"),
])
def test_bad_arguments_are_named(arguments, text):
    mix, weights = Mixture({"none": [], "a": range(3)}), {"a": numpy.float32(0.5), "none": torch.tensor(0)}
    good = {"dataset": mix, "weights": weights, "num_samples": numpy.int64(3)}
    assert sorted(MixtureSampler(**good)) == [0, 1, 2]
    with pytest.raises(strake.InvalidArgumentError, match=text):
        MixtureSampler(**{**good, **arguments})


@pytest.mark.parametrize("epoch", [-1, 2**41])
def test_an_epoch_outside_the_order_is_refused(epoch):
    with pytest.raises(strake.InvalidArgumentError, match=f"epoch {epoch} is outside"):
        sampler_of().set_epoch(epoch)


def test_num_samples_may_be_written_with_an_exponent():
    assert len(MixtureSampler(Mixture({"a": range(10)}), {"a": 1}, num_samples=1e3)) == 1000
