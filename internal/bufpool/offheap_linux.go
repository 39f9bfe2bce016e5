package bufpool

import (
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// This file allocates the memory of large caches outside the Go heap. The garbage collector
// lets the heap grow to a multiple of what is live, so a cache on the heap would cost twice its size.

// hugeOffHeapFrom is the size from which memory is backed by huge pages, where the kernel has them.
const hugeOffHeapFrom = 64 << 20

// MakeOffHeap returns n zero values of a type without pointers. Pages take memory once they are written.
// They are freed when owner becomes unreachable, so users of the slice must keep owner alive.
// If the kernel refuses the mapping, the values come from the heap.
func MakeOffHeap[T, O any](owner *O, n int) []T { return mapped[T](owner, n, unix.MADV_HUGEPAGE) }

// MakeSparseOffHeap is MakeOffHeap for a table that is filled at scattered places. It avoids huge pages, because each
// write to a new place would then allocate and zero 2 MiB.
func MakeSparseOffHeap[T, O any](owner *O, n int) []T {
	return mapped[T](owner, n, unix.MADV_NOHUGEPAGE)
}

func mapped[T, O any](owner *O, n, advice int) []T {
	size := n * int(unsafe.Sizeof(*new(T)))
	memory, err := unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_NORESERVE)
	if err != nil {
		return make([]T, n)
	}
	if size >= hugeOffHeapFrom {
		_ = unix.Madvise(memory, advice) // only a hint
	}
	runtime.AddCleanup(owner, func(memory []byte) { _ = unix.Munmap(memory) }, memory)
	return unsafe.Slice((*T)(unsafe.Pointer(&memory[0])), n)
}
