"""Read and write strake volumes, snapshots, datasets and shared files.

    with strake.open("weights@v3") as f:
        header = f.read(8)
    sample = strake.Dataset("imagenet@v1")[0]
    line = strake.Samples("corpus@v1/train/*.jsonl")[123_456_789]

The package talks to the node's strake agent, and starts a private one if none runs. Its
objects are safe to use from several threads and after a fork. The submodules aio, fsspec,
safetensors, strakefs and torch are imported on first use.
"""

import importlib
import sys
from typing import TYPE_CHECKING

from . import errors
from ._buffer import Buffer
from ._cell import Cell, connect
from ._dataset import Dataset, Entry
from ._file import File, open
from ._samples import Samples
from .errors import (
    BusyError, ClosedError, ConflictError, CorruptError, DeadlineError, Error, ExistsError, InvalidArgumentError,
    LeaseHeldError, LeaseLostError, NoSpaceError, NotFoundError, OutOfRangeError, PermissionDeniedError,
    ReadOnlyError, TooLargeError, UnavailableError, VersionError, WrongCellError,
)

__all__ = [
    "Buffer", "Cell", "Dataset", "Entry", "File", "Samples", "connect", "errors", "open",
    "BusyError", "ClosedError", "ConflictError", "CorruptError", "DeadlineError", "Error", "ExistsError",
    "InvalidArgumentError", "LeaseHeldError", "LeaseLostError", "NoSpaceError", "NotFoundError", "OutOfRangeError",
    "PermissionDeniedError", "ReadOnlyError", "TooLargeError", "UnavailableError", "VersionError", "WrongCellError",
]

# fsspec finds an installed package by its entry point. This covers a package that is on sys.path
# but not installed.
if _register := getattr(sys.modules.get("fsspec"), "register_implementation", None):
    _register("strake", "strake.fsspec.StrakeFileSystem", clobber=True)
    _register("strakefs", "strake.strakefs.SharedFileSystem", clobber=True)

if TYPE_CHECKING:
    __version__: str
    from . import aio as aio, fsspec as fsspec, safetensors as safetensors  # noqa: F401
    from . import strakefs as strakefs, torch as torch  # noqa: F401
else:
    def __getattr__(name):
        if name in ("aio", "fsspec", "safetensors", "strakefs", "torch"):
            return importlib.import_module(f"{__name__}.{name}")
        if name == "__version__":
            from importlib import metadata
            try:
                return metadata.version(__name__)
            except metadata.PackageNotFoundError:  # it runs from a checkout
                return "0+unknown"
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
