import fcntl
import os
import tracemalloc

import pytest

import strake
from conftest import DATA


def test_a_python_without_memfd_create_reads(blob, monkeypatch):
    """conda builds Python for a C library that is too old to have these names."""
    for module, prefixes in (os, ("memfd_create", "MFD_")), (fcntl, ("F_ADD_SEALS", "F_GET_SEALS", "F_SEAL_")):
        for attribute in [attribute for attribute in dir(module) if attribute.startswith(prefixes)]:
            monkeypatch.delattr(module, attribute)
    with strake.Buffer(4096) as buffer, strake.open(blob) as f:
        assert f.readinto(buffer) == 4096 and buffer[:] == DATA[:4096]
        assert not os.get_inheritable(buffer._fd)
        with pytest.raises(PermissionError):
            os.ftruncate(buffer._fd, 0)


def test_the_package_has_a_version():
    assert strake.__version__[0].isdigit()


def test_a_large_read_holds_the_data_once(blob, monkeypatch):
    monkeypatch.setattr("strake._handle.SCRATCH_BYTES", 1 << 18)
    with strake.open(blob) as f:
        tracemalloc.start()
        try:
            data, peak = f.read(), tracemalloc.get_traced_memory()[1]
        finally:
            tracemalloc.stop()
    assert data == DATA and peak < 1.5 * len(DATA)
