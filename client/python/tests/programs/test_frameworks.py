"""Epochs under DDP, Accelerate and Trainer. One pair of ranks runs all jobs, because their imports are slow."""

import io
import multiprocessing
import tarfile

import pytest

import loading
from conftest import import_files
from loading import BATCH, RANKS, SAMPLES
from local_cell import command

ALL = list(range(SAMPLES))
SHARDS = ALL[:19], ALL[19:22], ALL[22:37], ALL[37:]
MODES = [{"dispatch_batches": on, "split_batches": split} for on in (False, True) for split in (False, True)]
DIVIDED = [
    "sampled samples", "sampled files", "sampled records", "shards", "wrapped shards", "sized shards",
    "sized shards with ranks",
]
UNDIVIDED = ["samples", "files", "records", "sampled for one rank", "sized shards for one rank"]
SAME_ORDER = "set_epoch does not reach it"
EPOCH_3 = {"size": SAMPLES, "seed": 0, "epoch": 3, "position": 0}

every_mode = pytest.mark.parametrize("mode", MODES, ids=["pick", "pick-split", "dispatch", "dispatch-split"])


def shard(numbers):
    with tarfile.open(fileobj=(file := io.BytesIO()), mode="w") as archive:
        for number in numbers:
            member = tarfile.TarInfo(f"{number}.txt")
            member.size = 2
            archive.addfile(member, io.BytesIO(b"%02d" % number))
    return file.getvalue()


class Ranks:
    def __init__(self, directories):
        self.directories, self.processes, self.pipes = directories, [], []

    def start(self):
        context, directory = multiprocessing.get_context("spawn"), self.directories.mktemp("ranks")
        for rank in range(RANKS):
            ours, theirs = context.Pipe()
            process = context.Process(target=loading.serve, args=(rank, directory, theirs))
            process.start()
            theirs.close()
            self.processes.append(process)
            self.pipes.append(ours)

    def stop(self):
        for process in self.processes:
            process.kill()
            process.join()
        self.processes, self.pipes = [], []

    def run(self, job, *arguments, warns=None, **options):
        """Return each rank's result. The user must see the warning that is named, and no other."""
        if not self.processes:
            self.start()
        for pipe in self.pipes:
            pipe.send((job, arguments, options))
        results, logs = zip(*(pipe.recv() for pipe in self.pipes))
        log = "".join(logs)
        if None in results:
            self.stop()
            pytest.fail(log)
        said = [line for line in log.splitlines() if "UserWarning" in line]
        assert bool(said) == bool(warns) and all(warns in line for line in said), log
        return results


@pytest.fixture(scope="module")
def run(cell, tmp_path_factory):
    import_files(loading.NAME, {
        "records": b"".join(b"%02d" % number for number in ALL),
        **{f"files/{number:02}": b"%d" % number for number in ALL},
        **{f"shards/{n}.tar": shard(numbers) for n, numbers in enumerate(SHARDS)},
    })
    command("dataset", "import", loading.INDEXED, "--base", loading.NAME, "--index")
    ranks = Ranks(tmp_path_factory)
    yield ranks.run
    ranks.stop()


def together(lists):
    return sorted(sum(lists, []))


@pytest.mark.parametrize("workers", [0, 3])
@pytest.mark.parametrize("source", DIVIDED)
def test_ddp_trains_on_each_sample_once(run, source, workers):
    assert together(run(loading.ddp, source, num_workers=workers)) == ALL


def test_a_workers_warning_of_repeats_reaches_the_user(run):
    first, second = run(loading.ddp_on_a_large_dataset, warns="rank 1 of 2 has 14 samples in this epoch and repeats 10")
    assert (len(first), len(set(first)), len(second), len(set(second))) == (24, 24, 24, 14)


@every_mode
@pytest.mark.parametrize("source", DIVIDED + UNDIVIDED)
def test_accelerate_delivers_each_sample_once(run, source, mode):
    warns = SAME_ORDER if source == "wrapped shards" else None
    first, second = zip(*run(loading.accelerate, source, mode, warns=warns))
    assert together(first) == together(second) == ALL
    assert (first == second) == (source in ("samples", "files", "records", "wrapped shards"))  # which have no set_epoch


@every_mode
@pytest.mark.parametrize("source, workers", [("shards", 3), ("sized shards", 5), ("sampled files", 2)])
def test_accelerate_neither_drops_nor_pads_where_a_worker_ends(run, source, workers, mode):
    first, second = zip(*run(loading.accelerate, source, mode, num_workers=workers, persistent_workers=True))
    assert together(first) == together(second) == ALL and first != second


@every_mode
@pytest.mark.parametrize("source", ["files", "sampled files", "shards"])
def test_a_loader_may_begin_a_pass_while_accelerate_constructs_it(run, source, mode):
    assert together(run(loading.one_pass_after_an_early_one, source, mode)) == ALL


def test_a_late_worker_of_a_rank_that_only_receives_batches_does_not_warn(run):
    options = {"num_workers": 1, "persistent_workers": True, "worker_init_fn": loading.start_late_on_rank_1}
    first, second = zip(*run(loading.accelerate, "sized shards", {"dispatch_batches": True}, **options))
    assert together(first) == together(second) == ALL and first != second


