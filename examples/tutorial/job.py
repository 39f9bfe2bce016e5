"""The tutorial's training job. It reads a dataset, saves a checkpoint after each epoch, and resumes from the last one.

    python3 job.py --epochs 2 --output DIRECTORY
"""

import argparse
import warnings
from pathlib import Path

import torch
import torch.distributed.checkpoint as dcp
from torch import nn
from torch.utils.data import DataLoader
from torchvision.io import decode_image

import strake.torch

DATASET, RUN = "colors@v1", "colors-run"


def decode(data: bytes) -> torch.Tensor:
    image: torch.Tensor = decode_image(torch.frombuffer(bytearray(data), dtype=torch.uint8))
    return image / 255


def train(epochs: int, output: Path) -> None:
    dataset = strake.torch.Dataset(DATASET, transform=decode, labels=True)
    loader = DataLoader(dataset, batch_size=32, shuffle=True, num_workers=2)
    model = nn.Sequential(nn.Conv2d(3, 8, 3), nn.AdaptiveAvgPool2d(1), nn.Flatten(), nn.Linear(8, len(dataset.classes)))
    optimizer = torch.optim.SGD(model.parameters(), lr=0.5)

    # The state shares its tensors with the model, so loading it restores the model.
    done = torch.tensor(0)
    state = {"model": model.state_dict(), "epochs": done}
    if strake.connect().checkpoints(RUN):
        dcp.load(state, storage_reader=strake.torch.CheckpointReader(RUN))
        print(f"resumed after epoch {int(done)}")

    for epoch in range(int(done) + 1, epochs + 1):
        total = 0.0
        for images, labels in loader:
            loss = nn.functional.cross_entropy(model(images), labels)
            optimizer.zero_grad()
            loss.backward()
            optimizer.step()
            total += loss.item()
        done.fill_(epoch)
        dcp.save(state, storage_writer=strake.torch.CheckpointWriter(RUN, step=epoch, keep=5))
        print(f"epoch {epoch}: loss {total / len(loader):.3f}")

    torch.save(model.state_dict(), output / "model.pt")  # This is an ordinary file, on a mount or anywhere else.
    print(f"saved {output / 'model.pt'}")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--epochs", type=int, required=True, help="the epoch after which to stop")
    parser.add_argument("--output", type=Path, required=True, help="the directory for the trained model")
    arguments = parser.parse_args()
    warnings.filterwarnings("ignore", "torch.distributed is")  # PyTorch notes that there is only one process.
    torch.manual_seed(0)
    train(arguments.epochs, arguments.output)
