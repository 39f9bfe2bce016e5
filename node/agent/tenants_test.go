package agent

import (
	"os"
	"testing"

	"strake/internal/errs"
	wire "strake/proto/agent"
)

func TestUsersAreMappedToTenants(t *testing.T) {
	cfg := Config{Access: Access{Everyone: true}, Tenants: []TenantUsers{
		{Tenant: "a", Groups: []uint32{70001}}, {Tenant: "b", Groups: []uint32{70002}, Users: []uint32{80001}}}}
	for _, c := range []struct {
		peer peer
		want string
		kind errs.Kind
	}{
		{peer{user: 80001, groups: []uint32{70001}}, "b", errs.OK},
		{peer{user: 80002, groups: []uint32{70002, 70001}}, "a", errs.OK},
		{peer{user: 80002, groups: []uint32{70003}}, "", errs.PermissionDenied},
		{peer{user: 0, groups: []uint32{70001}}, "", errs.OK},
	} {
		if got, err := cfg.tenantOf(c.peer); got != c.want || errs.KindOf(err) != c.kind {
			t.Errorf("%+v: got %q, %v; want %q, %v", c.peer, got, err, c.want, c.kind)
		}
	}
}

// connectAs restarts the agent, which keeps its cache, with this user mapped to a tenant.
func (n *node) connectAs(tenant string) *application {
	n.cfg.Tenants = []TenantUsers{{Tenant: tenant, Users: []uint32{uint32(os.Geteuid())}}}
	n.restart()
	return n.connect("")
}

func TestATenantHitsOnlyWhatItReadWithItsOwnRights(t *testing.T) {
	t.Parallel()
	n, data := startNode(t, 16<<20), randomBytes(1<<20)
	n.tag("a/v", "t", 0, data)
	a := n.connectAs("a")
	a.must(a.call("cache.prefetch", wire.Prefetch{Handle: a.open(wire.Open{Name: "v@t"}).Handle, Length: 1 << 30, Pin: true}, nil))

	b := n.connectAs("b")
	b.refused("open a cached tag of another tenant", b.call("open", wire.Open{Name: "a/v@t"}, nil), errs.NotFound)
	b.refused("unpin it", b.call("cache.unpin", params{"name": "a/v@t"}, nil), errs.NotFound)
	_, err := n.admin.ShareTag(t.Context(), "a/v@t", "b")
	n.must(err)
	b.expect(b.open(wire.Open{Name: "a/v@t"}), 0, data)
	if s := b.cacheStatus(); s.HitBytes != 0 || len(s.Pins) != 0 {
		t.Errorf("tenant b has %d bytes of hits and sees the pins %v", s.HitBytes, s.Pins)
	}

	a = n.connectAs("a")
	a.expect(a.open(wire.Open{Name: "v@t"}), 0, data)
	if s := a.cacheStatus(); s.MissBytes != 0 || len(s.Pins) != 1 || s.Pins[0].Name != "a/v@t" {
		t.Errorf("tenant a has %d bytes of misses and sees the pins %v", s.MissBytes, s.Pins)
	}
	a.must(a.call("cache.unpin", params{"name": "v@t"}, nil))
}

func TestATenantCannotTakeTheWholeCache(t *testing.T) {
	t.Parallel()
	n, data := startNode(t, 4<<20), randomBytes(1<<20)
	connectAs := func(tenant string) *application {
		n.cfg.Tenants = []TenantUsers{{Tenant: tenant, Users: []uint32{uint32(os.Geteuid())}}, {Tenant: "a"}, {Tenant: "b"}}
		n.restart()
		return n.connect("")
	}
	a, pinned := connectAs("a"), 0
	for _, volume := range []string{"v", "w", "x", "y", "z"} {
		n.tag("a/"+volume, "t", 0, data)
		request := wire.Prefetch{Handle: a.open(wire.Open{Name: volume + "@t"}).Handle, Length: 1 << 30}
		_ = a.call("cache.prefetch", request, nil) // it fills the cache
		if request.Pin = true; a.call("cache.prefetch", request, nil) == nil {
			pinned++
		}
	}
	if s := a.cacheStatus(); pinned == 0 || s.PinnedBytes > s.CapacityBytes/2 {
		t.Errorf("a tenant has %d pins with %d of %d bytes", pinned, s.PinnedBytes, s.CapacityBytes)
	}

	n.tag("b/v", "t", 0, data)
	b := connectAs("b")
	for range 2 {
		b.expect(b.open(wire.Open{Name: "v@t"}), 0, data)
		n.server.cache.store.Drain()
	}
	if s := b.cacheStatus(); s.HitBytes != int64(len(data)) {
		t.Errorf("the other tenant's second read has %d bytes of hits", s.HitBytes)
	}
}
