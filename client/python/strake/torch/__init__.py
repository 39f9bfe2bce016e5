"""PyTorch datasets, resumable samplers and distributed checkpoints."""

from typing import TYPE_CHECKING

from .._frameworks import dcp as _dcp
from ._batched import ConcatDataset
from ._data import Dataset, report_stalls
from ._mixture import Mixture
from ._mixture_sampler import MixtureSampler
from ._records import RecordDataset
from ._sampler import DistributedSampler
from ._samples import Samples
from ._shards import ShardDataset

__all__ = ["CheckpointReader", "CheckpointWriter", "Dataset", "DistributedSampler", "report_stalls"]
__all__ += ["ConcatDataset", "Mixture", "MixtureSampler", "RecordDataset", "Samples", "ShardDataset", "load_checkpoint"]

_dcp.register()

if TYPE_CHECKING:
    from ._checkpoint import CheckpointReader, CheckpointWriter
    from ._state import load_checkpoint
else:
    def __getattr__(name):
        # torch.distributed.checkpoint takes a second to import, so it is imported lazily and loader
        # workers skip it.
        if name in ("CheckpointReader", "CheckpointWriter"):
            from . import _checkpoint
            return getattr(_checkpoint, name)
        if name == "load_checkpoint":
            from . import _state
            return _state.load_checkpoint
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
