package connection

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"strake/files"
	"strake/files/coherence"
	"strake/files/namecache"
	"strake/files/names"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/filespb"
)

// Config configures New. All fields but RecordSession and Without are required.
type Config struct {
	RT    task.Runtime
	Log   *slog.Logger
	Cell  files.Cell
	Name  layout.VolumeName
	Owner string // names the node in messages
	// Features are those that the node honors.
	Features files.Features
	// RecordSession gets each session, so that the next process can end it after a crash.
	RecordSession func(files.Session)
	// Lost is called under mu when a session has ended.
	Lost func(why error)
	// Lapsed lists the advisory locks that the next session should reclaim. Reclaimed gets the locks that
	// were reclaimed, before any call can use the new session. Both are called under mu.
	Lapsed    func() []*filespb.LockedFile
	Reclaimed func(kept []*filespb.LockedFile)
	// MayChange can refuse a program's request to change a file or a name.
	MayChange func(ctx context.Context) error
	// Without is a rule that a simulation disables.
	Without coherence.Rule
}

// Conn is a node's connection to its name server. It is safe for concurrent use.
type Conn struct {
	cfg    Config
	server *nameClient
	// These do not change once the node is open.
	shared bool        // the node shares its locks
	index  *names.View // answers the calls instead of the name server; nil for a live file system

	connecting *task.Semaphore // held while a session is opened
	slots      *task.Semaphore // counts the numbered requests in flight

	mu        *sync.Mutex   // guards all below
	session   files.Session // 0 while the node has none
	former    files.Session // the previous session while the node has none, or 0
	renewedAt time.Time     // the start of the last call that opened or renewed the session
	gone      error         // set permanently once the file system has been removed

	lastNumber uint64   // the number of the last numbered request
	ownChanges uint64   // counts the numbered requests that have ended
	freeSlots  []uint32 // the slots without a request in flight

	clock files.Clock         // the highest in any reply
	marks map[files.Clock]int // counts the calls in flight by the clock at their start; see Mark

	cache namecache.Cache
	usage Usage // as of the newest reply
	// balances has the last balance of each directory's quota that DirectoryBalance has returned.
	balances map[files.Project]*filespb.Balance
}

// New returns a Conn that has no session yet.
func New(cfg Config, mu *sync.Mutex, info *filespb.FileSystem) *Conn {
	c := &Conn{
		cfg:        cfg,
		connecting: task.NewSemaphore(cfg.RT, 1),
		slots:      task.NewSemaphore(cfg.RT, files.Slots),
		mu:         mu,
		cache:      namecache.Cache{Without: cfg.Without, Evicts: info.Cache},
		balances:   map[files.Project]*filespb.Balance{},
		marks:      map[files.Clock]int{},
	}
	for slot := range uint32(files.Slots) {
		c.freeSlots = append(c.freeSlots, slot)
	}
	c.server = newNameClient(nameClientConfig{
		RT: cfg.RT, Log: cfg.Log, Cell: cfg.Cell, Name: cfg.Name, ID: info.Id, Features: cfg.Features, Served: c.wasServed, Gone: c.noteGone,
	}, info.Server)
	c.server.learnFormat(info.Format)
	return c
}

// UseIndex makes an index in the node's memory answer all calls. It must precede the first call.
func (c *Conn) UseIndex(index *names.View) { c.index = index }

// ReadOnly reports whether UseIndex was called.
func (c *Conn) ReadOnly() bool { return c.index != nil }

// SharesLocks reports whether the node shares its locks.
func (c *Conn) SharesLocks() bool { return c.shared }

// Gone reports whether the file system is known to be removed. The caller holds mu.
func (c *Conn) Gone() bool { return c.gone != nil }

// noteGone records that the file system has been removed.
func (c *Conn) noteGone(why error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.gone = why
	c.loseSession(why)
	c.cfg.Reclaimed(nil)
}

func (c *Conn) wasServed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.clock != 0
}
