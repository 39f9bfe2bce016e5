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
    "sampled samples", "sampled files", "sampled records", "shards with ranks", "wrapped shards with ranks",
    "sized shards", "sized shards with ranks",
]
UNDIVIDED = ["samples", "files", "records", "sampled for one rank", "sized shards for one rank"]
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

    def run(self, job, *arguments, warns=None, first_only=False, **options):
        """Return each rank's result. The user must see the warning that is named, and no other.

        With first_only, the other rank is left waiting for rank 0, and is stopped.
        """
        if not self.processes:
            self.start()
        for pipe in self.pipes:
            pipe.send((job, arguments, options))
        results, logs = zip(*(pipe.recv() for pipe in self.pipes[:1 if first_only else RANKS]))
        log = "".join(logs)
        if None in results:
            self.stop()
            pytest.fail(log)
        if first_only:
            self.stop()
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


def refused(run, message, *job, **options):
    """Check that the ranks raise an error."""
    for said in run(loading.refusal, *job, **options):
        assert message in said


def together(lists):
    return sorted(sum(lists, []))


@pytest.mark.parametrize("workers", [0, 3])
@pytest.mark.parametrize("source", DIVIDED)
def test_ddp_trains_on_each_sample_once(run, source, workers):
    assert together(run(loading.ddp, source, num_workers=workers)) == ALL


def test_ddp_on_shards_must_say_how_the_ranks_read(run):
    refused(run, "pass samples_per_rank", loading.ddp, "shards")


def test_a_workers_warning_of_repeats_reaches_the_user(run):
    first, second = run(loading.ddp_on_a_large_dataset, warns="rank 1 of 2 has 14 samples in this epoch and repeats 10")
    assert (len(first), len(set(first)), len(second), len(set(second))) == (24, 24, 24, 14)


@every_mode
@pytest.mark.parametrize("source", [*DIVIDED, *UNDIVIDED, "shards", "wrapped shards"])
def test_accelerate_delivers_each_sample_once(run, source, mode):
    first, second = zip(*run(loading.accelerate, source, mode))
    assert together(first) == together(second) == ALL
    assert (first == second) == (source in ("samples", "files", "records"))  # which are not shuffled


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


@pytest.mark.parametrize("source", ["shards with ranks", "sampled files"])
def test_preparing_a_loader_leaves_the_original_as_it_was(run, source):
    assert together(run(loading.prepared_and_then_plain, source)) == ALL


@pytest.mark.parametrize("source", ["files", "records", *DIVIDED])
def test_preparing_report_stalls_gives_the_right_samples_and_names_the_right_order(run, source):
    assert together(run(loading.prepare_the_wrapper, source, warns="report_stalls(accelerator.prepare(loader))")) == ALL


@pytest.mark.parametrize("source", ["shards for three ranks", "sampled for three ranks"])
def test_a_division_for_other_ranks_is_refused(run, source):
    refused(run, "leave out num_replicas and rank", loading.accelerate, source, {})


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
    if source == "sampled files" and mode == MODES[2]:  # Here Accelerate skips batches of any sampler instead of steps.
        refused(run, "skips 2 batches in all", loading.from_epoch, source, mode, 2, passes=1, skip=2, num_workers=1)
        return
    rest = run(loading.from_epoch, source, mode, first=2, passes=1, skip=2)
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


def test_a_sampler_that_set_epoch_does_not_reach_is_refused(run):
    refused(run, "set_epoch does not reach it", loading.batches_as_indices)


@pytest.mark.parametrize("persistent", [False, True])
def test_workers_that_set_epoch_does_not_reach_advance_the_epoch(run, persistent):
    options = {"num_workers": 1, "persistent_workers": persistent}
    first, second = zip(*run(loading.accelerate, "wrapped shards", {}, **options))
    assert together(first) == together(second) == ALL and first != second


@pytest.mark.parametrize("options", [{}, {"num_workers": 1, "persistent_workers": True}])
def test_a_wrapped_dataset_keeps_the_epochs_that_the_program_sets(run, options):
    first, second, third = zip(*run(loading.wrapped_in_epochs, [0, 5, 0], **options))
    assert first == third != second


@pytest.mark.parametrize("source", ["sized shards", "sampled files"])
def test_each_new_loader_for_an_evaluation_has_the_same_epoch(run, source):
    first, second = zip(*run(loading.prepared_for_each_pass, source))
    assert first == second


