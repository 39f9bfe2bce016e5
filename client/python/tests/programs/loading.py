"""What one of two ranks does in the tests of epochs. A sample is its own number, and a job returns its samples."""

import itertools
import os
import traceback
import warnings
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import torch
from accelerate import Accelerator, DataLoaderConfiguration
from accelerate.data_loader import prepare_data_loader
from accelerate.state import AcceleratorState
from torch.distributed.device_mesh import init_device_mesh
from torch.nn.parallel import DistributedDataParallel
from torch.utils.data import BatchSampler, ChainDataset, ConcatDataset, DataLoader, IterableDataset
from transformers import Trainer, TrainingArguments

import strake.torch
from strake.torch import DistributedSampler, Mixture, MixtureSampler, report_stalls

RANKS = 2
SAMPLES = 48
BATCH = 4
NAME = "numbers@v1"
INDEXED = "numbers@indexed"


def serve(rank, directory, pipe):
    """Run the jobs that arrive. Answer each with its result, and with what the rank and its workers wrote to stderr."""
    os.environ.update(
        RANK=str(rank), WORLD_SIZE=str(RANKS), LOCAL_RANK=str(rank), LOCAL_WORLD_SIZE=str(RANKS),
        MASTER_ADDR="127.0.0.1", ACCELERATE_TORCH_DEVICE="cpu")
    torch.multiprocessing.set_start_method("fork", force=True)
    torch.distributed.init_process_group("gloo", f"file://{directory}/rendezvous", rank=rank, world_size=RANKS)
    log = directory / f"stderr-{rank}"
    os.dup2(os.open(log, os.O_CREAT | os.O_WRONLY | os.O_APPEND), 2)
    for job, arguments, options in iter(pipe.recv, None):
        os.truncate(log, 0)
        with warnings.catch_warnings():  # forgets the warnings that were already shown
            warnings.filterwarnings("ignore", "This DataLoader will create")
            try:
                pipe.send((job(*arguments, **options), log.read_text()))
            except Exception:
                pipe.send((None, traceback.format_exc()))
                raise


def refusal(job, *arguments, **options):
    """Return the error that ends a job."""
    try:
        job(*arguments, **options)
    except strake.InvalidArgumentError as error:
        return str(error)
    return "no error"


def as_item(sample):
    return {"labels": int(sample["txt"] if isinstance(sample, dict) else sample)}


def numbers(batches):
    return [number for batch in batches for number in batch["labels"].tolist()]


def shards(**options):
    return strake.torch.ShardDataset(f"{NAME}/shards", as_item, shuffle=4, **options)


def files():
    return strake.torch.Dataset(f"{NAME}/files", as_item)


def samples():
    first, rest = (strake.torch.Samples(f"{INDEXED}/shards/{names}.tar", as_item) for names in ("0", "[!0]"))
    return first + rest


def records():
    return strake.torch.RecordDataset(f"{NAME}/records", 2, transform=as_item)


def sampled(dataset, **options):
    return dataset, DistributedSampler(dataset, **options)


def own_rank():
    return {"num_replicas": RANKS, "rank": torch.distributed.get_rank()}


def sampled_by_torch(dataset, **options):
    return dataset, torch.utils.data.DistributedSampler(dataset, **options)


class Threaded(IterableDataset):
    def __init__(self, dataset):
        self.dataset = dataset

    def __iter__(self):
        with ThreadPoolExecutor(1) as pool:
            yield from pool.submit(list, self.dataset).result()


