"""From the checkpoint of a Llama model to Transformers, and the inference guide's commands as they are printed."""

import contextlib
import json
import os
import re
import shutil
import urllib.error
import urllib.request

import pytest
import tokenizers
import torch
import transformers

from conftest import CHECKOUT, reserved_port
from local_cell import BINARY, command, daemon, wait_until
from parallel_jobs import RANKS, distribute, on_ranks, train_and_save
from terminal import Terminal

WORDS = [f"w{n}" for n in range(101)]
PROMPT = torch.tensor([[5, 17, 42]])


def configuration(tied):
    return transformers.LlamaConfig(
        vocab_size=len(WORDS), hidden_size=32, intermediate_size=64, num_hidden_layers=2, num_attention_heads=4,
        tie_word_embeddings=tied, bos_token_id=None, eos_token_id=None, initializer_range=0.5)


def train(run, kind, tied):
    torch.manual_seed(0)
    model = transformers.LlamaForCausalLM(configuration(tied))
    model = distribute(model, kind, [layer.mlp for layer in model.model.layers])
    return train_and_save(run, model, lambda m: m(input_ids=PROMPT, labels=PROMPT).loss)


def restored(weights, tied):
    model = transformers.LlamaForCausalLM(configuration(tied)).eval()
    model.load_state_dict(weights)
    return model


@pytest.mark.parametrize("kind, tied", [*((kind, True) for kind in RANKS), ("fsdp+tp", False)])
def test_transformers_loads_the_export_of_a_parallel_job(name, tmp_path, kind, tied):
    trained = restored(on_ranks(RANKS[kind], tmp_path, train, name, kind, tied), tied)
    for size in "20KiB", "1GiB":
        directory = tmp_path / size
        command("checkpoint", "export", name, directory, "--format=safetensors", "--prefix=model", "--shard-size", size)
        configuration(tied).save_pretrained(directory)
        model, report = transformers.AutoModelForCausalLM.from_pretrained(directory, output_loading_info=True)
        assert not any(report.values()), report
        assert (model.lm_head.weight is model.model.embed_tokens.weight) == tied
        torch.testing.assert_close(model.state_dict(), trained.state_dict(), rtol=0, atol=0)
        torch.testing.assert_close(model(PROMPT).logits, trained(PROMPT).logits)


def blocks(language):
    guide = (CHECKOUT / "docs/guides/inference.md").read_text()
    section = guide.split("\n## Serve a checkpoint\n")[1].split("\n## ")[0]
    return re.findall(rf"```{language}\n(.*?)```", section, re.DOTALL)


def tokenizer():
    words = tokenizers.Tokenizer(tokenizers.models.WordLevel({word: n for n, word in enumerate(WORDS)}, WORDS[0]))
    words.pre_tokenizer = tokenizers.pre_tokenizers.WhitespaceSplit()
    return transformers.PreTrainedTokenizerFast(tokenizer_object=words)


def ask(address, prompt):
    with contextlib.suppress(ConnectionError, urllib.error.URLError):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://{address}", prompt.encode()) as reply:
            return json.load(reply)


@contextlib.contextmanager
def node(directory):
    """Yield a shell on a node that has an agent with a cache."""
    (directory / "llama").mkdir(parents=True)
    socket = directory / "agent.sock"
    environment = {
        **os.environ, "PATH": f"{os.path.dirname(shutil.which(BINARY))}:{os.environ['PATH']}",
        "STRAKE_AGENT": str(socket), "HF_HUB_OFFLINE": "1",
    }
    with daemon("agent", "serve", "--socket", socket, "--cache-dir", directory / "cache", "--cache-size", "256MiB"):
        wait_until(socket.exists, "the agent is up")
        with contextlib.closing(Terminal(directory, environment)) as terminal:
            try:
                yield terminal
            finally:  # The root that these tests run in has no program that unmounts.
                terminal.type("python3 -c 'import ctypes; ctypes.CDLL(None).umount2(b\"llama\", 2)'")


def succeed(terminal, line):
    code, output = terminal.type(line)
    assert code == 0, f"$ {line}\n{output}"
    return output


def test_the_guide_leads_from_a_checkpoint_to_servers(cell, tmp_path):
    weights = on_ranks(RANKS["fsdp"], tmp_path, train, "run1", "fsdp", True)
    trained = restored(weights, True)
    for parameter in trained.parameters():
        parameter.data = parameter.data.bfloat16()
    want = tokenizer().decode(trained.generate(PROMPT, max_new_tokens=20)[0])

    (export, configure, prefetch, serve), (save_configuration, server) = blocks("sh"), blocks("python")
    with node(tmp_path / "trainer") as terminal, contextlib.chdir(tmp_path / "trainer"):
        succeed(terminal, export)
        exec(save_configuration, {"model": restored(weights, True), "tokenizer": tokenizer()})
        succeed(terminal, configure)

    for directory in tmp_path / "node1", tmp_path / "node2":
        with node(directory) as terminal, reserved_port() as address:
            for line in prefetch.splitlines():
                succeed(terminal, line.replace("/mnt/llama", "llama"))
            (directory / "serve.py").write_text(server.replace("8000", address.split(":")[1]))
            succeed(terminal, serve.strip().replace("/mnt/llama", "llama") + " >log 2>&1 &")

            def answers():
                assert terminal.type("kill -0 $!")[0] == 0, (directory / "log").read_text()
                return ask(address, "w1")

            wait_until(answers, "the server answers")
            answer, = ask(address, tokenizer().decode(PROMPT[0]))
            assert re.findall(r"w\d+", answer["generated_text"]) == want.split()
            cache = json.loads(succeed(terminal, "strake cache show -o json"))
            assert cache["hit_bytes"] > 0 and cache["miss_bytes"] == 0
