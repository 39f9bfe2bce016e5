package agent

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"time"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/agent/agentclient"
)

// scanInterval is how often the agent looks for changes in Config.TenantSockets.
const scanInterval = 200 * time.Millisecond

// socketTenants are the tenants that have used a socket of their own.
type socketTenants struct {
	mu    sync.Mutex
	cells tenantCells // guarded by mu
}

// slotOf returns the channel with a tenant's connection, or nil if the agent does not serve it.
func (s *Server) slotOf(tenant string) chan *client.Cell {
	if slot := s.tenants[tenant]; slot != nil || s.cfg.TenantSockets == "" {
		return slot
	}
	t := &s.socketTenants
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.cells[tenant] == nil {
		t.cells[tenant] = make(chan *client.Cell, 1)
		t.cells[tenant] <- nil
	}
	return t.cells[tenant]
}

// prepareTenantSockets makes sure that other users reach the sockets only through a bind mount.
func (s *Server) prepareTenantSockets() error {
	dir := s.cfg.TenantSockets
	if dir == "" {
		return nil
	}
	s.socketTenants.cells = tenantCells{}
	err := errors.Join(os.MkdirAll(filepath.Dir(dir), 0o755), os.MkdirAll(dir, 0o700), agentclient.CheckPrivate(dir))
	return errs.As(err, errs.InvalidArgument, "use %s for the tenants' sockets", dir)
}

// serveTenantSockets keeps a socket in each directory that is named for a tenant, until ctx ends.
func (s *Server) serveTenantSockets(ctx context.Context) {
	open, reported := map[string]*listener{}, map[string]bool{}
	path := func(tenant string) string {
		return filepath.Join(s.cfg.TenantSockets, tenant, filepath.Base(agentclient.NodeSocket))
	}
	for s.cfg.TenantSockets != "" && ctx.Err() == nil {
		for tenant, l := range open {
			if _, err := os.Lstat(path(tenant)); err != nil {
				l.close()
				delete(open, tenant)
			}
		}
		entries, _ := os.ReadDir(s.cfg.TenantSockets) // if it is gone, there are no tenants
		for _, e := range entries {
			tenant := e.Name()
			if open[tenant] != nil || !e.IsDir() || layout.CheckName("tenant", tenant) != nil {
				continue
			}
			l, err := listen(path(tenant), false)
			if err == nil {
				open[tenant] = l
				s.running.Go(func() { s.accept(ctx, l, tenant) })
			} else if !reported[tenant] {
				s.log.Warn("cannot create a tenant's socket", "tenant", tenant, "err", err)
			}
			reported[tenant] = err != nil
		}
		select {
		case <-ctx.Done():
		case <-time.After(scanInterval):
		}
	}
	for _, l := range open {
		l.close()
	}
}
