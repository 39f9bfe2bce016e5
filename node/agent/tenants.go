package agent

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"slices"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/node/agent/cache"
)

// TenantUsers names local users who act as a tenant. The agent's certificate must allow that tenant.
type TenantUsers struct {
	Tenant string
	Users  []uint32
	Groups []uint32 // primary or supplementary
}

// tenantOf returns the tenant that a peer is confined to, or "" if it has the agent's own rights.
// A match by user takes precedence over a match by group. Otherwise the first match wins.
func (cfg *Config) tenantOf(p peer) (string, error) {
	if len(cfg.Tenants) == 0 {
		return "", cfg.Access.check(p)
	}
	if i := slices.IndexFunc(cfg.Tenants, func(m TenantUsers) bool { return slices.Contains(m.Users, p.user) }); i >= 0 {
		return cfg.Tenants[i].Tenant, nil
	}
	if (Access{}).check(p) == nil {
		return "", nil
	}
	for _, m := range cfg.Tenants {
		if (Access{Groups: m.Groups}).check(p) == nil {
			return m.Tenant, nil
		}
	}
	return "", errs.New(errs.PermissionDenied, "", "this agent maps user %d to no tenant", p.user).
		WithHint("ask the operator to add you with --map-user or --map-group")
}

// TenantOf returns the tenant that an agent with this configuration confines a user to, or ""
// if the user has the agent's own rights. Error: ErrPermissionDenied if it refuses the user.
func (cfg *Config) TenantOf(user uint32, groups []uint32) (string, error) {
	return cfg.tenantOf(peer{user: user, groups: groups})
}

// tenantCells has a connection to the cell for each tenant, opened on first use. Each channel holds the
// connection, which may be nil, and is empty while a session dials. Server.tenants is immutable.
type tenantCells map[string]chan *client.Cell

func newTenantCells(list []TenantUsers) (tenantCells, error) {
	cells := tenantCells{}
	for _, m := range list {
		if err := layout.CheckName("tenant", m.Tenant); err != nil {
			return nil, errs.As(err, errs.InvalidArgument, "map users to a tenant")
		}
		cells[m.Tenant] = make(chan *client.Cell, 1)
		cells[m.Tenant] <- nil
	}
	return cells, nil
}

// dialOwn opens the agent's own connection. The connection acts for the first tenant in the agent's
// certificate, but removing that tenant must not stop the agent for the other tenants.
func (s *Server) dialOwn(ctx context.Context) (*client.Cell, error) {
	cfg := s.cfg.Client
	cell, refusal := client.Dial(ctx, cfg)
	if errs.KindOf(refusal) != errs.PermissionDenied || cfg.Tenant != "" {
		return cell, refusal
	}
	for _, m := range s.cfg.Tenants {
		cfg.Tenant = m.Tenant
		if cell, err := client.Dial(ctx, cfg); err == nil {
			s.log.Warn("root and the agent's own user act for another tenant", "tenant", m.Tenant, "err", refusal)
			return cell, nil
		}
	}
	return nil, refusal
}

// cellOf returns the connection that is confined to a tenant, so the cell checks every call.
func (s *Server) cellOf(ctx context.Context, tenant string) (cell *client.Cell, err error) {
	if tenant == "" {
		return s.cell, nil
	}
	slot := s.slotOf(tenant)
	if slot == nil { // the burst buffer may hold data from an earlier configuration
		return nil, errs.New(errs.PermissionDenied, "connect as tenant "+tenant, "the agent maps no user to this tenant")
	}
	select {
	case cell = <-slot:
	case <-ctx.Done():
		return nil, errs.Wrap(ctx.Err(), "connect as tenant %s", tenant)
	}
	if cell == nil {
		cfg := s.cfg.Client
		cfg.Tenant = tenant
		if cell, err = client.Dial(ctx, cfg); err == nil {
			cell = cell.ForJob("", "")
		}
	}
	slot <- cell
	return cell, err
}

// close must run after all sessions have ended.
func (t tenantCells) close() (err error) {
	for _, slot := range t {
		if cell := <-slot; cell != nil {
			err = errors.Join(err, cell.Close())
		}
	}
	return err
}

// partition returns the cell part of a tenant's cache keys. Tenants share no cached data: a
// tenant writes its own extent maps, so a segment's presence in a map does not prove that the tenant may
// read it.
func partition(cell uint64, tenant string) uint64 {
	if tenant == "" {
		return cell
	}
	sum := sha256.Sum256(append(binary.LittleEndian.AppendUint64(nil, cell), tenant...))
	return binary.LittleEndian.Uint64(sum[:])
}

// pinPrefix returns the prefix of the names of a tenant's pins.
func pinPrefix(tenant string) string {
	if tenant == "" {
		return ""
	}
	return tenant + ":"
}

// defaultPinPercent always leaves room for another tenant.
const defaultPinPercent = 50

// pinShare returns the bound on the pins of the session's tenant.
func (c *session) pinShare() cache.Share {
	if c.tenant == "" || len(c.server.tenants) < 2 && c.server.cfg.TenantSockets == "" {
		return cache.Share{}
	}
	return cache.Share{Prefix: pinPrefix(c.tenant), Percent: cmp.Or(c.server.cfg.PinPercent, defaultPinPercent)}
}
