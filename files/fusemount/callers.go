package fusemount

import (
	"sync"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/internal/call"
)

// callerAge is how long a thread's process is remembered. Linux hands thread IDs out in a cycle, which
// takes longer than this.
const callerAge = 100 * time.Millisecond

// callers finds the processes of the threads that change files. A request names only its thread, which
// may have exited when the mount needs to know which process made a change.
type callers struct {
	mu        sync.Mutex        // guards all below
	processes map[uint32]uint32 // by thread
	since     time.Time         // when processes was empty
}

// identify returns the caller of a request that has not been answered.
func (c *callers) identify(in *fuse.InHeader) call.Caller {
	id := call.Caller{Thread: in.Pid, Request: in.Unique}
	switch in.Opcode {
	case opWrite, opSetAttr, opFallocate:
		id.Process = c.processOf(in.Pid)
	}
	return id
}

func (c *callers) processOf(thread uint32) uint32 {
	c.mu.Lock()
	if time.Since(c.since) > callerAge {
		c.processes, c.since = map[uint32]uint32{}, time.Now()
	}
	processes := c.processes
	process, known := processes[thread]
	c.mu.Unlock()
	if known {
		return process
	}
	process = ProcessOf(thread)
	c.mu.Lock()
	defer c.mu.Unlock()
	processes[thread] = process
	return process
}
