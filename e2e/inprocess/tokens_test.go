package inprocess

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/internal/identity"
	"strake/internal/identity/ca"
	"strake/internal/network"
	"strake/meta/server"
	"strake/proto/frame"
	"strake/proto/token"
	"strake/proto/transport"
)

// patient are the times of a cell whose tests let many minutes pass.
var patient = server.Timing{SessionTTL: time.Minute, ServerSilence: time.Minute, Control: 5 * time.Second, RecoverAfter: time.Second}

// withTenants creates the tenants that do not exist yet, and returns an administrator's connection.
func withTenants(t *testing.T, c *Cell, names ...string) *client.Cell {
	t.Helper()
	admin := c.Dial()
	for _, name := range names {
		if _, err := admin.CreateTenant(t.Context(), name, client.TenantChange{}); !errors.Is(err, client.ErrExists) {
			succeeds(t, err)
		}
	}
	return admin
}

// tenantVolume creates the volume v of a new tenant, and opens it for writing as that tenant.
func tenantVolume(t *testing.T, c *Cell, tenant string) (network.Policy, *client.Cell, *client.Volume) {
	t.Helper()
	policy := c.PolicyOf(identity.Client, "user-"+tenant, tenant)
	create(t, withTenants(t, c, tenant), tenant+"/v", 64*mib, 2, 1)
	cell := c.DialAs(policy)
	return policy, cell, open(t, cell, tenant+"/v", writing)
}

func TestATenantsVolumeWorksThroughItsWholeLife(t *testing.T) {
	for name, trusted := range map[string]bool{"encrypted": false, "trusted fabric": true} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := start(t, Options{TLS: true, TrustedFabric: trusted, Chunkds: 4})
				policy, cell, v := tenantVolume(t, c, "a")
				data := pattern(1, 3*mib)
				write(t, v, data, 0)
				if _, err := cell.CreateTags(t.Context(), "a/v@one"); err != nil {
					t.Fatal(err)
				}
				write(t, v, pattern(2, block), 0)
				flush(t, v)

				next := open(t, c.DialAs(policy), "a/v", forced) // fences and recovers
				holds(t, next, pattern(2, block), 0)
				_, err := v.WriteDurable(t.Context(), pattern(3, block), 0)
				fails(t, "the old writer", err, client.ErrLeaseLost, client.ErrStaleEpoch)
				closed(t, next)

				if _, err := cell.CloneVolume(t.Context(), "a/v@one", "a/clone"); err != nil {
					t.Fatal(err)
				}
				holds(t, open(t, cell, "a/clone", writing), data, 0)
				c.Eventually("a chunk server has digested the tag", func() error {
					_, err := cell.VerifyTag(t.Context(), "a/v@one", func(int64) {})
					return err
				})

				admin, lost := c.Dial(), c.Chunkds[0].ID()
				c.Chunkds[0].Kill()
				c.WaitUp(admin, 3)
				if _, err := admin.ChangeServer(t.Context(), uint64(lost), client.RemoveDevices); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Minute) // the other servers rebuild its shards
				c.Chunkds[1].Kill()
				holds(t, open(t, cell, "a/v@one", client.OpenOptions{}), data, 0)
			})
		})
	}
}

func TestTokensOutlastAMetadataOutage(t *testing.T) {
	long(t)
	bubble(t, func(t *testing.T) {
		c := start(t, Options{TLS: true, Chunkds: 3, Timing: patient})
		_, _, v := tenantVolume(t, c, "a")
		write(t, v, pattern(1, mib), 0)
		flush(t, v)
		time.Sleep(token.Lifetime + token.RenewEvery - time.Second) // idle, and just before a renewal
		if err := c.Metas[0].Stop(); err != nil {
			t.Fatal(err)
		}
		more, written := pattern(2, 48*mib), make(chan error, 1) // more than its segments hold
		go func() {
			_, err := v.WriteDurable(t.Context(), more, mib)
			written <- err
		}()
		for range 10 {
			time.Sleep(time.Minute)
			for _, s := range c.Chunkds {
				s.Sever() // the token must also open new connections
			}
			holds(t, v, pattern(1, mib), 0)
		}
		if len(written) > 0 {
			t.Fatalf("the writer did not wait: %v", <-written)
		}
		c.Metas[0].Start()
		if err := <-written; err != nil {
			t.Fatal(err)
		}
		holds(t, v, more, mib)
	})
}

