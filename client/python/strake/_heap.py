"""Makes the memory for batches of bytes objects cheap to get from the C allocator.

A page fault for every 4 KiB of a batch costs several times more than reading the data. This
module avoids those faults in two ways.

When a batch is freed, glibc trims the heap, so that the next one faults again. But once glibc has
freed a single large block of up to 32 MiB, it keeps twice that much free memory (mallopt(3),
"dynamic mmap threshold"). So this module allocates and frees one such block. Unlike a call of
mallopt, that respects a user's MALLOC_* settings.

A process's first batch still needs new memory. It gets huge pages where the system allows them,
as NumPy's large arrays do.
"""

import ctypes
import mmap

_LARGEST = 31 << 20
_HUGE_PAGE = 2 << 20
_MADV_HUGEPAGE = 14

_freed_block_size = 64 << 10  # the size of that block; glibc keeps twice this even by default


def expect(size: int) -> None:
    """Prepare the allocator for batches of small objects that total size bytes and are freed together."""
    global _freed_block_size
    if _freed_block_size < min(size, _LARGEST):
        _freed_block_size = min(2 * size, _LARGEST)
        bytes(_freed_block_size)  # mapped and unmapped; its pages are never touched
        # Blocks smaller than the one just freed now come from the heap, not from mmap.
        _prefer_huge_pages(min(size, _LARGEST - _HUGE_PAGE))


def _prefer_huge_pages(size: int) -> None:
    """Advise the kernel on the memory from which the allocator will take the next size bytes."""
    if size < 2 * _HUGE_PAGE:
        return
    libc = ctypes.CDLL(None)
    libc.malloc.restype = ctypes.c_void_p
    block = libc.malloc(ctypes.c_size_t(size))
    if not block:
        return
    first_page = block + -block % mmap.PAGESIZE
    libc.madvise(ctypes.c_void_p(first_page), ctypes.c_size_t(size - 2 * mmap.PAGESIZE), _MADV_HUGEPAGE)
    libc.free(ctypes.c_void_p(block))
