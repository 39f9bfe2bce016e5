"""Resumes under torchdata and Lightning. Debian has neither, so these tests run only where they are installed."""

import itertools

import pytest
import torch
from torch.utils.data import BatchSampler, DataLoader

import strake
from conftest import import_files
from strake.torch import DistributedSampler, Samples, ShardDataset
from test_shards import shard

SAMPLES = 40
BATCH = 4
STEPS = SAMPLES // BATCH

any_workers = pytest.mark.parametrize("options", [
    {}, {"num_workers": 2, "multiprocessing_context": "fork"},
    {"num_workers": 3, "multiprocessing_context": "fork", "persistent_workers": True},
], ids=["alone", "workers", "persistent"])


@pytest.fixture(scope="module")
def build(cell):
    """Returns a function that makes a loader, and what has its set_epoch."""
    name = import_files("resumed@v1", {f"{n}.tar": shard(range(n, SAMPLES, 3)) for n in range(3)}, flags=["--index"])

    def build(source, stateful=True, **options):
        cls = pytest.importorskip("torchdata.stateful_dataloader").StatefulDataLoader if stateful else DataLoader
        if source == "shards":
            shards = ShardDataset(name, lambda sample: int(sample["__key__"]), shuffle=5, samples_per_rank=SAMPLES)
            return cls(shards, BATCH, **options), shards
        if source == "samples":
            samples = Samples(name, lambda sample: int(sample["__key__"]))
            sampler = DistributedSampler(samples, order="computed")
            return cls(samples, BATCH, sampler=sampler, **options), sampler
        sampler = DistributedSampler(range(SAMPLES))
        if source == "batch sampler":
            return cls(range(SAMPLES), batch_sampler=BatchSampler(sampler, BATCH, False), **options), sampler
        return cls(range(SAMPLES), BATCH, sampler=sampler, **options), sampler

    return build


def numbers(loader, steps=None):
    return [int(n) for batch in itertools.islice(loader, steps) for n in batch]


def uninterrupted(loader, ordered, epochs):
    got = []
    for epoch in range(epochs):
        ordered.set_epoch(epoch)
        got += numbers(loader)
    return got


@any_workers
@pytest.mark.parametrize("source", ["shards", "samples", "sampler", "batch sampler"])
def test_a_stateful_loader_resumes_within_and_between_epochs(build, source, options):
    got, state = [], {}
    for epoch, steps in (0, 3), (0, 2), (0, None), (1, STEPS), (1, None), (2, 1), (2, None):
        loader, ordered = build(source, **options)
        loader.load_state_dict(state)
        ordered.set_epoch(epoch)
        got += numbers(loader, steps)
        state = loader.state_dict()
    assert got == uninterrupted(*build(source, stateful=False, **options), 3)
    assert len(loader) == STEPS


@any_workers
@pytest.mark.parametrize("source", ["sampler", "batch sampler"])
def test_the_samplers_own_state_is_exact_in_a_stateful_loader(build, source, options):
    got, states = [], []
    for steps in 3, 2, None:
        loader, sampler = both = build(source, **options)
        for each, state in zip(both, states):
            each.load_state_dict(state)
        got += numbers(loader, steps)
        states = [each.state_dict() for each in both]
        assert sampler.state_dict()["position"] == len(got)
    assert sorted(got) == list(range(SAMPLES))


@pytest.mark.parametrize("options", [{}, {"num_workers": 2, "multiprocessing_context": "fork"}])
def test_a_stateful_loader_resumes_shards_that_an_earlier_release_saved_without_a_state(build, monkeypatch, options):
    with monkeypatch.context() as patch:
        original = ShardDataset.__iter__
        patch.setattr(ShardDataset, "__iter__", lambda self: (sample for sample in original(self)))
        loader, _ = build("shards", **options)
        got, state = numbers(loader, 3), loader.state_dict()
    loader, _ = build("shards", **options)
    loader.load_state_dict(state)
    assert sorted(got + numbers(loader)) == list(range(SAMPLES))


def fit(loader, ordered, directory, *, resume=None, every=None, forgetful=False):
    """Train for three epochs under Lightning, with a checkpoint after each or every few steps. Return the samples."""
    lightning, got = pytest.importorskip("lightning.pytorch"), []

    class Module(lightning.LightningModule):
        def __init__(self):
            super().__init__()
            self.weight = torch.nn.Parameter(torch.zeros(()))

        def configure_optimizers(self):
            return torch.optim.SGD(self.parameters())

        def train_dataloader(self):
            self.on_train_epoch_start()
            return loader

        def on_train_epoch_start(self):
            if isinstance(ordered, ShardDataset) and not forgetful:
                ordered.set_epoch(self.trainer.fit_loop.epoch_progress.current.processed)

        def training_step(self, batch):
            got.extend(batch.tolist())
            return self.weight * 2

        def on_save_checkpoint(self, checkpoint):
            if isinstance(ordered, DistributedSampler) and not forgetful:
                checkpoint["sampler"] = ordered.state_dict()

        def on_load_checkpoint(self, checkpoint):
            if "sampler" in checkpoint:
                ordered.load_state_dict(checkpoint["sampler"])

    saver = lightning.callbacks.ModelCheckpoint(directory, "{step}", save_top_k=-1, every_n_train_steps=every)
    trainer = lightning.Trainer(
        max_epochs=3, callbacks=[saver], logger=False, enable_progress_bar=False, enable_model_summary=False)
    trainer.fit(Module(), ckpt_path=resume and directory / f"step={resume}.ckpt")
    return got


@any_workers
@pytest.mark.parametrize("source, stateful, every", [
    ("sampler", False, None), ("sampler", False, 13), ("sampler", True, None), ("sampler", True, 13),
    ("sampler", True, STEPS), ("shards", False, None), ("shards", True, None), ("shards", True, 13),
    ("samples", False, 13), ("samples", True, 13),
])
def test_lightning_trains_and_resumes(build, tmp_path, source, stateful, every, options):
    want, step = uninterrupted(*build(source, False, **options), 3), every or STEPS
    assert fit(*build(source, stateful, **options), tmp_path, every=every) == want
    assert fit(*build(source, stateful, **options), tmp_path, every=every, resume=step) == want[step * BATCH:]


@any_workers
def test_lightning_advances_the_epoch_of_shards_that_nothing_sets(build, tmp_path, options):
    want = uninterrupted(*build("shards", False, **options), 3)
    assert fit(*build("shards", False, **options), tmp_path, forgetful=True) == want


def test_lightning_is_refused_if_it_resumes_a_sampler_with_the_first_epochs_order(build, tmp_path):
    fit(*build("sampler"), tmp_path, forgetful=True)
    with pytest.raises(strake.InvalidArgumentError, match="the order of epoch 0"):
        fit(*build("sampler", num_workers=1), tmp_path, forgetful=True, resume=STEPS)
