"""An ordinary job of Hugging Face's Trainer, which can pause at some places so that a test can kill it there."""

import os
import resource
import signal
import sys

import torch
from transformers import AutoModelForCausalLM, Trainer, TrainerCallback, TrainingArguments
from transformers.trainer_utils import get_last_checkpoint

RANKS = 2
STEPS = 14
OUTPUT = "output"


def train(callback):
    os.makedirs(OUTPUT, exist_ok=True)
    model = AutoModelForCausalLM.from_pretrained("team/tiny")
    texts = torch.randint(model.config.vocab_size, (40, 16), generator=torch.Generator().manual_seed(0))
    samples = [{"input_ids": text, "labels": text} for text in texts]
    arguments = TrainingArguments(
        OUTPUT, max_steps=STEPS, per_device_train_batch_size=4, learning_rate=1e-3, logging_steps=1, save_steps=2,
        save_total_limit=2, use_cpu=True, ddp_backend="gloo", disable_tqdm=True, report_to="none")
    trainer = Trainer(model, arguments, train_dataset=samples, callbacks=[callback])
    trainer.train(resume_from_checkpoint=get_last_checkpoint(OUTPUT))
    trainer.save_model()
    trainer.save_state()


def run_rank(rank, directory, rendezvous, place, report):
    """Train in a directory, and pause at place if one is given. Send "finished", "paused" or an error to report."""
    os.chdir(directory)
    os.environ.update(RANK=str(rank), WORLD_SIZE=str(RANKS), LOCAL_RANK="0", LOCAL_WORLD_SIZE="1")
    try:
        torch.distributed.init_process_group("gloo", f"file://{directory}/{rendezvous}", rank=rank, world_size=RANKS)
        train(Pause(place, report))
        torch.distributed.barrier()
    except Exception as error:
        report.send(f"{type(error).__name__}: {error}")
        raise
    report.send("finished")


class Pause(TrainerCallback):
    def __init__(self, place, report):
        self.place, self.report = place, report
        self.removals = None  # counts the files of the oldest checkpoint, once Trainer has begun to remove it

    def on_step_end(self, args, state, control, **_):
        match self.place, state.global_step:
            case "between saves", 5:
                self.pause()
            case "in a save", 8:
                self.limit_the_size_of_files()
            case "in a rotation", 10:
                sys.addaudithook(self.watch_removals)

    def limit_the_size_of_files(self):
        """The optimizer's state is twice as large as the weights, so only its file reaches the limit."""
        weights = os.path.getsize(f"{OUTPUT}/checkpoint-6/model.safetensors")
        signal.signal(signal.SIGXFSZ, self.pause)
        resource.setrlimit(resource.RLIMIT_FSIZE, (weights * 3 // 2, resource.RLIM_INFINITY))

    def watch_removals(self, event, _):
        """Pause when two files of the oldest checkpoint are gone."""
        if event == "shutil.rmtree":
            self.removals = 0
        elif event == "os.remove" and self.removals == 2:
            self.pause()
        elif event == "os.remove" and self.removals is not None:
            self.removals += 1

    def pause(self, *_):
        self.report.send("paused")
        os.kill(os.getpid(), signal.SIGSTOP)
