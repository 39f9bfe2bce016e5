"""Trains a small torchvision model on the CPU from a strake dataset, and kills a chunk server on the way.

    python3 examples/train.py

The script starts its own cell. Training goes on without the server, because the client
reconstructs its data from parity.
"""

import hashlib
import tempfile
from pathlib import Path

import torch
from torch.utils.data import DataLoader
from torchvision.io import decode_image, encode_png
from torchvision.models.resnet import BasicBlock, ResNet

import strake.torch
from local_cell import command, local_cell

COLORS = ["red", "green", "blue"]
IMAGES_PER_COLOR = 64
EPOCHS = 3


def write_images(directory: Path) -> set[str]:
    """Write noisy images into one folder for each class, and return their checksums."""
    checksums = set()
    for channel, color in enumerate(COLORS):
        (directory / color).mkdir()
        for i in range(IMAGES_PER_COLOR):
            image = torch.randint(0, 128, (3, 32, 32), dtype=torch.uint8)
            image[channel] += 100
            data = encode_png(image).numpy().tobytes()
            (directory / color / f"{i}.png").write_bytes(data)
            checksums.add(hashlib.sha256(data).hexdigest())
    return checksums


def decode(data: bytes) -> tuple[torch.Tensor, str]:
    image = decode_image(torch.frombuffer(bytearray(data), dtype=torch.uint8))
    return image / 255, hashlib.sha256(data).hexdigest()


def main() -> None:
    torch.manual_seed(0)
    torch.set_num_threads(1)
    with local_cell() as cell, tempfile.TemporaryDirectory() as directory:
        checksums = write_images(Path(directory))
        command("dataset", "import", "colors@v1", directory)

        dataset = strake.torch.Dataset("colors@v1", transform=decode, labels=True)
        loader = DataLoader(dataset, batch_size=32, shuffle=True, num_workers=2)
        model = ResNet(BasicBlock, [1, 1, 1, 1], num_classes=len(dataset.classes))
        optimizer = torch.optim.SGD(model.parameters(), lr=0.01)

        for epoch in range(EPOCHS):
            correct, seen = 0, set()
            for step, ((images, sums), labels) in enumerate(strake.torch.report_stalls(loader)):
                if (epoch, step) == (1, 0):
                    print("killing a chunk server")
                    cell.chunk_server.kill()
                scores = model(images)
                optimizer.zero_grad()
                torch.nn.functional.cross_entropy(scores, labels).backward()
                optimizer.step()
                correct += int((scores.argmax(1) == labels).sum())
                seen.update(sums)
            assert seen == checksums, "the epoch did not see exactly the imported images"
            print(f"epoch {epoch}: {len(seen)} images verified, accuracy {correct / len(dataset):.0%}")
        assert correct > 0.9 * len(dataset), "the model did not learn"


if __name__ == "__main__":
    main()
