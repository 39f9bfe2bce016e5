"""PyTorch datasets, a resumable sampler and distributed checkpoints."""

from typing import TYPE_CHECKING

from ._data import Dataset, report_stalls
from ._sampler import DistributedSampler

__all__ = ["CheckpointReader", "CheckpointWriter", "Dataset", "DistributedSampler", "report_stalls"]

if TYPE_CHECKING:
    from ._checkpoint import CheckpointReader, CheckpointWriter
else:
    def __getattr__(name):
        # torch.distributed.checkpoint takes a second to import, which loader workers are spared.
        if name in ("CheckpointReader", "CheckpointWriter"):
            from . import _checkpoint
            return getattr(_checkpoint, name)
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
