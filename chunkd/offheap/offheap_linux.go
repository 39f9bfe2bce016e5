package offheap

import (
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// hugeFrom is the size from which memory is backed by huge pages, where the kernel has them.
const hugeFrom = 64 << 20

// Make returns n zero values of a type without pointers. Pages take memory once they are written.
// They are freed when owner becomes unreachable, so users of the slice must keep owner alive.
// If the kernel refuses the mapping, the values come from the heap.
func Make[T, O any](owner *O, n int) []T { return mapped[T](owner, n, unix.MADV_HUGEPAGE) }

// MakeSparse is Make for a table that is filled at scattered places. It avoids huge pages, because each
// write to a new place would then allocate and zero 2 MiB.
func MakeSparse[T, O any](owner *O, n int) []T { return mapped[T](owner, n, unix.MADV_NOHUGEPAGE) }

func mapped[T, O any](owner *O, n, advice int) []T {
	size := n * int(unsafe.Sizeof(*new(T)))
	memory, err := unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_NORESERVE)
	if err != nil {
		return make([]T, n)
	}
	if size >= hugeFrom {
		_ = unix.Madvise(memory, advice) // only a hint
	}
	runtime.AddCleanup(owner, func(memory []byte) { _ = unix.Munmap(memory) }, memory)
	return unsafe.Slice((*T)(unsafe.Pointer(&memory[0])), n)
}
