"""Imports Parquet files, trains on a mixture of them, and resumes with other weights and a new source.

    python3 examples/mixture.py

The script starts its own cell, and needs pyarrow to write the files. Each source goes on where it
was, so no row occurs twice before its source has given them all.
"""

import collections
import itertools
import json
import tempfile
from pathlib import Path

import pyarrow
import pyarrow.parquet
from torch.distributed.checkpoint.state_dict_loader import load
from torch.distributed.checkpoint.state_dict_saver import save
from torch.utils.data import DataLoader

from local_cell import command, local_cell
from strake.torch import CheckpointReader, CheckpointWriter, Mixture, MixtureSampler, Samples

ROWS = {"web": 4000, "code": 1000, "math": 200}
BATCH = 50
STEPS = 60  # of the whole run


def write_corpus(directory: Path) -> None:
    for source, rows in ROWS.items():
        (directory / source).mkdir()
        table = pyarrow.table({"text": [f"{source} {n}" for n in range(rows)], "score": [0.5] * rows})
        pyarrow.parquet.write_table(table, directory / source / "0.parquet")


def job(weights: dict[str, float], first_step: int, last_step: int) -> list[str]:
    """Run some steps and save a checkpoint. Return the texts that a model would have trained on."""
    mix = Mixture({source: Samples(f"corpus@v1/{source}/*.jsonl", json.loads) for source in weights})
    sampler = MixtureSampler(mix, weights, num_samples=STEPS * BATCH)
    state = {"sampler": sampler}  # a real job has its model and its optimizer here too
    if first_step:
        load(state, storage_reader=CheckpointReader("run1"))
    print(f"from step {first_step} with the weights {weights}, the run takes these epochs: {sampler.source_epochs()}")
    loader = DataLoader(mix, batch_size=BATCH, sampler=sampler, num_workers=2)
    texts = [text for batch in itertools.islice(loader, last_step - first_step) for text in batch["text"]]
    save(state, storage_writer=CheckpointWriter("run1", step=last_step))
    return texts


def main() -> None:
    with local_cell(), tempfile.TemporaryDirectory() as directory:
        write_corpus(Path(directory))
        command("dataset", "import", "corpus@v1", directory, "--parquet", "--columns", "text")
        texts = job({"web": 0.8, "code": 0.2}, 0, 20)
        texts += job({"web": 0.4, "code": 0.4, "math": 0.2}, 20, STEPS)
    for source, rows in ROWS.items():
        counts = collections.Counter(text for text in texts if text.startswith(source))
        print(f"{source}: {counts.total()} samples from {len(counts)} of its {rows} rows")
        assert len(counts) == min(counts.total(), rows), "a row was repeated before its source had given them all"


if __name__ == "__main__":
    main()
