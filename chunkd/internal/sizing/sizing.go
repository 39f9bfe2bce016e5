package sizing

import (
	"cmp"
	"math"

	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/layout"
)

const (
	mib = 1 << 20
	// heapFactor is what a byte on the Go heap costs, because the heap doubles between collections.
	heapFactor = 2
	// leastCache is the smallest default for a checksum or index cache.
	leastCache = 8 * mib
	// leastPayloads holds two of the longest payloads; mostPayloads is ample for one drive.
	leastPayloads, mostPayloads = 32 * mib, 256 * mib
	// leastDefault is the smallest default for Memory.
	leastDefault = 512 * mib
	// dataPerChecksumByte is the data that one byte of the checksum cache covers: an entry for 64 KiB
	// takes 208 bytes.
	dataPerChecksumByte = 315
	// dataPerIndexByte is the data for which the index cache gets one byte: enough for the index
	// blocks of the index's tables, though not for the stripe headers.
	dataPerIndexByte = 16 << 10
	// fileBytes is the heap that an open data file takes. A drive is expected to hold a file for
	// every dataPerFile bytes.
	fileBytes, dataPerFile = 1 << 10, 16 * mib
	// fileDescriptors is what an open data file takes.
	fileDescriptors = 2
)

// Settings are the operator's choices, in bytes. Zero stands for a default.
type Settings struct {
	Memory        int64
	Payloads      int64
	ReadCache     int64 // negative: none
	ChecksumCache int64 // for each device
	IndexCache    int64 // for each device
}

// Plan is how the memory is divided, in bytes.
type Plan struct {
	Memory    int64 // the whole
	Payloads  int64
	ReadCache int64
	Devices   []Device
}

// Device is one device's part of a Plan.
type Device struct {
	ChecksumCache, IndexCache int64
	OpenFiles                 int // descriptors that it has a use and the memory for
}

// Divide makes the plan for drives of the given capacities. usable is what the server may take by
// default, see UsableMemory. Error: InvalidArgument if the parts exceed Settings.Memory.
func Divide(s Settings, usable int64, capacities []int64) (Plan, error) {
	p, need := divide(s, usable, capacities)
	if s.Memory == 0 || need <= s.Memory {
		p.Memory = max(p.Memory, need)
		return p, nil
	}
	limit := s.Memory
	for need > s.Memory && need < math.MaxInt64/2 { // the parts grow with the whole, but more slowly
		s.Memory = (need + mib - 1) / mib * mib
		_, need = divide(s, usable, capacities)
	}
	return Plan{}, errs.New(errs.InvalidArgument, "divide memory", "the buffers and caches for %s need %d MiB, and the limit is %d MiB",
		layout.CountText(len(capacities), "device", "devices"), max(s.Memory, need)/mib, limit/mib).
		WithHint("raise --memory, or lower --read-cache, --checksum-cache or --index-cache")
}

// divide returns the plan and the sum of its parts.
func divide(s Settings, usable int64, capacities []int64) (Plan, int64) {
	p := Plan{Memory: cmp.Or(s.Memory, max(usable, leastDefault))}
	drives := int64(len(capacities))
	p.Payloads = cmp.Or(s.Payloads, max(leastPayloads, min(p.Memory/8, drives*mostPayloads)))
	taken, share := heapFactor*p.Payloads, p.Memory/max(drives, 1)
	for _, capacity := range capacities {
		files := min(capacity/dataPerFile, share/64/fileBytes)
		d := Device{
			ChecksumCache: cmp.Or(s.ChecksumCache, max(leastCache, min(capacity/dataPerChecksumByte*5/4, share/4))),
			IndexCache:    cmp.Or(s.IndexCache, max(leastCache, min(capacity/dataPerIndexByte, share/32))),
			OpenFiles:     store.MostFiles + fileDescriptors*int(files),
		}
		taken += d.ChecksumCache + heapFactor*(d.IndexCache+files*fileBytes+store.BufferBytes)
		p.Devices = append(p.Devices, d)
	}
	p.ReadCache = max(0, cmp.Or(s.ReadCache, p.Memory-taken))
	return p, taken + p.ReadCache
}