@pytest.mark.parametrize("mode, workers", [(MODES[0], 0), (MODES[2], 1)])
@pytest.mark.parametrize("source", ["sampled by torch", "sampled by torch, wrapped"])
def test_a_sampler_that_would_divide_the_samples_twice_is_refused(run, source, mode, workers):
    refused(run, "use strake.torch.DistributedSampler", loading.one_pass, source, mode, num_workers=workers)
    assert together(run(loading.one_pass, "sampled by torch for one rank", mode, num_workers=workers)) == ALL


@pytest.mark.parametrize("workers", [0, 1])
def test_shards_that_a_thread_would_divide_twice_are_refused(run, workers):
    refused(run, "Accelerate divides again", loading.one_pass, "threaded shards", MODES[0], num_workers=workers)
    assert together(run(loading.one_pass, "threaded shards for one rank", MODES[0], num_workers=workers)) == ALL


@every_mode
@pytest.mark.parametrize("source, workers, batch", [("sampled files", 2, 4), ("sampled for one rank", 0, 10)])
def test_the_sampler_resumes_after_any_step_of_accelerate(run, source, workers, batch, mode):
    options = {"batch_size": batch}
    whole = run(loading.with_states, source, mode, EPOCH_3, num_workers=workers, **options)
    states = [state for _, state in whole[0]]
    assert states[-1] == whole[1][-1][1] == {**EPOCH_3, "position": SAMPLES}
    assert mode["dispatch_batches"] or states == [state for _, state in whole[1]]
    for done, state in enumerate(states[:-1], 1):
        rest = run(loading.with_states, source, mode, state, **options)
        before = [got for steps in whole for got, _ in steps[:done]]
        after = {number for steps in rest for got, _ in steps for number in got}  # without Accelerate's padding
        assert together([*before, list(after)]) == ALL
        assert [state for _, state in rest[0]] == states[done:]


def test_the_state_of_a_rank_that_only_receives_batches_is_refused_by_a_rank_that_reads(run):
    _, state = run(loading.with_states, "sampled files", MODES[2], EPOCH_3)[1][1]
    refused(run, "save the state of rank 0", loading.with_states, "sampled files", MODES[0], state)


@pytest.mark.parametrize("mode", MODES[:2])
def test_a_resume_that_both_loads_the_state_and_skips_batches_skips_once(run, mode):
    whole = run(loading.with_states, "sampled files", mode, EPOCH_3)
    _, state = whole[0][1]
    assert run(loading.with_states, "sampled files", mode, state, skip=2) == tuple(steps[2:] for steps in whole)
    refused(run, "skip 1 more batches", loading.with_states, "sampled files", mode, state, skip=1)


