"""Keeps the C allocator from returning each batch's memory to the kernel.

When a batch of bytes objects is freed, glibc shrinks the heap, and the next batch takes a page
fault for every 4 KiB. That costs several times more than reading the data. glibc adapts to
large blocks only: once it has freed one of up to 32 MiB, it keeps twice as much (mallopt(3),
"dynamic mmap threshold"). Unlike a call of mallopt, this respects a user's MALLOC_* settings.
"""

_LARGEST = 31 << 20

_announced = 64 << 10  # glibc keeps twice this from the start


def expect(size: int) -> None:
    """Announce that batches of small objects with size bytes in all will come and go."""
    global _announced
    if _announced < min(size, _LARGEST):
        _announced = min(2 * size, _LARGEST)
        bytes(_announced)  # mapped and unmapped; its pages are never touched