func TestReadsWaitForANewTokenAfterALongerOutage(t *testing.T) {
	long(t)
	bubble(t, func(t *testing.T) {
		c := start(t, Options{TLS: true, Chunkds: 3, Timing: patient})
		_, _, v := tenantVolume(t, c, "a")
		write(t, v, pattern(1, block), 0)
		flush(t, v)
		if err := c.Metas[0].Stop(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(token.Lifetime)
		fails(t, "a read without a token", reads(t.Context(), v, pattern(1, block), 0), client.ErrDeadline, client.ErrUnavailable)
		c.Metas[0].Start()
		holds(t, v, pattern(1, block), 0)
	})
}

// renew gives a policy's credentials a new key from the cell's CA.
func renew(t *testing.T, c *Cell, p network.Policy) {
	t.Helper()
	files, err := c.CA.Issue(ca.Request{Identity: p.Credentials.Identity()})
	if err == nil {
		err = p.Credentials.Update(files)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// The old key is also revoked, so every token that the client holds becomes worthless.
func TestTheSigningKeyRotatesUnderLoad(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{TLS: true, Chunkds: 3, Timing: patient})
		policy, _, v := tenantVolume(t, c, "a")
		ctx, stop := context.WithCancel(t.Context())
		failed := make(chan error)
		go func() {
			var err error
			for i := uint64(0); ctx.Err() == nil && err == nil; i++ {
				if _, err = v.WriteDurable(t.Context(), pattern(i, block), 0); err == nil {
					err = reads(t.Context(), v, pattern(i, block), 0)
				}
				time.Sleep(5 * time.Second)
			}
			failed <- err
		}()
		var revoked []string
		for range 3 {
			time.Sleep(token.RenewEvery / 2)
			revoked = append(revoked, identity.KeyID(c.Metas[0].Policy.Credentials.Leaf()))
			renew(t, c, c.Metas[0].Policy)
			renew(t, c, policy)
			for _, s := range c.Chunkds {
				if err := s.Policy.Credentials.Update(identity.Files{Revoked: []byte(strings.Join(revoked, "\n"))}); err != nil {
					t.Fatal(err)
				}
				s.Sever()
			}
		}
		time.Sleep(time.Minute)
		stop()
		if err := <-failed; err != nil {
			t.Fatal(err)
		}
	})
}

func TestAnOpenVolumeWorksWhileServersBeginToRequireTokens(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{TLS: true, Chunkds: 4})
		restart := func(s *Chunkd, insecure bool) {
			s.Kill()
			s.Policy.Insecure = insecure
			s.Restart()
			time.Sleep(5 * time.Second)
		}
		for _, s := range c.Chunkds {
			restart(s, true)
		}
		policy, _, v := tenantVolume(t, c, "a")
		write(t, v, pattern(0, block), 0)
		flush(t, v)
		policy.Credentials = nil
		old := firstShard(t, c, "a", policy)
		fails(t, "a client without TLS", old.dial().readFirst(), nil)
		for i, s := range c.Chunkds {
			restart(s, false)
			holds(t, v, pattern(uint64(i), block), 0)
			write(t, v, pattern(uint64(i+1), block), 0)
			flush(t, v)
		}
		_, err := transport.NewTCP(policy, transport.Settings{}).Dial(t.Context(), old.server.DataAddress, frame.HelloBody{Cell: old.cellID})
		fails(t, "a client without TLS at the end", err, client.ErrUnavailable)
	})
}
