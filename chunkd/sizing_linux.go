package chunkd

import (
	"io/fs"

	"strake/internal/membudget"
)

// The default queue depth stays within these bounds. The scheduler finds the best depth below it.
const minDepth, maxDepth = 64, 512

// usableMemory is what a server takes by default: an eighth of the machine's memory, or half the
// limit of its control group if that is less. root is the machine's root directory.
func usableMemory(root fs.FS) int64 {
	return min(membudget.MachineMemory(root)/8, membudget.GroupLimit(root)/2)
}

// availableMemory is the most that a process can take, or 0 if that is unknown.
func availableMemory(root fs.FS) int64 {
	return min(membudget.MachineMemory(root), membudget.GroupLimit(root))
}

// queueDepth returns the default queue depth for a disk. requests is the length of the disk's request queue
// in the kernel, or 0 if it is unknown.
func queueDepth(requests int) int { return min(max(requests, minDepth), maxDepth) }
