package worker

import (
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// prefaultRun bounds the contiguous memory that Prefault leaves free. It is smaller than a huge page.
const prefaultRun = 1 << 20

// Prefault faults in the memory that will back emulated devices before they are measured, if dir is on tmpfs.
// It covers n bytes, or half of the free memory if that is less. The host of a virtual machine may supply a
// page only on first touch, which costs ten times the CPU time of writing to it, and may reclaim huge pages
// that are entirely free. Prefault therefore touches the memory and frees all but one page of every
// prefaultRun bytes. Calling release frees the rest. Prefault is best effort: without it, the results are
// only noisier.
func Prefault(dir string, n int64) (release func()) {
	var fs unix.Statfs_t
	var machine unix.Sysinfo_t
	if unix.Statfs(dir, &fs) != nil || fs.Type != unix.TMPFS_MAGIC || unix.Sysinfo(&machine) != nil {
		return func() {}
	}
	n = min(n, int64(machine.Freeram)*int64(machine.Unit)/2) &^ (prefaultRun - 1)
	memory, err := unix.Mmap(-1, 0, int(n), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_POPULATE)
	if err != nil {
		return func() {}
	}
	for run := range slices.Chunk(memory, prefaultRun) {
		_ = unix.Madvise(run[os.Getpagesize():], unix.MADV_DONTNEED)
	}
	return func() { _ = unix.Munmap(memory) }
}
