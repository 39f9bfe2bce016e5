package agent

import (
	"maps"
	"sync"

	"github.com/prometheus/procfs"

	"strake/internal/layout"
)

// loads remembers which processes have loaded a checkpoint of which run, because they may go back to an
// earlier step. It outlives their connections, since a load and a save each use one of their own.
type loads struct {
	mu   sync.Mutex
	done map[load]bool // guarded by mu
}

type load struct {
	pid     int32
	started uint64 // distinguishes the processes that have had this pid
	run     layout.VolumeName
}

// startOf returns when a process started, or 0 if it has ended or the agent cannot see it.
func startOf(pid int32) uint64 {
	process, err := procfs.NewProc(int(pid))
	if err != nil {
		return 0
	}
	stat, _ := process.Stat() // it is zero after a failure
	return stat.Starttime
}

func (c *session) loadOf(run string) (l load, ok bool) {
	name, err := layout.ParseVolumeNameIn(c.cell.Tenant(), run)
	l = load{pid: c.peer.pid, started: startOf(c.peer.pid), run: name}
	return l, err == nil && l.started != 0
}

// add records a load by a session's process, and forgets the processes that have ended.
func (l *loads) add(c *session, run string) {
	added, ok := c.loadOf(run)
	l.mu.Lock()
	defer l.mu.Unlock()
	if !ok || l.done[added] {
		return
	}
	if l.done == nil {
		l.done = map[load]bool{}
	}
	maps.DeleteFunc(l.done, func(old load, _ bool) bool { return startOf(old.pid) != old.started })
	l.done[added] = true
}

func (l *loads) has(c *session, run string) bool {
	wanted, ok := c.loadOf(run)
	l.mu.Lock()
	defer l.mu.Unlock()
	return ok && l.done[wanted]
}