def test_a_spawned_worker_knows_of_accelerate(run):
    options = {"num_workers": 1, "persistent_workers": True, "multiprocessing_context": "spawn"}
    first, second = zip(*run(loading.accelerate, "sized shards", {}, **options))
    assert together(first) == together(second) == ALL and first != second


@pytest.mark.parametrize("source", ["shards", "sampled files"])
def test_preparing_a_loader_leaves_the_original_as_it_was(run, source):
    assert together(run(loading.prepared_and_then_plain, source)) == ALL


@pytest.mark.parametrize("source", ["files", "records", *DIVIDED])
def test_preparing_report_stalls_gives_the_right_samples_and_names_the_right_order(run, source):
    assert together(run(loading.prepare_the_wrapper, source, warns="report_stalls(accelerator.prepare(loader))")) == ALL


@pytest.mark.parametrize("source", ["shards for three ranks", "sampled for three ranks"])
def test_a_division_for_other_ranks_is_kept_with_a_warning(run, source):
    first, _ = zip(*run(loading.accelerate, source, {}, warns="leave out num_replicas and rank"))
    assert set(together(first)) < set(ALL)


@pytest.mark.parametrize("source", ["files", "sampled files", "shards", "sized shards"])
def test_metrics_have_each_sample_once_if_the_last_batch_is_partial(run, source):
    for gathered in run(loading.evaluate, source, batch_size=7, num_workers=2):
        assert sorted(gathered) == ALL


@every_mode
@pytest.mark.parametrize("source", ["shards", "sized shards", "sampled files"])
def test_accelerate_counts_on_from_a_chosen_epoch_and_skips_within_it(run, source, mode):
    third = run(loading.from_epoch, source, mode, first=0, passes=3)
    assert run(loading.from_epoch, source, mode, first=1, passes=2) == third
    skipped = 2 * BATCH // (RANKS if mode["split_batches"] else 1)
    warns = None
    if source == "sampled files" and mode == MODES[2]:
        skipped //= RANKS  # Here Accelerate skips batches of the sampler instead of steps, with any sampler.
        warns = "skips 2 batches in all"
    rest = run(loading.from_epoch, source, mode, first=2, passes=1, skip=2, warns=warns)
    assert rest == tuple(got[skipped:] for got in third)


