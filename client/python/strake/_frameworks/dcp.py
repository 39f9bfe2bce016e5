"""Makes `checkpoint_id="strake://run"` select strake's writer and reader.

PyTorch has no registry of storage classes. It gives every URL that fsspec knows to its
FsspecWriter or FsspecReader, so those two are made to return strake's classes for its URLs.
This module imports neither PyTorch nor fsspec.
"""

import functools
import os
import sys
from typing import Any


def register() -> None:
    """Make the protocols known to fsspec, which does not find a package that is only on the path."""
    try:
        from fsspec import register_implementation
        from fsspec.registry import known_implementations
    except ImportError:
        return
    if "strake" not in known_implementations:
        register_implementation("strake", "strake.fsspec.StrakeFileSystem", clobber=True)
    if "strakefs" not in known_implementations:
        register_implementation("strakefs", "strake.strakefs.SharedFileSystem", clobber=True)


def install() -> None:
    """Redirect PyTorch's two classes, if they are loaded. PyTorch asks fsspec about a URL just before it uses them."""
    module = sys.modules.get("torch.distributed.checkpoint._fsspec_filesystem")
    for name, reader in ("FsspecWriter", False), ("FsspecReader", True):
        original = getattr(module, name, None)
        if original is not None and "__new__" not in vars(original):
            _redirect(original, reader)
            if not reader:
                _skip_sync(original)


def _skip_sync(writer: Any) -> None:
    """A strakefs:// file is durable once it is closed. Without a descriptor, PyTorch fails, or syncs the machine."""
    original = writer.__init__

    @functools.wraps(original)
    def init(self: Any, *args: Any, **options: Any) -> None:
        original(self, *args, **options)
        if str(self.path).startswith("strakefs://"):
            self.sync_files = False

    writer.__init__ = init


def _redirect(original: Any, reader: bool) -> None:
    def new(cls: type, path: Any = None, *args: Any, **options: Any) -> Any:
        url = os.fspath(path) if isinstance(path, (str, os.PathLike)) else None
        if cls is not original or not isinstance(url, str) or not url.startswith("strake://"):
            return object.__new__(cls)
        from ..torch._checkpoint import storage_for
        return storage_for(url, reader, options.get("cell"))

    original.__new__ = staticmethod(new)
