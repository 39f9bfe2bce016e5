package membudget

import (
	"fmt"
	"io/fs"
	"math"
	"path"
	"strconv"
	"strings"
)

// MachineMemory returns the memory of the machine whose root directory is root, or 0 if that is unknown.
func MachineMemory(root fs.FS) (bytes int64) {
	info, _ := fs.ReadFile(root, "proc/meminfo")
	if _, err := fmt.Sscanf(string(info), "MemTotal: %d kB", &bytes); err != nil {
		return 0
	}
	return bytes << 10
}

// GroupLimit is the lowest memory limit of the process's control group and its parents.
func GroupLimit(root fs.FS) int64 {
	lowest := int64(math.MaxInt64)
	limits := inGroupAndParents("sys/fs/cgroup/memory", "/", "memory.limit_in_bytes") // version 1, as a container sees it
	groups, _ := fs.ReadFile(root, "proc/self/cgroup")
	for line := range strings.Lines(string(groups)) {
		line = strings.TrimSpace(line)
		if group, ok := strings.CutPrefix(line, "0::"); ok {
			limits = append(limits, inGroupAndParents("sys/fs/cgroup", group, "memory.max")...)
		} else if _, group, ok := strings.Cut(line, ":memory:"); ok {
			limits = append(limits, inGroupAndParents("sys/fs/cgroup/memory", group, "memory.limit_in_bytes")...)
		}
	}
	for _, name := range limits {
		if limit, ok := readNumber(root, name); ok {
			lowest = min(lowest, limit)
		}
	}
	return lowest
}

// inGroupAndParents returns the paths of a file in a control group and in all above it.
func inGroupAndParents(hierarchy, group, file string) (paths []string) {
	for group = path.Join("/", group); group != "/"; group = path.Dir(group) {
		paths = append(paths, path.Join(hierarchy, group, file))
	}
	return append(paths, path.Join(hierarchy, file))
}

func readNumber(root fs.FS, name string) (int64, bool) {
	text, err := fs.ReadFile(root, name)
	if err != nil {
		return 0, false
	}
	n, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	return n, err == nil
}