SOURCES = {  # Each returns a dataset and its sampler.
    "files": lambda: (files(), None),
    "records": lambda: (records(), None),
    "samples": lambda: (samples(), None),
    "sampled samples": lambda: sampled(samples(), order="computed"),
    "sampled files": lambda: sampled(files()),
    "sampled records": lambda: sampled(records(), **own_rank()),
    "sampled for one rank": lambda: sampled(files(), num_replicas=1, rank=0),
    "sampled for three ranks": lambda: sampled(files(), num_replicas=3, rank=0),
    "mixture": lambda: mixed({"0": 2, "1": 1}, SAMPLES),
    "sampled by torch": lambda: sampled_by_torch(files()),
    "sampled by torch, wrapped": lambda: sampled_by_torch(ConcatDataset([records()])),
    "sampled by torch for one rank": lambda: sampled_by_torch(files(), num_replicas=1, rank=0),
    "threaded shards": lambda: (Threaded(shards()), None),
    "threaded shards for one rank": lambda: (Threaded(shards(num_replicas=1, rank=0)), None),
    "shards": lambda: (shards(), None),
    "shards with ranks": lambda: (shards(**own_rank()), None),
    "wrapped shards with ranks": lambda: (ChainDataset([shards(**own_rank())]), None),
    "wrapped shards": lambda: (ChainDataset([shards()]), None),
    "sized shards": lambda: (shards(samples_per_rank=SAMPLES // RANKS), None),
    "sized shards with ranks": lambda: (shards(samples_per_rank=SAMPLES // RANKS, **own_rank()), None),
    "sized shards for one rank": lambda: (shards(samples_per_rank=SAMPLES, num_replicas=1, rank=0), None),
    "shards for three ranks": lambda: (shards(num_replicas=3, rank=0), None),
}


def loader_of(source, batch_size=BATCH, **options):
    """Return a loader, and the sampler or dataset on which to call set_epoch."""
    dataset, sampler = SOURCES[source]()
    return DataLoader(dataset, batch_size, sampler=sampler, **options), sampler or dataset


def accelerator_with(mode):
    return Accelerator(cpu=True, dataloader_config=DataLoaderConfiguration(**mode))


class Model(torch.nn.Linear):
    def __init__(self):
        super().__init__(1, 1)
        self.trained_on = []

    def forward(self, labels):
        if self.training:
            self.trained_on += labels.tolist()
        logits = super().forward(labels.float()[:, None])
        return {"loss": logits.mean(), "logits": logits}


def ddp(source, **options):
    model = DistributedDataParallel(Model())
    with model.join():
        for batch in report_stalls(loader_of(source, **options)[0]):
            model(**batch)["loss"].backward()
    return model.module.trained_on


def ddp_on_a_large_dataset():
    dataset = strake.torch.ShardDataset(f"{NAME}/shards", as_item, samples_per_rank=SAMPLES // RANKS)
    with mock.patch("strake.torch._epoch.MAX_COUNTED_BYTES", 0):
        return numbers(DataLoader(dataset, BATCH, num_workers=2))


def accelerate(source, mode, **options):
    """Return two epochs."""
    accelerator = accelerator_with(mode)
    loader = accelerator.prepare(report_stalls(accelerator.prepare(loader_of(source, **options)[0])))
    assert type(loader) is report_stalls
    epochs = list(loader), list(loader)
    # With split_batches, Accelerate miscalculates the length of any iterable dataset that it does not dispatch.
    if source.startswith("sampled") or source.startswith("sized") and not mode.get("split_batches"):
        assert len(loader) == len(epochs[0])
    return [numbers(epoch) for epoch in epochs]


def start_late_on_rank_1(_worker):
    """Hold a worker back until its rank has begun the second epoch."""
    while os.environ["RANK"] == "1" and torch.utils.data.get_worker_info().dataset.epoch == 0:
        os.sched_yield()


def one_pass(source, mode, **options):
    return numbers(accelerator_with(mode).prepare(loader_of(source, **options)[0]))


class EarlyLoader(DataLoader):
    """Begins a pass when it is first asked for its state, as torchdata's loader does. Debian has no torchdata."""

    def state_dict(self):
        if "first_batch" not in vars(self):
            self.first_batch = next(iter(self))
        return {}


def one_pass_after_an_early_one(source, mode):
    with mock.patch("accelerate.data_loader.DataLoader", EarlyLoader):
        return one_pass(source, mode)


def on_mesh(source, dimension, dispatch=False, announced=True):
    """Prepare a loader as Accelerator does with a ParallelismConfig. Return its samples and its length."""
    device, mesh = accelerator_with({}).device, init_device_mesh("cpu", (RANKS,), mesh_dim_names=(dimension,))
    with mock.patch.object(AcceleratorState(cpu=True), "device_mesh", mesh if announced else None):
        loader = prepare_data_loader(
            loader_of(source)[0], device, put_on_device=True, torch_device_mesh=mesh, dispatch_batches=dispatch)
        return numbers(loader), None if source == "shards" else len(loader)


def restarted_statefully(source, mode, stops, **options):
    """Run epoch 3 with a stateful loader, and restart after some numbers of steps. Return all samples."""
    got, states = [], []
    for steps in *stops, None:
        loader, ordered = loader_of(source, **options)
        loader = accelerator_with({**mode, "use_stateful_dataloader": True}).prepare(loader)
        saved = [loader, ordered] if isinstance(ordered, DistributedSampler) else [loader]
        for each, state in zip(saved, states):
            each.load_state_dict(state)
        ordered.set_epoch(3)
        got += numbers(itertools.islice(loader, steps))
        states = [each.state_dict() for each in saved]
    return got


def prepare_the_wrapper(source):
    return numbers(accelerator_with({}).prepare(report_stalls(loader_of(source)[0])))


def prepared_and_then_plain(source):
    loader, _ = loader_of(source)
    list(accelerator_with({}).prepare(loader))
    return numbers(loader)


def evaluate(source, **options):
    accelerator = accelerator_with({})
    return numbers(map(accelerator.gather_for_metrics, accelerator.prepare(loader_of(source, **options)[0])))


def from_epoch(source, mode, first, passes, skip=0, **options):
    """Set an epoch once, and return the last of some passes from there."""
    accelerator, (loader, ordered) = accelerator_with(mode), loader_of(source, **options)
    loader = report_stalls(accelerator.prepare(loader))
    ordered.set_epoch(first)
    loader = accelerator.skip_first_batches(loader, skip) if skip else loader
    return [numbers(loader) for _ in range(passes)][-1]


def after_skipping(source, mode, first, skip):
    """Resume as Accelerate's examples do, and return the pass after the resumed one."""
    accelerator, (loader, ordered) = accelerator_with(mode), loader_of(source)
    loader = accelerator.prepare(loader)
    if first:
        ordered.set_epoch(first)
    list(accelerator.skip_first_batches(loader, skip))
    return numbers(loader)


def after_loading(mode, state, **options):
    """Resume from a state, and return the pass after the resumed one."""
    loader, sampler = loader_of("sampled files", **options)
    loader = accelerator_with(mode).prepare(loader)
    sampler.load_state_dict(state)
    list(loader)
    return numbers(loader)


def batches_as_indices():
    """Return two epochs of a loader whose sampler Accelerate's set_epoch does not reach."""
    dataset = torch.arange(SAMPLES)
    batches = BatchSampler(DistributedSampler(dataset), BATCH, drop_last=False)
    loader = accelerator_with({}).prepare(DataLoader(dataset, None, sampler=batches))
    return [torch.cat(list(loader)).tolist() for _ in range(2)]


def wrapped_in_epochs(epochs, **options):
    """Set the epoch of a wrapped dataset before each pass, and return the passes."""
    dataset = shards()
    loader, passes = accelerator_with({}).prepare(DataLoader(ChainDataset([dataset]), BATCH, **options)), []
    for epoch in epochs:
        dataset.set_epoch(epoch)
        passes.append(numbers(loader))
    return passes


def prepared_for_each_pass(source):
    loader, _ = loader_of(source)
    return [numbers(accelerator_with({}).prepare(loader)) for _ in range(2)]


def with_states(source, mode, state, skip=0, **options):
    """Resume from a state. Return each batch, with the state after it."""
    accelerator, (loader, sampler) = accelerator_with(mode), loader_of(source, **options)
    loader = accelerator.prepare(loader)
    sampler.load_state_dict(state)
    steps = []
    for batch in accelerator.skip_first_batches(loader, skip) if skip else loader:
        steps.append((numbers([batch]), sampler.state_dict()))
        consumed = sum(len(got) for got, _ in steps) + skip * len(steps[0][0])
        assert sampler.state_dict(consumed) == sampler.state_dict()
    return steps


def mixed(weights, num_samples, state=None):
    """Return a mixture and its sampler. The numbers of the source named n begin at 1000 * n."""
    mix = Mixture({name: [as_item(1000 * int(name) + n) for n in range(20)] for name in weights})
    sampler = MixtureSampler(mix, weights, num_samples)
    if state:
        sampler.load_state_dict(state)
    return mix, sampler


def mixed_with_states(mode, weights, num_samples, state=None, passes=1, skip=0, **options):
    """Return each batch of a mixture, with the state after it."""
    accelerator, (mix, sampler) = accelerator_with(mode), mixed(weights, num_samples, state)
    loader = accelerator.prepare(DataLoader(mix, BATCH, sampler=sampler, **options))
    loaders = [accelerator.skip_first_batches(loader, skip) if skip else loader, *[loader] * (passes - 1)]
    return [(numbers([batch]), sampler.state_dict()) for each in loaders for batch in each]


def train(source, mode, workers, output, resume=None):
    """Train for two epochs, with a checkpoint in each. Return the samples of the training and of an evaluation."""
    dataset, sampler = SOURCES[source]()

    class Reporting(Trainer):
        def _get_train_sampler(self, *arguments):
            return sampler or super()._get_train_sampler(*arguments)

        def get_train_dataloader(self):
            return report_stalls(super().get_train_dataloader())

    arguments = TrainingArguments(
        output, num_train_epochs=2, max_steps=2 * SAMPLES // RANKS // BATCH if source == "shards" else -1,
        per_device_train_batch_size=BATCH, per_device_eval_batch_size=BATCH, dataloader_num_workers=workers,
        save_steps=4, accelerator_config=dict(mode), use_cpu=True, ddp_backend="gloo", disable_tqdm=True,
        report_to="none")
    model = Model()
    trainer = (Reporting if workers or sampler else Trainer)(model, arguments, train_dataset=dataset)
    trainer.train(resume_from_checkpoint=resume and f"{output}/checkpoint-{resume}")
    return model.trained_on, trainer.predict(dataset).label_ids.tolist()
