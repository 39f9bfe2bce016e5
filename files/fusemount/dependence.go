package fusemount

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/prometheus/procfs"
)

// A mount must need nothing from itself in order to serve, restart or end, because no process
// answers it at those times. This file has the two ways to detect such a dependency.

// maxLinks is how many symbolic links Linux follows in one path.
const maxLinks = 40

// PassesThrough reports whether an absolute path leads into or through the mount with a device
// number, or one of its bind mounts. It follows symbolic links, but never asks that mount.
func PassesThrough(path, device string) bool {
	table, _ := procfs.GetMounts() // There may be no /proc.
	points := map[string]bool{}
	for _, m := range table {
		if m.MajorMinorVer == device {
			points[Unescape(m.MountPoint)] = true
		}
	}
	return passesAny(path, points)
}

func passesAny(path string, points map[string]bool) bool {
	at, links := "/", 0
	for rest := strings.Split(path, "/"); len(rest) > 0 && links <= maxLinks; {
		next := filepath.Join(at, rest[0])
		rest = rest[1:]
		if points[next] {
			return true
		}
		target, err := os.Readlink(next)
		if err != nil {
			at = next
			continue
		}
		links++
		rest = append(strings.Split(target, "/"), rest...)
		if filepath.IsAbs(target) {
			at = "/"
		}
	}
	return false
}

// Serves is PassesThrough for the connection's own mount. c may be nil.
func (c *Connection) Serves(path string) bool { return c != nil && PassesThrough(path, c.entry.Device) }

// UsedByChildDuring runs a function, and reports whether a child of this process has sent the mount
// a request meanwhile. Only one call may be in progress.
func (c *Connection) UsedByChildDuring(run func()) bool {
	watch := &childWatch{}
	c.server.children.Store(watch)
	defer c.server.children.Store(nil)
	run()
	return watch.found.Load()
}

// childWatch looks for the requests of this process's children.
type childWatch struct {
	seen  sync.Map // has the IDs of the threads that were looked at
	found atomic.Bool
}

// note checks whether a thread belongs to a child. The thread's request must not be answered yet. w may be nil.
func (w *childWatch) note(thread uint32) {
	if w == nil {
		return
	}
	_, known := w.seen.LoadOrStore(thread, true)
	if !known && numberIn(statusOf(thread), "PPid") == uint32(os.Getpid()) {
		w.found.Store(true)
	}
}
