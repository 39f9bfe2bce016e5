"""Anonymous files of a fixed size, to share memory with the agent.

Interpreters that were built for glibc 2.17, such as conda's, lack os.memfd_create and the
constants for seals, whatever system they run on. The numbers here are those of Linux.
"""

import ctypes
import fcntl
import os

from .errors import Error

_MFD_CLOEXEC, _MFD_ALLOW_SEALING = 1, 2
_F_ADD_SEALS, _F_SEAL_SHRINK, _F_SEAL_GROW = 1033, 2, 4
_SYS_MEMFD_CREATE = {"x86_64": 319, "aarch64": 279, "ppc64le": 360, "riscv64": 279, "s390x": 350}


def create(size: int) -> int:
    """Return the descriptor of a new file that can neither shrink nor grow."""
    fd: int = getattr(os, "memfd_create", _system_call)("strake", _MFD_CLOEXEC | _MFD_ALLOW_SEALING)
    try:
        os.ftruncate(fd, size)
        fcntl.fcntl(fd, _F_ADD_SEALS, _F_SEAL_SHRINK | _F_SEAL_GROW)
    except BaseException:
        os.close(fd)
        raise
    return fd


def _system_call(name: str, flags: int) -> int:
    """Call memfd_create by its number, because the C library may be too old to have it."""
    machine = os.uname().machine
    if machine not in _SYS_MEMFD_CREATE:
        raise Error(f"cannot share memory on {machine}: Python lacks os.memfd_create", "use a newer build of Python")
    libc = ctypes.CDLL(None, use_errno=True)
    fd: int = libc.syscall(ctypes.c_long(_SYS_MEMFD_CREATE[machine]), name.encode(), ctypes.c_long(flags))
    if fd < 0:
        raise OSError(ctypes.get_errno(), f"memfd_create: {os.strerror(ctypes.get_errno())}")
    return fd
