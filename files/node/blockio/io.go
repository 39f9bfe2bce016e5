package blockio

import (
	"sync"
	"time"

	"strake/files/node/connection"
	"strake/files/node/tasks"
	"strake/files/node/volumes"
)

// Config configures New. All fields but Cache and Evicts are required.
type Config struct {
	Tasks   *tasks.Group
	Conn    *connection.Conn
	Volumes *volumes.Pool
	Cache   Cache
	// Evicts says that the file system itself is a cache. Its reads use neither Cache nor the cache of neighbors.
	Evicts bool
}

// IO reads and writes the data of one node. It is safe for concurrent use.
type IO struct {
	cfg       Config
	neighbors *neighborCache

	mu        *sync.Mutex // the node's; guards the fields below
	evictedAt time.Time   // when the node last asked a cache to evict
	// overdrafts counts the writes that are using the margin, and overdrawnUntil is when the leader's last permission
	// ends. refusal is the error that has made them ask for it.
	overdrafts     int
	overdrawnUntil time.Time
	refusal        error
}

// New returns an IO.
func New(cfg Config, mu *sync.Mutex) *IO {
	return &IO{cfg: cfg, neighbors: newNeighborCache(cfg.Tasks.RT, cfg.Volumes.With), mu: mu}
}

// Trim frees the memory that reads no longer use.
func (b *IO) Trim(now time.Time) { b.neighbors.Trim(now) }
