package sizing

import (
	"fmt"
	"io/fs"
	"math"
	"path"
	"strconv"
	"strings"
)

// The default queue depth stays within these bounds. The scheduler finds the best depth below it.
const leastDepth, mostDepth = 64, 512

// UsableMemory is what a server takes by default: an eighth of the machine's memory, or half the
// limit of its control group if that is less. root is the machine's root directory.
func UsableMemory(root fs.FS) int64 {
	return min(machineMemory(root)/8, groupLimit(root)/2)
}

// AvailableMemory is the most that a process can take, or 0 if that is unknown.
func AvailableMemory(root fs.FS) int64 { return min(machineMemory(root), groupLimit(root)) }

func machineMemory(root fs.FS) (bytes int64) {
	info, _ := fs.ReadFile(root, "proc/meminfo")
	if _, err := fmt.Sscanf(string(info), "MemTotal: %d kB", &bytes); err != nil {
		return 0
	}
	return bytes << 10
}

// groupLimit is the lowest memory limit of the process's control group and its parents.
func groupLimit(root fs.FS) int64 {
	lowest := int64(math.MaxInt64)
	limits := []string{"sys/fs/cgroup/memory/memory.limit_in_bytes"} // version 1, as a container sees it
	groups, _ := fs.ReadFile(root, "proc/self/cgroup")
	for line := range strings.Lines(string(groups)) {
		if group, ok := strings.CutPrefix(strings.TrimSpace(line), "0::/"); ok {
			for ; group != "" && group != "."; group = path.Dir(group) {
				limits = append(limits, path.Join("sys/fs/cgroup", group, "memory.max"))
			}
			limits = append(limits, "sys/fs/cgroup/memory.max")
		}
	}
	for _, name := range limits {
		if limit, ok := readNumber(root, name); ok {
			lowest = min(lowest, limit)
		}
	}
	return lowest
}

// QueueDepth is the default depth for a disk for which the kernel queues some requests, or 0 if that is unknown.
func QueueDepth(requests int) int { return min(max(requests, leastDepth), mostDepth) }

func readNumber(root fs.FS, name string) (int64, bool) {
	text, err := fs.ReadFile(root, name)
	if err != nil {
		return 0, false
	}
	n, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	return n, err == nil
}
