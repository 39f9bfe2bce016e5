package filestress

import (
	"fmt"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
)

// This file recognizes the kernel's known anomalies, which the check of contents accepts. As in history.go,
// a cell is a 1 KiB unit of a file, and a stamp is the unique value with which a write fills its cells. A
// store is a write through a shared mapping.

// KernelSince reports whether the kernel is at least version major.minor.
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
// puts an append into the page cache at its cached file size, where the node's reads can find it until the
// mount has corrected that.
func mapsDirectFiles() bool { return KernelSince(6, 6) }

// kernelEffects returns the ways in which this kernel can change the data of a write before a mount
// gets it.
func kernelEffects() []excuse {
	effects := []excuse{carriedStore, cutWrite}
	if kernelZeroesWrites() {
		effects = append(effects, zeroedWrite)
	}
	return effects
}

// kernelZeroesWrites reports whether the kernel has a bug that no FUSE file system can work around, and that
// go-fuse's loopback example shows too. Since Linux 6.17, the write-back of a mapped page zeroes the page past
// the end of the file. A write that extends the file has by then put its data there, but not yet raised the size.
func kernelZeroesWrites() bool { return KernelSince(6, 17) }

// mayBeZeroed reports whether the bug described at kernelZeroesWrites can have hit a cell of a write. The
// cell must have been past the end of the file, in a page that a mapping on the same node had made dirty.
func (f *file) mayBeZeroed(write *change, cell int) bool {
	if !slices.Contains(f.allowed, zeroedWrite) || write.Kind != writeCells && write.Kind != appendCells {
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
	if !slices.Contains(f.allowed, carriedStore) || write.Kind != writeCells {
		return false
	}
	return slices.ContainsFunc(f.changes, func(store change) bool {
		stored, touches := store.stampOf(cell)
		concurrent := store.by.Node == write.by.Node && store.Time.overlaps(write.Time)
		return store.Kind == storeMapped && touches && stored == stamp && concurrent
	})
}

// mayBeCut reports whether the kernel can have zeroed a cell of a write when it learned of a smaller
// size. Another node must have shortened the file since the writer's open, the file must have ended
// before the cell and within its page, and another process of the writer's node must have been in a call.
func (f *file) mayBeCut(write *change, cell int) bool {
	if !slices.Contains(f.allowed, cutWrite) || write.Kind != writeCells {
		return false
	}
	shortened := slices.ContainsFunc(f.changes, func(c change) bool {
		unseen := span{c.Time.Start, c.published}.overlaps(span{write.by.Open.Start, write.Time.End})
		return c.Kind == truncate && c.by.Node != write.by.Node && c.Cell <= cell && unseen
	})
	accompanied := slices.ContainsFunc(f.sessions, func(s *session) bool {
		inCall := s.Open.overlaps(write.Time) || slices.ContainsFunc(s.Accesses, func(a access) bool { return a.Time.overlaps(write.Time) })
		return s.Node == write.by.Node && s.Worker != write.by.Worker && inCall
	})
	if !shortened || !accompanied {
		return false
	}
	before, cellsPerPage := view{f, write.by, write.access}, os.Getpagesize()/cellBytes
	for size := cell; size%cellsPerPage != 0; size-- {
		if before.checkSize(size) == "" {
			return true
		}
	}
	return false
}