@pytest.mark.parametrize("first, skip", [(0, 2), (2, 0), (2, 2), (2, SAMPLES // RANKS // BATCH)])
@pytest.mark.parametrize("source, mode", [("sized shards", {}), ("shards", MODES[0]), ("sampled files", {})])
def test_the_next_epoch_follows_a_pass_that_skipped_batches(run, source, mode, first, skip):
    want = run(loading.from_epoch, source, mode, first + 1, passes=1)
    assert run(loading.after_skipping, source, mode, first, skip) == want


@pytest.mark.parametrize("mode, left, options", [
    ({}, 0, {}), ({}, 0, {"num_workers": 2}), ({}, BATCH, {"drop_last": True}), ({"even_batches": False}, BATCH, {}),
])
def test_the_next_epoch_follows_a_resumed_pass_that_is_empty_on_some_rank(run, mode, left, options):
    got = run(loading.after_loading, mode, {**EPOCH_3, "position": SAMPLES - left}, **options)
    assert together(got) == ALL
    assert got == run(loading.from_epoch, "sampled files", mode, first=4, passes=1)


def test_a_sampler_that_set_epoch_does_not_reach_warns(run):
    first, second = zip(*run(loading.batches_as_indices, warns=SAME_ORDER))
    assert together(first) == ALL and first == second


@pytest.mark.parametrize("persistent", [False, True])
def test_workers_that_set_epoch_does_not_reach_warn(run, persistent):
    options = {"num_workers": 1, "persistent_workers": persistent}
    first, second = zip(*run(loading.accelerate, "wrapped shards", {}, warns=SAME_ORDER, **options))
    assert together(first) == ALL and first == second


@pytest.mark.parametrize("options", [{}, {"num_workers": 1, "persistent_workers": True}])
def test_a_wrapped_dataset_keeps_the_epochs_that_the_program_sets(run, options):
    first, second, third = zip(*run(loading.wrapped_in_epochs, [0, 5, 0], **options))
    assert first == third != second


@pytest.mark.parametrize("source", ["sized shards", "sampled files"])
def test_each_new_loader_for_an_evaluation_has_the_same_epoch(run, source):
    first, second = zip(*run(loading.prepared_for_each_pass, source))
    assert first == second


@pytest.mark.parametrize("mode, workers", [(MODES[0], 0), (MODES[2], 1)])
@pytest.mark.parametrize("source, warns", [
    ("sampled by torch", "use strake.torch.DistributedSampler"),
    ("sampled by torch, wrapped", "use strake.torch.DistributedSampler"),
    ("sampled by torch for one rank", None),
    ("threaded shards", "pass num_replicas=1, rank=0"),
    ("threaded shards for one rank", None),
])
def test_samples_that_are_divided_twice_get_a_warning(run, source, warns, mode, workers):
    got = run(loading.one_pass, source, mode, num_workers=workers, warns=warns)
    assert (together(got) == ALL) == (warns is None)


@every_mode
@pytest.mark.parametrize("source, workers, batch", [("sampled files", 2, 4), ("sampled for one rank", 0, 10)])
def test_the_sampler_resumes_after_any_step_of_accelerate(run, source, workers, batch, mode):
    options = {"batch_size": batch, "warns": "save the state of rank 0" if mode["dispatch_batches"] else None}
    whole = run(loading.with_states, source, mode, EPOCH_3, num_workers=workers, **options)
    states = [state for _, state in whole[0]]
    assert states[-1] == {**EPOCH_3, "position": SAMPLES}
    assert mode["dispatch_batches"] or states == [state for _, state in whole[1]]
    for done, state in enumerate(states[:-1], 1):
        rest = run(loading.with_states, source, mode, state, **options)
        before = [got for steps in whole for got, _ in steps[:done]]
        after = {number for steps in rest for got, _ in steps for number in got}  # without Accelerate's padding
        assert together([*before, list(after)]) == ALL
        assert [state for _, state in rest[0]] == states[done:]


@pytest.mark.parametrize("mode", MODES[:2])
def test_a_resume_that_both_loads_the_state_and_skips_batches_skips_once(run, mode):
    whole = run(loading.with_states, "sampled files", mode, EPOCH_3)
    _, state = whole[0][1]
    assert run(loading.with_states, "sampled files", mode, state, skip=2) == tuple(steps[2:] for steps in whole)
    run(loading.with_states, "sampled files", mode, state, skip=1, warns="skips 1 more batches")


@pytest.mark.parametrize("dimension", ["tp", "cp"])
@pytest.mark.parametrize("source, samples", [("sampled files", 48), ("shards", 48), ("sized shards", 24)])
def test_the_ranks_of_one_replica_get_the_same_batches(run, source, samples, dimension):
    (first, length), (second, _) = run(loading.on_mesh, source, dimension)
    assert first == second and len(first) == len(set(first)) == samples and length in (None, samples // BATCH)
    run(loading.on_mesh, source, dimension, dispatch=True, warns="set dispatch_batches=False")


def test_a_doubtful_division_on_a_mesh_gets_a_warning(run):
    assert together(got for got, _ in run(loading.on_mesh, "sampled files", "dp_shard")) == ALL
    run(loading.on_mesh, "sampled records", "tp", warns="leave out num_replicas and rank")
    run(loading.on_mesh, "sampled files", "tp", announced=False, warns="all ranks get the same samples")


@pytest.mark.parametrize("source, mode, workers, stops, warns", [
    ("sampled files", {}, 0, [2, 1], None), ("sampled files", {}, 2, [2, 1], None),
    ("sampled files", MODES[2], 0, [2, 1], "save the state of rank 0"),
    ("shards", {}, 0, [2, 1], None), ("shards", MODES[3], 2, [2, 1], None), ("sized shards", {}, 2, [], None),
    ("shards", MODES[0], 0, [2], None),
])
def test_a_stateful_loader_resumes_under_accelerate(run, source, mode, workers, stops, warns):
    pytest.importorskip("torchdata")
    got = run(loading.restarted_statefully, source, mode, stops, num_workers=workers, warns=warns)
    assert together(got) == ALL
    assert got == run(loading.from_epoch, source, mode, first=3, passes=1, num_workers=workers)


def test_a_stateful_resume_that_the_dispatcher_misplaces_gets_a_warning(run):
    pytest.importorskip("torchdata")
    got = run(loading.restarted_statefully, "shards", {}, [2], num_workers=2, warns="leaves out a batch")
    assert len(together(got)) == SAMPLES - BATCH


def test_the_samplers_state_includes_skipped_batches(run):
    whole = run(loading.with_states, "sampled files", {}, EPOCH_3)
    assert run(loading.with_states, "sampled files", {}, EPOCH_3, skip=2) == tuple(steps[2:] for steps in whole)


@pytest.mark.parametrize("source, mode, workers", [
    ("files", {}, 0), ("records", {}, 1), ("sampled files", {}, 0), ("shards", {}, 2), ("shards", MODES[0], 0),
    ("sized shards", {}, 0), ("sized shards", {}, 5), ("sized shards", MODES[0], 2),
    ("sized shards for one rank", {}, 0), ("samples", {}, 2),
])
def test_trainer_trains_evaluates_and_resumes(run, tmp_path, source, mode, workers):
    job = loading.train, source, mode, workers, str(tmp_path)
    trained, evaluated = zip(*run(*job))
    first, second = zip(*((got[:SAMPLES // RANKS], got[SAMPLES // RANKS:]) for got in trained))
    assert together(first) == together(second) == sorted(evaluated[0]) == ALL and first != second
    for step in 4, 8:
        if source == "shards" and step == 8:
            run(*job, resume=step, warns="give the ShardDataset samples_per_rank")
        else:
            assert [got for got, _ in run(*job, resume=step)] == [got[step * BATCH:] for got in trained], step
