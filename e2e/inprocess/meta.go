package inprocess

import (
	"context"
	"fmt"
	"sync"

	"strake/client"
	"strake/internal/identity"
	"strake/internal/network"
	"strake/internal/vfs"
	"strake/internal/vfs/memfs"
	"strake/meta"
)

// Meta is one metadata server. Its address and disk persist across restarts.
type Meta struct {
	Policy network.Policy // used at its next start

	cell    *Cell
	address string
	peers   []string
	disk    vfs.FS

	mu     sync.Mutex
	server *meta.Server // guarded by mu; nil while it is stopped
}

// AddMeta starts one more metadata server and adds it as a member through the given client. Cell.Address
// stays as it is.
func (c *Cell) AddMeta(by *client.Cell) *Meta {
	c.t.Helper()
	m := &Meta{Policy: c.PolicyOf(identity.Meta, fmt.Sprint("meta-", len(c.Metas))), cell: c, peers: c.Metas[0].peers, disk: memfs.New(memfs.Options{})}
	var err error
	if m.address, err = c.reserve(); err == nil {
		err = m.start()
	}
	if err != nil {
		c.t.Fatalf("start another metadata server: %v", err)
	}
	c.Metas = append(c.Metas, m)
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	if err := by.AddMember(ctx, m.address); err != nil {
		c.t.Fatalf("%v", err)
	}
	return m
}

// Stop stops the server gracefully.
func (m *Meta) Stop() error {
	m.mu.Lock()
	s := m.server
	m.server = nil
	m.mu.Unlock()
	if s == nil {
		return nil
	}
	return s.Close()
}

// Start starts it again after Stop.
func (m *Meta) Start() {
	m.cell.t.Helper()
	m.cell.Eventually("the metadata server starts again", m.start)
}

func (m *Meta) start() error {
	cfg := meta.Config{
		Policy: m.Policy, Listen: m.address, FS: m.disk, ShardLength: m.cell.o.ShardLength, NoObjective: m.cell.o.NoObjective,
		Timing: m.cell.o.Timing, Raft: quickRaft, Logger: m.cell.logger("meta " + m.address),
	}
	if len(m.peers) > 1 || m.peers[0] != m.address {
		cfg.Advertise, cfg.Peers = m.address, m.peers
	}
	s, err := meta.Start(context.Background(), cfg)
	if err != nil {
		return err
	}
	m.mu.Lock()
	m.server = s
	m.mu.Unlock()
	return nil
}
