"""Hugging Face's Trainer, unchanged, with two ranks that share HF_HOME and their output directory.

The job also runs in a local directory, which tells Trainer's own behaviour from that of a file system.
"""

import collections
import contextlib
import ctypes
import hashlib
import http.server
import json
import multiprocessing.forkserver
import os
import re
import shutil
import subprocess
import sys
import tempfile
import threading
import zipfile
from pathlib import Path
from unittest import mock

import pytest
import torch
import transformers

from conftest import CHECKOUT
from finetune import OUTPUT, RANKS, STEPS, run_rank
from local_cell import command, daemon, first_result, wait_until

MNT_DETACH = 2


class Hub(http.server.BaseHTTPRequestHandler):
    """Serves the files of one model as the Hugging Face Hub does."""

    def do_HEAD(self):
        content = self.server.files.get(self.path.removeprefix("/team/tiny/resolve/main/"), b"")
        self.send_response(200 if content else 404)
        if not content:
            self.send_header("X-Error-Code", "EntryNotFound")
        self.send_header("X-Repo-Commit", "c" * 40)
        self.send_header("ETag", f'"{hashlib.sha256(content).hexdigest()}"')
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        return content

    def do_GET(self):
        self.server.downloads[os.path.basename(self.path)] += 1
        self.wfile.write(self.do_HEAD())

    def log_message(self, *_):
        pass


@pytest.fixture(scope="module")
def hub(tmp_path_factory):
    """The model has dropout, so the losses depend on each rank's random generator."""
    directory = tmp_path_factory.mktemp("model")
    torch.manual_seed(0)
    config = transformers.LlamaConfig(
        vocab_size=512, hidden_size=128, intermediate_size=256, num_hidden_layers=2, num_attention_heads=4,
        attention_dropout=0.1)
    transformers.LlamaForCausalLM(config).save_pretrained(directory)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Hub) as server:
        server.files = {path.name: path.read_bytes() for path in directory.iterdir()}
        server.downloads = collections.Counter()
        threading.Thread(target=server.serve_forever).start()
        yield server
        server.shutdown()


@pytest.fixture(scope="module")
def launcher(hub):
    """A fork server for the ranks, which spares each of them the seconds that its imports take."""
    context = multiprocessing.get_context("forkserver")
    context.set_forkserver_preload(["finetune", "transformers.models.llama.modeling_llama"])
    environment = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
    environment.update(
        HF_HOME="huggingface",  # This is relative to each rank's own mount.
        HF_ENDPOINT=f"http://127.0.0.1:{hub.server_port}", HF_HUB_DISABLE_TELEMETRY="1", MASTER_ADDR="127.0.0.1",
        ACCELERATE_TORCH_DEVICE="cpu")  # Trainer would load the optimizer's state to "cpu:0", which PyTorch refuses.
    with mock.patch.dict(os.environ, environment, clear=True):
        multiprocessing.forkserver.ensure_running()
    return context


class LocalNodes:
    """Nodes that are this machine, and share a local directory."""

    def __init__(self, directory):
        self.directories = [directory] * RANKS

    def crash(self):
        """A local directory outlives its processes."""


class MountedNodes:
    """Nodes that each have a mount of one file system."""

    def __init__(self, stack, name, parent):
        self.stack, self.name, self.parent = stack, name, parent
        self.mount()

    def mount(self):
        self.directories = [Path(tempfile.mkdtemp(dir=self.parent)) for _ in range(RANKS)]
        self.mounts = []
        for point in self.directories:
            process = self.stack.enter_context(daemon("mount", self.name, point, "--foreground", "-o", "json"))
            first_result(process)
            assert point.is_mount()
            self.mounts.append(process)

    def crash(self):
        """Kill the mounts with their uncommitted writes, and go on with new nodes."""
        for process, point in zip(self.mounts, self.directories):
            process.kill()
            process.wait()
            assert ctypes.CDLL(None).umount2(bytes(point), MNT_DETACH) == 0
        self.mount()


