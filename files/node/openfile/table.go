package openfile

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"strake/files"
	"strake/files/node/advisory"
	"strake/files/node/attrs"
	"strake/files/node/blockio"
	"strake/files/node/connection"
	"strake/files/node/suspended"
	"strake/files/node/tasks"
	"strake/files/node/volumes"
	"strake/files/node/writebuf"
	"strake/files/quota"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/filespb"
)

// Config configures New. All fields but IsCache, MaxOpen, SaveLog and SaveLocks are required.
type Config struct {
	RT      task.Runtime
	Log     *slog.Logger
	Name    layout.VolumeName
	IsCache bool // the file system is a cache, which evicts files
	// MaxOpen, PageSize, SaveLog and SaveLocks are as in node.Config.
	MaxOpen   int
	PageSize  int
	SaveLog   func(inode files.Inode, log []byte, saved int)
	SaveLocks func(inode files.Inode, l *suspended.Locks)

	Tasks   *tasks.Group
	Conn    *connection.Conn
	Volumes *volumes.Pool
	Blocks  *blockio.IO
	Flights *writebuf.Window // counts the writes in flight
	Wake    chan struct{}    // asks for an early heartbeat
}

// Table holds the files that a node has open. It is safe for concurrent use.
type Table struct {
	Config
	ctx      context.Context // the context of the tasks
	adoption *adoption       // nil except between BeginAdoption and FinishAdoption

	reporting  *task.Semaphore // held while a ReportGrowth is in flight
	bigBuffers writebuf.Quota
	logBytes   atomic.Int64 // the data in all redo logs

	mu     *sync.Mutex // guards all below
	files  map[files.Inode]*file
	recent map[files.Inode]lookedUp // the lookups that may serve an open; see recentAge
	// committed holds the results of the node's own commits, for as long as a call that began before one is in flight.
	// The reply to such a call may be older than the commit, and arrive after the file is closed.
	committed map[files.Inode]attrs.Attr
	// lockedAt likewise has the clocks of the write locks that the node has taken during creations. The reply to a
	// creation may arrive after another program has found the file and changed it.
	lockedAt map[files.Inode]files.Clock

	// lostLockHolders lists the programs that have lost an exclusive lock. The slice is replaced and never changed,
	// so a reader may keep it after releasing mu.
	lostLockHolders []advisory.Program
	creating        int // counts the calls in flight that may create an inode
	users           users

	growth      int64 // the blocks by which open files have grown since their commits
	allowance   quota.Allowance
	room        roomTaken
	hasReported bool   // the name server may have a report that lists files
	generations uint64 // the last generation that a file was given
}

// New returns an empty Table.
func New(cfg Config, mu *sync.Mutex) *Table {
	return &Table{
		Config:    cfg,
		ctx:       cfg.Tasks.Context(),
		lockedAt:  map[files.Inode]files.Clock{},
		reporting: task.NewSemaphore(cfg.RT, 1),
		mu:        mu,
		files:     map[files.Inode]*file{},
		recent:    map[files.Inode]lookedUp{},
		committed: map[files.Inode]attrs.Attr{},
	}
}

// CommitForClose commits the files that are still open when the node is closed.
func (t *Table) CommitForClose(ctx context.Context) (err error) {
	// In a cache, a file that is still open is not complete. During an adoption, its changes may depend
	// on a lost lock.
	if !t.IsCache && t.adoption == nil {
		for _, f := range t.openFiles() {
			err = errors.Join(err, f.commitAndWait(ctx, filespb.Commit_WRITING))
		}
	}
	return err
}

func (t *Table) openFiles() []*file {
	t.mu.Lock()
	defer t.mu.Unlock()
	return sortedValues(t.files)
}

// sortedValues returns the values in key order, so that map iteration order cannot affect the simulation.
func sortedValues[K cmp.Ordered, V any](m map[K]V) []V {
	list := make([]V, 0, len(m))
	for _, key := range slices.Sorted(maps.Keys(m)) {
		list = append(list, m[key])
	}
	return list
}