@pytest.mark.parametrize("dimension", ["tp", "cp"])
@pytest.mark.parametrize("source, samples", [("sampled files", 48), ("shards", 48), ("sized shards", 24)])
def test_the_ranks_of_one_replica_get_the_same_batches(run, source, samples, dimension):
    (first, length), (second, _) = run(loading.on_mesh, source, dimension)
    assert first == second and len(first) == len(set(first)) == samples and length in (None, samples // BATCH)
    refused(run, "set dispatch_batches=False", loading.on_mesh, source, dimension, dispatch=True)


def test_a_doubtful_division_on_a_mesh_is_refused(run):
    assert together(got for got, _ in run(loading.on_mesh, "sampled files", "dp_shard")) == ALL
    refused(run, "leave out num_replicas and rank", loading.on_mesh, "sampled records", "tp")
    refused(run, "all ranks need the same samples", loading.on_mesh, "sampled files", "tp", announced=False)


@pytest.mark.parametrize("source, mode, workers, stops", [
    ("sampled files", {}, 0, [2, 1]), ("sampled files", {}, 2, [2, 1]), ("sampled files", MODES[2], 0, [2, 1]),
    ("shards", {}, 0, [2, 1]), ("shards", MODES[3], 2, [2, 1]), ("sized shards", {}, 2, []),
    ("shards", MODES[0], 0, [2]),
])
def test_a_stateful_loader_resumes_under_accelerate(run, source, mode, workers, stops):
    pytest.importorskip("torchdata")
    got = run(loading.restarted_statefully, source, mode, stops, num_workers=workers)
    assert together(got) == ALL
    assert got == run(loading.from_epoch, source, mode, first=3, passes=1, num_workers=workers)


def test_a_stateful_resume_that_the_dispatcher_misplaces_is_refused(run):
    pytest.importorskip("torchdata")
    refused(run, "leave out a batch", loading.restarted_statefully, "shards", {}, [2], num_workers=2, first_only=True)


def test_the_samplers_state_includes_skipped_batches(run):
    whole = run(loading.with_states, "sampled files", {}, EPOCH_3)
    assert run(loading.with_states, "sampled files", {}, EPOCH_3, skip=2) == tuple(steps[2:] for steps in whole)


WEIGHTS, NEW_WEIGHTS = {"0": 2, "1": 1}, {"1": 1, "2": 3}


def mixed_order(weights, num_samples, state=None):
    mix, sampler = loading.mixed(weights, num_samples, state)
    return [mix[index]["labels"] for index in sampler]


def global_order(ranks):
    """Return the samples of all steps. In each step, Accelerate gives the ranks consecutive parts of the order."""
    return [number for step in zip(*ranks, strict=True) for got, _ in step for number in got]


@every_mode
@pytest.mark.parametrize("workers", [0, 2])
def test_a_mixture_is_divided_once_and_resumes_with_other_weights(run, mode, workers):
    whole = run(loading.mixed_with_states, mode, WEIGHTS, SAMPLES, passes=2, num_workers=workers)
    order = global_order(whole)
    assert order == mixed_order(WEIGHTS, 2 * SAMPLES)
    assert mode["dispatch_batches"] or [state for _, state in whole[0]] == [state for _, state in whole[1]]
    for done, (_, state) in enumerate(whole[0], 1):
        end = (state["epoch"] + 1) * SAMPLES
        assert mixed_order(WEIGHTS, SAMPLES, state) == order[done * len(order) // len(whole[0]):end]
    _, state = whole[0][1]
    resumed = run(loading.mixed_with_states, mode, NEW_WEIGHTS, SAMPLES, state, passes=2, num_workers=workers)
    assert global_order(resumed) == mixed_order(NEW_WEIGHTS, 2 * SAMPLES, state)
    assert mode["dispatch_batches"] or resumed[0][-1][1] == resumed[1][-1][1]


@every_mode
def test_a_longer_run_of_a_mixture_has_the_samples_that_drop_last_left_out(run, mode):
    whole = run(loading.mixed_with_states, mode, WEIGHTS, SAMPLES + 7, drop_last=True)
    (_, state), (_, of_rank_1) = (steps[-1] for steps in whole)
    assert state == of_rank_1
    assert global_order(whole) + mixed_order(WEIGHTS, 100, state) == mixed_order(WEIGHTS, 100)


def test_a_mixture_skips_once_if_its_state_is_loaded_and_its_batches_are_skipped(run):
    _, state = run(loading.mixed_with_states, {}, WEIGHTS, SAMPLES)[0][1]
    job = loading.mixed_with_states, {}, NEW_WEIGHTS, SAMPLES, state
    assert run(*job, passes=2, skip=2) == run(*job, passes=2)


def test_a_mixture_refuses_the_state_of_a_rank_that_only_receives_batches(run):
    _, state = run(loading.mixed_with_states, MODES[2], WEIGHTS, SAMPLES)[1][1]
    refused(run, "save the state of rank 0", loading.mixed_with_states, {}, WEIGHTS, SAMPLES, state)


def test_trainer_trains_on_a_mixture_and_resumes(run, tmp_path):
    job = loading.train, "mixture", {}, 0, str(tmp_path)
    trained = [got for got, _ in run(*job)]
    assert together(trained) == sorted(mixed_order(WEIGHTS, 2 * SAMPLES))
    for step in 4, 8:
        assert [got for got, _ in run(*job, resume=step)] == [got[step * BATCH:] for got in trained], step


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
        if source == "shards" and step == 8 and not workers:  # with workers, rank 0 reads and fails alone
            refused(run, "give the ShardDataset samples_per_rank", *job, resume=step)
        elif source != "shards" or step == 4:
            assert [got for got, _ in run(*job, resume=step)] == [got[step * BATCH:] for got in trained], step