class Job:
    def __init__(self, launcher, nodes):
        self.launcher, self.nodes = launcher, nodes
        self.starts = 0

    @property
    def output(self):
        """The output directory, as the node of rank 1 sees it. Rank 0 writes most of it."""
        return self.nodes.directories[1] / OUTPUT

    def checkpoints(self):
        return sorted(int(path.name.split("-")[1]) for path in self.output.glob("checkpoint-*"))

    @contextlib.contextmanager
    def running(self, place=None):
        """Yield what rank 0 reports when it ends or pauses at the place. Kill all ranks after the with block."""
        self.starts += 1
        with contextlib.ExitStack() as stack:
            reports = []
            for rank, directory in enumerate(self.nodes.directories):
                receiver, sender = self.launcher.Pipe(duplex=False)
                arguments = (rank, directory, f"rendezvous-{self.starts}", None if rank else place, sender)
                process = self.launcher.Process(target=run_rank, args=arguments)
                process.start()
                sender.close()
                stack.callback(process.join)
                stack.callback(process.kill)
                reports.append(stack.enter_context(receiver))
            yield reports[0].recv()

    def run(self):
        with self.running() as outcome:
            return outcome

    def set_aside(self):
        """Run the manual's script."""
        guide = (CHECKOUT / "docs/guides/transformers.md").read_text()
        script, = re.findall(r"`set_aside\.py`.*?```python\n(.*?)```", guide, re.DOTALL)
        subprocess.run([sys.executable, "-c", script, self.output, str(RANKS)], check=True)

    def result(self):
        """Return the loss of each step, and a digest of the final weights."""
        history = json.loads((self.output / "trainer_state.json").read_text())["log_history"]
        losses = [entry["loss"] for entry in history if "loss" in entry]
        return losses, hashlib.sha256((self.output / "model.safetensors").read_bytes()).hexdigest()


@pytest.fixture(scope="module")
def uninterrupted(launcher, tmp_path_factory):
    job = Job(launcher, LocalNodes(tmp_path_factory.mktemp("uninterrupted")))
    assert job.run() == "finished"
    losses, _ = job.result()
    assert len(set(losses)) == STEPS
    return job


@pytest.fixture(params=["two mounts", "a local directory"])
def job(request, launcher, name, tmp_path):
    if request.param == "a local directory":
        yield Job(launcher, LocalNodes(tmp_path))
        return
    command("fs", "create", name, "--size", "1GiB")
    with contextlib.ExitStack() as stack:
        yield Job(launcher, MountedNodes(stack, name, tmp_path))
    command("fs", "check", name, "--data")


def test_a_job_that_is_killed_again_and_again_ends_like_one_that_was_not(uninterrupted, hub, job):
    hub.downloads.clear()
    with job.running("between saves") as outcome:
        assert outcome == "paused"
        assert job.checkpoints() == [2, 4]
    job.set_aside()
    assert job.checkpoints() == [2, 4]

    with job.running("in a save") as outcome:
        assert outcome == "paused"
        job.nodes.crash()
    assert job.checkpoints() == [4, 6, 8]
    # Trainer cannot pass over the incomplete checkpoint by itself, as the manual says.
    assert re.match("FileNotFoundError.*checkpoint-8/trainer_state.json", job.run())
    job.set_aside()
    assert job.checkpoints() == [4, 6]

    with job.running("in a rotation") as outcome:
        assert outcome == "paused"
        assert job.checkpoints() == [6, 8, 10]
        wait_until(lambda: zipfile.is_zipfile(job.output / "checkpoint-10/rng_state_1.pth"), "rank 1 has saved too")
        assert len(os.listdir(job.output / "checkpoint-6")) == len(os.listdir(job.output / "checkpoint-8")) - 2
    job.set_aside()
    assert job.checkpoints() == [6, 8, 10]

    assert job.run() == "finished"
    assert job.result() == uninterrupted.result()
    assert job.checkpoints() == [12, 14]
    assert hub.downloads["model.safetensors"] == 1
    cached, = job.output.parent.glob("huggingface/hub/models--team--tiny/snapshots/*/model.safetensors")
    assert cached.read_bytes() == hub.files["model.safetensors"]


@pytest.mark.parametrize("last_file", ["trainer_state.json", "rng_state_1.pth"])
def test_the_manual_sets_a_checkpoint_aside_whose_last_file_is_cut_short(uninterrupted, tmp_path, last_file):
    job = Job(None, LocalNodes(tmp_path))
    shutil.copytree(uninterrupted.output, job.output)
    os.truncate(job.output / "checkpoint-14" / last_file, 100)
    job.set_aside()
    assert job.checkpoints() == [12]
