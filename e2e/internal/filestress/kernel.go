package filestress

import (
	"fmt"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
)

// KernelSince reports whether the kernel is at least of some version.
func KernelSince(major, minor int) bool {
	return slices.Compare(kernelVersion(), []int{major, minor}) >= 0
}

var kernelVersion = sync.OnceValue(func() []int {
	var name unix.Utsname
	var major, minor int
	_ = unix.Uname(&name) // it fails only for a bad address
	_, _ = fmt.Sscanf(unix.ByteSliceToString(name.Release[:]), "%d.%d", &major, &minor)
	return []int{major, minor}
})

// mapsDirectFiles reports whether a mount can give direct I/O to the descriptors of a file that gets appends. Otherwise the kernel
// puts an append into its pages at the size that it holds, where the node's reads can find it until the mount has corrected that.
func mapsDirectFiles() bool { return KernelSince(6, 6) }

// kernelZeroesWrites reports whether the kernel has a fault that no FUSE file system can work around, and that
// go-fuse's loopback example shows too. Since Linux 6.17, the write-back of a mapped page zeroes the page past
// the end of the file. A write that extends the file has by then put its data there, but not yet raised the size.
func kernelZeroesWrites() bool { return KernelSince(6, 17) }

// mayBeZeroed reports whether that fault can have hit a cell of a write. The cell must have been past the end of the
// file, in a page that a mapping on the same node had made dirty.
func (f *file) mayBeZeroed(write *change, cell int) bool {
	if !f.zeroesWrites || write.Kind != writeCells && write.Kind != appendCells {
		return false
	}
	cellsPerPage := os.Getpagesize() / cellBytes
	dirty := slices.ContainsFunc(f.changes, func(store change) bool {
		samePage := store.by.Node == write.by.Node && store.Cell/cellsPerPage == cell/cellsPerPage
		return store.Kind == storeMapped && samePage && write.Time.overlaps(span{store.Time.Start, store.published})
	})
	return dirty && view{f, write.by, write.access}.checkPresence(cell, absent) == ""
}

// mayCarry reports whether a write can have reached the mount with a store's stamp in place of its
// own. The kernel copies a write into its page, and later sends it from there. A mapping on the same
// node must have stored into that very cell in between, which the mount cannot see.
func (f *file) mayCarry(write *change, cell int, stamp uint64) bool {
	if !f.carriesStores || write.Kind != writeCells {
		return false
	}
	return slices.ContainsFunc(f.changes, func(store change) bool {
		stored, touches := store.stampOf(cell)
		concurrent := store.by.Node == write.by.Node && store.Time.overlaps(write.Time)
		return store.Kind == storeMapped && touches && stored == stamp && concurrent
	})
}
