// Package identitytest makes credentials for tests. It starts no goroutine, and under
// testing/synctest its certificates go by the bubble's clock.
package identitytest

import (
	"path/filepath"
	"testing"

	"strake/internal/identity"
	"strake/internal/identity/ca"
	"strake/internal/network"
)

// CA is the authority of a test's cell.
type CA struct {
	*ca.Authority
	t       testing.TB
	network network.Network
}

// New returns a CA whose policies use n. If n is nil, they use TCP.
func New(t testing.TB, n network.Network) *CA {
	t.Helper()
	authority, err := ca.New("test")
	if err != nil {
		t.Fatal(err)
	}
	return &CA{authority, t, n}
}

// Policy returns a policy with new credentials, in memory.
func (c *CA) Policy(role identity.Role, name string, tenants ...string) network.Policy {
	c.t.Helper()
	return c.PolicyFor(request(role, name, tenants))
}

// PolicyFor is Policy with a choice of hosts and lifetime.
func (c *CA) PolicyFor(r ca.Request) network.Policy {
	c.t.Helper()
	files, err := c.Issue(r)
	c.must(err)
	credentials, err := identity.New(files)
	c.must(err)
	return network.Policy{Network: c.network, Credentials: credentials}
}

// Dir returns a directory with new credentials. A metadata server's directory also holds the CA.
func (c *CA) Dir(role identity.Role, name string, tenants ...string) string {
	c.t.Helper()
	dir := filepath.Join(c.t.TempDir(), name)
	files, err := c.Issue(request(role, name, tenants))
	c.must(err)
	c.must(files.Write(dir))
	if role == identity.Meta {
		c.must(c.Save(dir))
	}
	return dir
}

func request(role identity.Role, name string, tenants []string) ca.Request {
	return ca.Request{Identity: identity.Identity{Role: role, Name: name, Tenants: tenants}}
}

func (c *CA) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}
