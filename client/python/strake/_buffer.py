"""Memory that is shared with the agent."""

from __future__ import annotations

import contextlib
import ctypes
import math
import mmap
import os
import sys
import threading
import warnings
import weakref
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from . import _memfd
from ._values import parse_size
from .errors import ClosedError, InvalidArgumentError

if TYPE_CHECKING:
    import torch
    from numpy.typing import NDArray

    from ._connection import Connection

_CUDA_HOST_REGISTER_PORTABLE = 1

# The open buffers by address, so that a read can tell whether its target lies in one.
_buffers: dict[int, weakref.ref[Buffer]] = {}


class Buffer(mmap.mmap):
    """Page-aligned memory that the agent reads into and writes from without a copy.

    Pass the buffer, or any view, array or tensor of it, to readinto, readv or write. Creating
    and pinning one is slow, so keep it and reuse it. A forked child shares the memory with its
    parent.
    """

    address: int
    _fd = -1
    _pinned_by = 0  # the process that pinned it
    _pin_failed = False
    _pin_lock: threading.Lock
    _numbers: weakref.WeakKeyDictionary[Connection, int]  # its number on each connection

    def __new__(cls, size: int | str) -> Buffer:
        size = parse_size(size)
        if size <= 0:
            raise InvalidArgumentError(f"a buffer cannot have {size} bytes")
        fd = _memfd.create(size)
        try:
            self: Buffer = mmap.mmap.__new__(cls, fd, size)  # type: ignore[call-arg, unused-ignore]
        except BaseException:
            os.close(fd)
            raise
        self._fd, self._numbers, self._pin_lock = fd, weakref.WeakKeyDictionary(), threading.Lock()
        self.address = _address_of(self)
        _buffers[self.address] = weakref.ref(self)
        return self

    def __init__(self, size: int | str) -> None:
        """Allocate size bytes, filled with zeros. size may be text such as "32MiB"."""

    def view(self, offset: int = 0, length: int | None = None) -> memoryview:
        """Return a part of the buffer without a copy. Slicing the buffer itself copies."""
        if self.closed:
            raise ClosedError("the buffer is closed")
        end = len(self) if length is None else offset + length
        if not 0 <= offset <= end <= len(self):
            raise InvalidArgumentError(f"bytes {offset} to {end} are outside the buffer's {len(self)} bytes")
        return memoryview(self)[offset:end]

    def numpy(self, dtype: Any = "uint8", shape: Sequence[int] | None = None, offset: int = 0) -> NDArray[Any]:
        """Return an array that shares the buffer's memory."""
        import numpy

        length = None if shape is None else math.prod(shape) * numpy.dtype(dtype).itemsize
        return numpy.frombuffer(self.view(offset, length), dtype).reshape(-1 if shape is None else shape)

    def tensor(
        self, dtype: torch.dtype | None = None, shape: Sequence[int] | None = None, offset: int = 0, pin: bool = True,
    ) -> torch.Tensor:
        """Return a tensor that shares the buffer's memory.

        Unless pin is false, pin the buffer if this process already uses CUDA.
        """
        import torch

        dtype = dtype or torch.uint8
        view = self.view(offset, None if shape is None else math.prod(shape) * dtype.itemsize)
        if pin and torch.cuda.is_initialized():
            self.pin()
        flat = torch.frombuffer(view, dtype=dtype) if view else torch.empty(0, dtype=dtype)
        return flat if shape is None else flat.view(tuple(shape))

    @property
    def pinned(self) -> bool:
        """Whether this process has registered the buffer with CUDA."""
        return self._pinned_by == os.getpid()

    def pin(self, device: torch.device | str | int | None = None) -> bool:
        """Register the buffer with CUDA once, for fast copies to any GPU, and return whether it is pinned.

        This initializes CUDA on device, by default the current one. It does nothing without CUDA,
        after a failure, in a DataLoader worker, or in a forked child that cannot use CUDA.
        """
        import torch

        if self.pinned or self._pin_failed or torch.utils.data.get_worker_info() is not None:
            return self.pinned
        if torch.cuda._is_in_bad_fork() or not torch.cuda.is_available():
            return False
        with self._pin_lock, contextlib.nullcontext() if device is None else torch.cuda.device(device):
            if not self.pinned and not self._pin_failed:
                self._register()
        return self.pinned

    def _register(self) -> None:
        import torch

        size = len(self.view())
        status = int(torch.cuda.cudart().cudaHostRegister(self.address, size, _CUDA_HOST_REGISTER_PORTABLE))
        if status == 0:
            self._pinned_by = os.getpid()
            return
        self._pin_failed = True
        # The error stays pending, and the thread's next kernel launch would raise it. PyTorch has
        # no binding for cudaGetLastError, so launch a kernel here.
        with contextlib.suppress(RuntimeError):
            torch.ones(1, device="cuda")
        warnings.warn(f"cannot pin {size} bytes (CUDA error {status}); copies to the GPU will be slower")

    def close(self) -> None:
        """Free the memory. This raises BufferError while a view, array or tensor of it exists."""
        if self._fd < 0:
            return
        if self.pinned:
            self._pinned_by = 0
            sys.modules["torch"].cuda.cudart().cudaHostUnregister(self.address)
        entry = _buffers.pop(self.address)  # first, because another buffer may get the address
        try:
            super().close()
        except BufferError:
            _buffers[self.address] = entry
            raise
        os.close(self._fd)
        self._fd = -1
        for connection, number in list(self._numbers.items()):
            connection.forget_buffer(number)

    def __exit__(self, *exception: object) -> None:
        self.close()

    def __del__(self, is_finalizing: Any = sys.is_finalizing) -> None:
        if not is_finalizing():
            try:
                self.close()
            # Its views are being collected too, and the memory is unmapped with the last one.
            except BufferError:
                os.close(self._fd)


def _address_of(memory: Any) -> int:
    return ctypes.addressof(ctypes.c_char.from_buffer(memory))


def locate(view: memoryview) -> tuple[Buffer, int] | None:
    """Return the Buffer that contains a view, and the view's offset in it."""
    if view.readonly or not view:
        return None
    address = _address_of(view)
    for start, reference in _buffers.copy().items():
        buffer = reference() if start <= address else None
        if buffer is not None and address + len(view) <= start + len(buffer):
            return buffer, address - start
    return None


def bytes_of(memory: Any, writable: bool) -> memoryview:
    """Return a flat view of a bytes-like object or a CPU tensor."""
    torch = sys.modules.get("torch")
    if torch is not None and isinstance(memory, torch.Tensor):
        if not memory.is_cpu or not memory.is_contiguous():
            raise InvalidArgumentError("the tensor is not contiguous or not on the CPU", "use Buffer.tensor()")
        array = (ctypes.c_char * memory.nbytes).from_address(memory.data_ptr())
        setattr(array, "owner", memory)
        memory = array
    view = memory.view() if isinstance(memory, Buffer) else memoryview(memory)
    if writable and view.readonly:
        raise InvalidArgumentError("the buffer is read-only", "pass a bytearray, a strake.Buffer or a Buffer.view()")
    if not view.c_contiguous:
        raise InvalidArgumentError("the buffer is not contiguous")
    return view.cast("B") if view.nbytes else memoryview(bytearray())
