package chunkd

import (
	"cmp"
	"sort"

	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/layout"
)

// This file divides a chunk server's memory between its caches and buffers, in proportion to
// its drives, and reads the machine and drive limits from which the defaults are derived.

const (
	mib = 1 << 20
	// heapFactor is what a byte on the Go heap costs, because the heap doubles between collections.
	heapFactor = 2
	// minCache is the smallest default for a checksum or index cache.
	minCache = 8 * mib
	// minPayloads holds two of the longest payloads; maxPayloads is ample for one drive.
	minPayloads, maxPayloads = 32 * mib, 256 * mib
	// minDefault is the smallest default for Memory.
	minDefault = 512 * mib
	// dataPerChecksumByte is the number of data bytes that one byte of the checksum cache covers: an entry
	// for 64 KiB takes 208 bytes.
	dataPerChecksumByte = 315
	// dataPerIndexByte is the number of data bytes per byte of index cache. That is enough for the index
	// blocks of Pebble's tables, though not for the stripe headers.
	dataPerIndexByte = 16 << 10
	// fileBytes is the heap that an open data file takes. A drive is expected to hold a file for
	// every dataPerFile bytes.
	fileBytes, dataPerFile = 1 << 10, 16 * mib
	// fileDescriptors is the number of descriptors that an open data file uses.
	fileDescriptors = 2
)

// memorySettings are the operator's choices, in bytes. Zero stands for a default.
type memorySettings struct {
	Memory        int64
	Payloads      int64
	ReadCache     int64 // a negative value means none
	ChecksumCache int64 // for each device
	IndexCache    int64 // for each device
}

// memoryPlan is how the memory is divided, in bytes.
type memoryPlan struct {
	Memory    int64 // the total
	Payloads  int64
	ReadCache int64
	Devices   []sizedDevice
	Reduced   bool // some defaults are smaller than usual, to fit the settings
}

// sizedDevice is one device's part of a memoryPlan.
type sizedDevice struct {
	ChecksumCache, IndexCache int64
	OpenFiles                 int // file descriptors that the device can use and has enough memory for
}

// divideMemory makes the plan for drives of the given capacities. usable is the memory that the server may use by
// default, see usableMemory.
//
// Explicit settings always take precedence over defaults: the default total grows to hold the configured
// parts, and the default parts shrink to fit a configured total. The error is InvalidArgument if even the
// smallest defaults do not fit. That does not depend on the capacities.
func divideMemory(s memorySettings, usable int64, capacities []int64) (memoryPlan, error) {
	memory := cmp.Or(s.Memory, max(usable, minDefault))
	p, need := divide(s, memory, memory, capacities)
	if s.Memory == 0 || need <= memory {
		p.Memory = max(memory, need)
		return p, nil
	}
	if _, least := divide(s, memory, 0, capacities); least > memory {
		return memoryPlan{}, errs.New(errs.InvalidArgument, "divide memory", "the buffers and caches for %s need %d MiB, and the limit is %d MiB",
			layout.CountText(len(capacities), "device", "devices"), (least+mib-1)/mib, memory/mib).
			WithHint("raise --memory, or lower --read-cache, --checksum-cache or --index-cache")
	}
	// Find the largest memory size, in whole MiB, whose default parts still fit, and use those defaults.
	basisMiB := sort.Search(int(memory/mib), func(n int) bool {
		_, need := divide(s, memory, int64(n+1)*mib, capacities)
		return need > memory
	})
	p, _ = divide(s, memory, int64(basisMiB)*mib, capacities)
	p.Reduced = true
	return p, nil
}

// divide returns a plan for memory, and the sum of its parts. The default parts are sized as if the
// memory were basis, except for the read cache, which gets the rest.
func divide(s memorySettings, memory, basis int64, capacities []int64) (memoryPlan, int64) {
	p := memoryPlan{Memory: memory}
	drives := int64(len(capacities))
	p.Payloads = cmp.Or(s.Payloads, max(minPayloads, min(basis/8, drives*maxPayloads)))
	taken, share := heapFactor*p.Payloads, basis/max(drives, 1)
	for _, capacity := range capacities {
		files := min(capacity/dataPerFile, share/64/fileBytes)
		d := sizedDevice{
			ChecksumCache: cmp.Or(s.ChecksumCache, max(minCache, min(capacity/dataPerChecksumByte*5/4, share/4))),
			IndexCache:    cmp.Or(s.IndexCache, max(minCache, min(capacity/dataPerIndexByte, share/32))),
			OpenFiles:     store.MostFiles + fileDescriptors*int(files),
		}
		taken += d.ChecksumCache + heapFactor*(d.IndexCache+files*fileBytes+store.BufferBytes)
		p.Devices = append(p.Devices, d)
	}
	p.ReadCache = max(0, cmp.Or(s.ReadCache, p.Memory-taken))
	return p, taken + p.ReadCache
}
