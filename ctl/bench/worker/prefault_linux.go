package worker

import (
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// prefaultRun is the most memory in one piece that prefault leaves free: less than a
// huge page.
const prefaultRun = 1 << 20

// Prefault makes the medium of emulated devices before they are measured, if dir is in
// memory: n bytes, at most half of what is free. The host of a virtual machine may supply
// memory at its first touch, for ten times the processor time of a write to it, and take
// whole free huge pages back. So the memory is touched, and freed but for one page in each
// run, which release frees. It does what it can: without it figures are only noisier.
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
