"""llama.cpp's server, unchanged, with its model and its saved KV state on mounts."""

import contextlib
import json
import os
import random
import subprocess
import urllib.error
import urllib.request

import gguf
import numpy as np
import pytest

from conftest import mounted, reserved_port
from local_cell import command, wait_until

WIDTH, HIDDEN, LAYERS, HEADS = 256, 512, 4, 4
TOKENS = [b"<unk>", b"<s>", b"</s>"] + [b"<0x%02X>" % byte for byte in range(256)]
PROMPT = random.Random(0).choices(range(3, len(TOKENS)), k=400)
ANSWER_LENGTH = 12


def tensor_shapes():
    yield "token_embd", (len(TOKENS), WIDTH)
    yield "output_norm", (WIDTH,)
    yield "output", (len(TOKENS), WIDTH)
    for layer in range(LAYERS):
        for name in "attn_norm", "ffn_norm":
            yield f"blk.{layer}.{name}", (WIDTH,)
        for name in "attn_q", "attn_k", "attn_v", "attn_output":
            yield f"blk.{layer}.{name}", (WIDTH, WIDTH)
        for name in "ffn_gate", "ffn_up":
            yield f"blk.{layer}.{name}", (HIDDEN, WIDTH)
        yield f"blk.{layer}.ffn_down", (WIDTH, HIDDEN)


def write_model(path):
    """Write a Llama model of 11 MB, whose random weights are the same each time."""
    writer = gguf.GGUFWriter(path, "llama")
    writer.add_context_length(512)
    writer.add_embedding_length(WIDTH)
    writer.add_feed_forward_length(HIDDEN)
    writer.add_block_count(LAYERS)
    writer.add_head_count(HEADS)
    writer.add_layer_norm_rms_eps(1e-5)
    writer.add_tokenizer_model("llama")
    writer.add_token_list(TOKENS)
    writer.add_token_types([gguf.TokenType.UNKNOWN] + 2 * [gguf.TokenType.CONTROL] + 256 * [gguf.TokenType.BYTE])
    weights = np.random.default_rng(0)
    for name, shape in tensor_shapes():
        values = weights.normal(1 if name.endswith("norm") else 0, 0.1, shape)
        writer.add_tensor(f"{name}.weight", values.astype(np.float32))
    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.write_tensors_to_file()
    writer.close()


class Server:
    def __init__(self, address, process):
        self.address = address
        self.process = process

    def call(self, path, body=None):
        request = urllib.request.Request(f"http://{self.address}{path}", body and json.dumps(body).encode())
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as reply:
            return json.load(reply)

    def is_ready(self):
        assert self.process.poll() is None, "the server has exited"
        with contextlib.suppress(OSError):
            return self.call("/health")

    def complete(self, prompt, length=ANSWER_LENGTH):
        """Return the most likely tokens after a prompt, and how many of the prompt's were evaluated."""
        reply = self.call("/completion", {
            "prompt": prompt, "n_predict": length, "temperature": 0, "ignore_eos": True, "return_tokens": True})
        assert len(reply["tokens"]) == length
        return reply["tokens"], reply["timings"]["prompt_n"]

    def slot(self, action, filename):
        return self.call(f"/slots/0?action={action}", {"filename": filename})


@contextlib.contextmanager
def serving(model, *options):
    with reserved_port() as address:
        host, port = address.split(":")
        arguments = ["--model", model, "--host", host, "--port", port, "--parallel", "1", "--threads", "1", *options]
        with subprocess.Popen(["llama-server", "--offline", *arguments]) as process:
            try:
                server = Server(address, process)
                wait_until(server.is_ready, "the server has loaded its model")
                yield server
            finally:
                process.kill()


@pytest.fixture(scope="module")
def local_model(tmp_path_factory):
    path = tmp_path_factory.mktemp("models") / "tiny.gguf"
    write_model(path)
    return path


@pytest.fixture(scope="module")
def answer(local_model):
    """What the model says to the prompt without strake."""
    with serving(local_model) as server:
        tokens, evaluated = server.complete(PROMPT)
        assert evaluated == len(PROMPT)
        other_tokens, _ = server.complete(PROMPT[-2::-1] + PROMPT[-1:])
        assert other_tokens != tokens, "the answer must depend on more than the last token"
    return tokens


@pytest.fixture(scope="module", params=["file system", "dataset"])
def source(request, cell, local_model):
    """The name of something to mount that has the model."""
    if request.param == "dataset":
        command("dataset", "import", "gguf@v1", str(local_model.parent))
        return "gguf@v1"
    command("fs", "create", "models", "--size", "1GiB")
    with mounted("models") as writer:
        write_model(f"{writer}/tiny.gguf")
    return "models"


@pytest.mark.parametrize("mode", ["mmap", "none", "dio"])
def test_a_server_loads_its_model_from_a_new_mount(source, answer, mode):
    with mounted(source) as models, serving(f"{models}/tiny.gguf", "--load-mode", mode) as server:
        assert server.complete(PROMPT) == (answer, len(PROMPT))


def test_a_server_restores_the_state_that_another_node_has_saved(cell, name, local_model, answer):
    command("fs", "create", name, "--size", "1GiB", "--cache", "--class", "inference")
    with contextlib.ExitStack() as stack:
        nodes = [stack.enter_context(mounted(name)) for _ in range(2)]
        first, second = (stack.enter_context(serving(local_model, "--slot-save-path", node)) for node in nodes)
        first.complete(PROMPT[:-1], length=1)
        saved = first.slot("save", "prompt")
        restored = second.slot("restore", "prompt")
        assert restored["n_restored"] == saved["n_saved"] == len(PROMPT) - 1
        assert restored["n_read"] == saved["n_written"] == os.path.getsize(f"{nodes[1]}/prompt")
        assert second.complete(PROMPT) == (answer, 1)


def test_a_server_does_without_the_state_that_the_cache_has_removed(cell, name, local_model, answer):
    command("fs", "create", name, "--size", "4MiB", "--cache")  # The state of one prompt takes 1.6 MB.
    with contextlib.ExitStack() as stack:
        nodes = [stack.enter_context(mounted(name)) for _ in range(2)]
        first, second = (stack.enter_context(serving(local_model, "--slot-save-path", node)) for node in nodes)
        first.complete(PROMPT[:-1], length=1)
        for filename in "oldest", "older", "newest":
            first.slot("save", filename)
        wait_until(lambda: sorted(os.listdir(nodes[1])) == ["newest", "older"], "the cache has removed a file")
        with pytest.raises(urllib.error.HTTPError, match="400"):
            second.slot("restore", "oldest")
        assert second.complete(PROMPT) == (answer, len(PROMPT))
