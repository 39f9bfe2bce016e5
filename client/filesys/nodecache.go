package filesys

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"strake/client"
	"strake/files/node"
	"strake/internal/errs"
	wire "strake/proto/agent"
	"strake/proto/agent/agentclient"
	"strake/proto/filespb"
)

// This file reads the data of a file system through the cache of the node's agent. The node has its own
// connection to the cell, so it never waits for an agent. While the agent is missing or failing, the node reads from
// the cell.

const (
	// maxLanes covers the requests that the read-ahead of a mount has in flight.
	maxLanes = 16
	// bufferBytes is the most that the kernel asks of a mount at once.
	bufferBytes = 1 << 20
	// readTimeout is how long the agent may take for a read. The agent's timeout for its own drive is 2 s.
	readTimeout = 5 * time.Second
	// retryAfter is how long to wait before retrying an agent that is missing, has no cache, or has failed.
	retryAfter = 10 * time.Second
)

// nodeCache implements node.Cache. It is safe for concurrent use.
type nodeCache struct {
	cell  *client.Cell
	agent agentclient.Options
	log   *slog.Logger
	reads chan struct{} // has one element for each read in progress

	mu      sync.Mutex // guards all below
	id      uint64     // the file system's ID; 0 until Start
	idle    []*lane
	retryAt time.Time
	working bool // the last request has reached the agent's cache
}

// lane is a connection to the agent, with the file system's data open and a buffer registered.
type lane struct {
	conn   *agentclient.Conn
	handle wire.Handle
	buffer *agentclient.Buffer
}

// newNodeCache returns a nodeCache that is not started. The caller must close it.
func newNodeCache(cell *client.Cell, o agentclient.Options, log *slog.Logger) *nodeCache {
	return &nodeCache{cell: cell, agent: o, log: log, reads: make(chan struct{}, maxLanes)}
}

// Start looks for the agent, once the file system is open. It must come before the first read.
func (c *nodeCache) Start(ctx context.Context, fileSystem uint64) {
	c.mu.Lock()
	c.id = fileSystem
	c.mu.Unlock()
	_ = c.withLane(ctx, func(context.Context, *lane) error { return nil }) // Working reports the result.
}

// Working reports whether the last attempt to reach the agent's cache has succeeded.
func (c *nodeCache) Working() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.working
}

// Read implements node.Cache.
func (c *nodeCache) Read(ctx context.Context, at node.Stored, p []byte) bool {
	for len(p) > 0 {
		n := min(len(p), bufferBytes)
		err := c.withLane(ctx, func(ctx context.Context, l *lane) error { return l.read(ctx, at, p[:n]) })
		if err != nil {
			return false
		}
		p = p[n:]
		at.Offset += int64(n)
	}
	return true
}

func (l *lane) read(ctx context.Context, at node.Stored, p []byte) error {
	err := l.conn.Call(ctx, "fs.read_data", wire.ReadData{Handle: l.handle.Handle, Buffer: l.buffer.Number, Volume: uint64(at.Volume),
		Epoch: at.Flushed.Epoch, Seq: at.Flushed.Seq, Offset: at.Offset, Length: uint64(len(p))}, nil)
	if err == nil {
		copy(p, l.buffer.Bytes)
	}
	return err
}

var errBackingOff = errors.New("the agent is left alone for now")

// withLane runs a request on an idle lane, or on a new one.
func (c *nodeCache) withLane(ctx context.Context, request func(context.Context, *lane) error) error {
	select {
	case c.reads <- struct{}{}:
		defer func() { <-c.reads }()
	case <-ctx.Done():
		return ctx.Err()
	}
	l, id, err := c.take()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	if l == nil {
		if l, err = c.connect(ctx, id); err != nil {
			c.fail(err)
			return err
		}
	}
	err = request(ctx, l)
	if kind := errs.KindOf(err); err == nil || kind == errs.OutOfRange || kind == errs.NotFound { // These errors mean discarded blocks.
		c.put(l)
		return err
	}
	l.close()
	c.fail(err)
	return err
}

// take returns an idle lane, or nil if there is none, and the ID of the file system.
func (c *nodeCache) take() (l *lane, id uint64, _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Now().Before(c.retryAt) {
		return nil, 0, errBackingOff
	}
	if last := len(c.idle) - 1; last >= 0 {
		l, c.idle = c.idle[last], c.idle[:last]
	}
	return l, c.id, nil
}

func (c *nodeCache) put(l *lane) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.working && !c.retryAt.IsZero() {
		c.log.Info("reading through the node cache")
	}
	c.idle, c.working = append(c.idle, l), true
}

// fail stops using the agent for a while. It closes the idle lanes, which have probably failed too.
func (c *nodeCache) fail(err error) {
	c.mu.Lock()
	if c.working {
		c.log.Warn("reading from the cell instead of the node cache", "err", err, "retry_in", retryAfter)
	}
	c.retryAt, c.working = time.Now().Add(retryAfter), false
	c.mu.Unlock()
	c.Close()
}

// connect opens a lane to an agent that has a cache of the same cell.
func (c *nodeCache) connect(ctx context.Context, id uint64) (*lane, error) {
	conn, err := agentclient.Dial(ctx, c.agent)
	if err != nil {
		return nil, err
	}
	l := &lane{conn: conn}
	if !conn.Agent.Cache || conn.Agent.CellID != c.cell.ID() {
		err = errors.New("the agent has no cache of this cell")
	}
	if err == nil {
		err = c.openData(ctx, l, id)
	}
	if err == nil {
		l.buffer, err = conn.NewBuffer(ctx, bufferBytes)
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	return l, nil
}

// openData presents the name server's secret to the agent. The agent refuses it if the name now refers to another file
// system.
func (c *nodeCache) openData(ctx context.Context, l *lane, id uint64) error {
	info, err := c.cell.Internal().Files().Meta().GetFileSystem(ctx, &filespb.GetFileSystemRequest{Id: id})
	if err != nil {
		return err
	}
	return l.conn.Call(ctx, "fs.open_data", map[string]any{"name": info.Tenant + "/" + info.Name, "secret": info.GetServer().GetSecret()}, &l.handle)
}

// Close closes the idle connections. After the last read, all connections are idle.
func (c *nodeCache) Close() {
	c.mu.Lock()
	idle := c.idle
	c.idle = nil
	c.mu.Unlock()
	for _, l := range idle {
		l.close()
	}
}

func (l *lane) close() {
	_ = l.conn.Close()
	l.buffer.Free()
}
