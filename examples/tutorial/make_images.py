"""Writes a small set of images for the tutorial, with one folder for each class.

    python3 make_images.py DIRECTORY
"""

import sys
from pathlib import Path

import torch
from torchvision.io import write_png

COLORS = ["red", "green", "blue"]
IMAGES_PER_COLOR = 64


def main(directory: Path) -> None:
    for channel, color in enumerate(COLORS):
        (directory / color).mkdir(parents=True, exist_ok=True)
        for number in range(IMAGES_PER_COLOR):
            noise = torch.randint(0, 128, (3, 32, 32), dtype=torch.uint8)
            noise[channel] += 100
            write_png(noise, str(directory / color / f"{number}.png"))
    print(f"wrote {len(COLORS) * IMAGES_PER_COLOR} images to {directory}")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    main(Path(sys.argv[1]))
