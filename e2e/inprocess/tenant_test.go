package inprocess

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"strake/client"
	"strake/client/checkpoint"
	"strake/internal/identity"
)

// dialTenant returns a client that is confined to a tenant.
func dialTenant(t *testing.T, c *Cell, tenant string) *client.Cell {
	t.Helper()
	cell := got[*client.Cell](t)(client.Dial(t.Context(), c.Config(client.Config{Tenant: tenant, Owner: "a job of " + tenant})))
	t.Cleanup(cell.Abandon)
	return cell
}

// got returns a function that passes a result on, and ends the test on an error.
func got[T any](t *testing.T) func(T, error) T {
	return func(v T, err error) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

func errOf[T any](_ T, err error) error { return err }

func succeeds(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// createTagged creates a volume with data and a tag.
func createTagged(t *testing.T, cell *client.Cell, name, tag string, data []byte) {
	t.Helper()
	create(t, cell, name, 8*mib, 2, 1)
	v := open(t, cell, name, writing)
	write(t, v, data, 0)
	closed(t, v)
	succeeds(t, errOf(cell.CreateTags(t.Context(), name+"@"+tag)))
}

func TestEveryWayToGrowCountsAgainstTheQuota(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx := start(t, Options{Chunkds: 3}), t.Context()
		admin, acme := c.Dial(), dialTenant(t, c, "acme")
		createTagged(t, admin, "acme/v", "big", pattern(1, block)) // before the tenant is created
		succeeds(t, errOf(admin.SetTenant(ctx, "acme", client.TenantChange{QuotaBytes: new(uint64(12 * mib))})))
		create(t, acme, "gone", 4*mib, 2, 1)
		succeeds(t, acme.RemoveVolume(ctx, "gone", false), errOf(acme.ResizeVolume(ctx, "v", 4*mib, true)))
		create(t, acme, "filler", 8*mib, 2, 1)

		_, _, rollback := acme.RollbackVolume(ctx, "v@big", false)
		for what, err := range map[string]error{
			"create":          errOf(acme.CreateVolume(ctx, "w", client.VolumeOptions{Size: mib, Overcommit: true})),
			"create as admin": errOf(admin.CreateVolume(ctx, "acme/w", client.VolumeOptions{Size: mib})),
			"clone":           errOf(acme.CloneVolume(ctx, "v@big", "w")),
			"resize":          errOf(acme.ResizeVolume(ctx, "v", 4*mib+block, false)),
			"undelete":        errOf(acme.UndeleteVolume(ctx, "gone", 0)),
			"rollback":        rollback,
		} {
			fails(t, what, err, client.ErrNoSpace)
		}
		if u := got[client.TenantInfo](t)(acme.LookUpTenant(ctx, "acme")); u.Volumes != 2 || u.Bytes != 12*mib || u.RemovedVolumes != 1 || u.StoredBytes == 0 {
			t.Errorf("usage %+v", u)
		}

		fails(t, "raise one's own quota", errOf(acme.SetTenant(ctx, "acme", client.TenantChange{QuotaBytes: new(uint64(0))})), client.ErrPermissionDenied)
		succeeds(t, acme.RemoveVolume(ctx, "v", true), acme.RemoveVolume(ctx, "filler", true))
		fails(t, "remove a tenant with a removed volume", admin.RemoveTenant(ctx, "acme"), client.ErrBusy)
		succeeds(t, errOf(acme.UndeleteVolume(ctx, "gone", 0)), acme.RemoveVolume(ctx, "gone", true), admin.RemoveTenant(ctx, "acme"))
		fails(t, "a call of a removed tenant", errOf(acme.Volumes(ctx, "", false)), client.ErrPermissionDenied)
		fails(t, "a volume for a removed tenant", errOf(admin.CreateVolume(ctx, "acme/w", client.VolumeOptions{Size: mib})), client.ErrPermissionDenied)
	})
}

// stopLeader stops the metadata leader, and returns it.
func stopLeader(t *testing.T, c *Cell, admin *client.Cell) *Meta {
	for _, member := range got[client.CellStatus](t)(admin.Status(t.Context())).Members {
		if i := slices.IndexFunc(c.Metas, func(m *Meta) bool { return m.address == member.Address }); member.Leader {
			succeeds(t, c.Metas[i].Stop())
			return c.Metas[i]
		}
	}
	t.Fatal("no leader")
	return nil
}

func TestAQuotaAndTheAuditLogAreExactThroughRacesAndALeaderChange(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const quota, workers, each = 30, 8, 8
		c, ctx := start(t, Options{Chunkds: 3, Metas: 3, Network: slowNetwork()}), t.Context()
		admin, acme := c.Dial(), dialTenant(t, c, "acme")
		succeeds(t, errOf(admin.CreateTenant(ctx, "acme", client.TenantChange{QuotaVolumes: new(uint64(quota))})))
		var created atomic.Int64
		var names sync.Map
		var group sync.WaitGroup
		underWay := make(chan struct{})
		for w := range workers {
			group.Go(func() {
				for i := range each {
					name := fmt.Sprintf("v%d-%d", w, i)
					if _, err := acme.CreateVolume(ctx, name, client.VolumeOptions{Size: mib}); err != nil {
						fails(t, "create", err, client.ErrNoSpace)
					} else if names.Store(name, true); created.Add(1) == workers {
						close(underWay)
					}
				}
			})
		}
		<-underWay
		stopLeader(t, c, admin)
		group.Wait()
		if list := got[[]client.VolumeInfo](t)(acme.Volumes(ctx, "", false)); created.Load() != quota || len(list) != quota {
			t.Errorf("%d creates succeeded and %d volumes exist, want %d", created.Load(), len(list), quota)
		}
		log := got[[]client.AuditEntry](t)(admin.Audit(ctx, client.AuditQuery{Tenant: "acme"}))
		for name := range names.Range {
			if !slices.ContainsFunc(log, func(e client.AuditEntry) bool {
				return e.Call == "CreateVolume" && e.Result == "ok" && strings.Contains(e.Arguments, fmt.Sprintf("name=%s ", name))
			}) {
				t.Errorf("the audit log lacks the creation of %s", name)
			}
		}
	})
}

func TestASharedTagCanBeReadAndClonedAndNothingElse(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx, data := start(t, Options{Chunkds: 3}), t.Context(), pattern(1, 2*mib)
		owner, acme, other := dialTenant(t, c, "default"), dialTenant(t, c, "acme"), dialTenant(t, c, "other")
		createTagged(t, owner, "set", "v1", data)
		succeeds(t, errOf(owner.CreateTags(ctx, "set@private")), errOf(owner.HoldTag(ctx, "set@v1", "secret-job")), errOf(owner.CloneVolume(ctx, "set@v1", "secret-clone")))
		fails(t, "open before sharing", errOf(acme.OpenSnapshot(ctx, "default/set@v1")), client.ErrNotFound)
		succeeds(t, errOf(owner.ShareTag(ctx, "set@v1", "acme")))

		v := open(t, acme, "default/set@v1", client.OpenOptions{})
		holds(t, v, data, 0)
		var info client.SnapshotInfo
		c.Eventually("the tag is ready", func() error {
			if info = got[client.SnapshotInfo](t)(acme.Snapshot(ctx, v.Name())); !info.Ready {
				return errors.New("it is not")
			}
			return nil
		})
		list, _, err := acme.Snapshots(ctx, "default/set", 0, 0, false)
		if seen := fmt.Sprint(info, list); err != nil || len(list) != 1 || strings.Contains(seen, "secret") {
			t.Errorf("the recipient sees %s, %v", seen, err)
		}
		succeeds(t, errOf(acme.OpenDigest(ctx, "default", info.Digest)), errOf(acme.VerifyTag(ctx, info.Name, nil)), errOf(acme.CloneVolume(ctx, info.Name, "mine")))
		if clones := got[client.SnapshotInfo](t)(owner.Snapshot(ctx, "set@v1")).Clones; !slices.Equal(clones, []string{"secret-clone"}) {
			t.Errorf("the owner sees the clones %v", clones)
		}
		for what, err := range map[string]error{
			"open as another tenant": errOf(other.OpenSnapshot(ctx, "default/set@v1")),
			"open another tag":       errOf(acme.OpenSnapshot(ctx, "default/set@private")),
			"open the volume":        errOf(acme.Open(ctx, "default/set", client.OpenOptions{})),
			"open without the owner": errOf(acme.OpenSnapshot(ctx, "set@v1")),
			"hold":                   errOf(acme.HoldTag(ctx, info.Name, "me")),
			"share further":          errOf(acme.ShareTag(ctx, info.Name, "other")),
			"remove":                 acme.RemoveSnapshot(ctx, info.Name),
		} {
			fails(t, what, err, client.ErrNotFound)
		}

		succeeds(t, errOf(owner.UnshareTag(ctx, "set@v1")))
		fails(t, "open after unsharing", errOf(acme.OpenSnapshot(ctx, info.Name)), client.ErrNotFound)
		holds(t, v, data, 0)
		clone := open(t, dialTenant(t, c, "acme"), "mine", writing)
		write(t, clone, data[:block], 4*mib)
		holds(t, clone, data, 0)
		closed(t, clone)
	})
}

func TestCheckpointsAndReservationsBelongToTheCallersTenant(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx := start(t, Options{Chunkds: 3}), t.Context()
		admin, acme := c.Dial(), dialTenant(t, c, "acme")
		save := got[*checkpoint.Save](t)(checkpoint.Begin(ctx, acme, "run", 7))
		if !strings.HasPrefix(save.ID(), "acme/") {
			t.Errorf("the save is %s", save.ID())
		}
		succeeds(t, save.Close(ctx), errOf(admin.CreateTenant(ctx, "acme", client.TenantChange{Classes: &[]string{"checkpoint"}})))
		if v := got[client.VolumeInfo](t)(acme.CreateVolume(ctx, "v", client.VolumeOptions{Size: mib})); v.Name != "acme/v" || v.Class != "checkpoint" {
			t.Errorf("created %s in class %s", v.Name, v.Class)
		}
		fails(t, "create in another class", errOf(acme.CreateVolume(ctx, "w", client.VolumeOptions{Size: mib, Class: "inference"})), client.ErrPermissionDenied)
		job := client.Reservation{Job: "job", Class: "inference", Rate: client.Rate{Bytes: 1}, TTL: time.Hour}
		fails(t, "reserve in another class", errOf(acme.Reserve(ctx, job, true)), client.ErrPermissionDenied)
		job.Class = "checkpoint"
		if r := got[client.Admission](t)(acme.Reserve(ctx, job, true)).Reservation; r.Job != "acme/job" || r.Tenant != "acme" {
			t.Errorf("reserved %+v", r)
		}
	})
}

func TestATenantsRateLimitCoversAllItsClassesAndNobodyElse(t *testing.T) {
	long(t) // it also counts on the usual heartbeat interval, which race builds stretch
	bubble(t, func(t *testing.T) {
		const limit, piece, seconds = 2 * mib, 16 << 10, 15
		c, ctx := start(t, Options{Chunkds: 3, Direct: true}), t.Context()
		admin, acme, data := c.Dial(), dialTenant(t, c, "acme"), pattern(1, 8*mib)
		createTagged(t, acme, "v", "t", data)
		succeeds(t, errOf(acme.ShareTag(ctx, "v@t", "free")), errOf(admin.SetTenant(ctx, "acme", client.TenantChange{LimitBytes: new(int64(limit))})))
		time.Sleep(3 * time.Second) // heartbeats deliver the limit
		var read atomic.Int64
		var group sync.WaitGroup
		end := time.Now().Add(seconds * time.Second)
		for i, class := range slices.Repeat([]string{"training", "inference", "checkpoint"}, 8) {
			v := open(t, acme, "v@t", client.OpenOptions{Class: class})
			group.Go(func() {
				for n := i; time.Now().Before(end) && read.Load() < 2*limit*seconds; n += 37 {
					at := n * piece % len(data)
					if err := reads(ctx, v, data[at:at+piece], int64(at)); err != nil {
						t.Error(err)
						return
					}
					read.Add(piece)
				}
			})
		}
		holds(t, open(t, dialTenant(t, c, "free"), "acme/v@t", client.OpenOptions{}), data, 0)
		if time.Until(end) < (seconds-1)*time.Second {
			t.Error("the reader of a shared tag was held to its owner's limit")
		}
		time.Sleep(time.Until(end) - 8*time.Second) // by then the limit has followed the demand
		before := read.Load()
		group.Wait()
		share := float64(read.Load()-before) / (limit * 8)
		if t.Logf("the tenant got %.2f of its limit", share); share < 0.85 || share > 1.1 || read.Load() > limit*seconds {
			t.Fail()
		}
	})
}

func TestACertificateDecidesTheTenantAndRefusalsAreAudited(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx := start(t, Options{Chunkds: 3, TLS: true}), t.Context()
		policy := c.PolicyOf(identity.Client, "bob", "acme")
		admin, bob := withTenants(t, c, "acme"), c.DialAs(policy)
		createTagged(t, admin, "v", "t", pattern(1, block))
		createTagged(t, bob, "v", "t", pattern(2, block))
		holds(t, open(t, admin, "acme/v@t", client.OpenOptions{}), pattern(2, block), 0)
		fails(t, "open another tenant's volume", errOf(bob.Open(ctx, "default/v", client.OpenOptions{})), client.ErrNotFound)
		cfg := c.Config(client.Config{Tenant: "default"})
		cfg.Credentials = &client.Credentials{Files: policy.Credentials}
		fails(t, "claim another tenant", errOf(client.Dial(ctx, cfg)), client.ErrPermissionDenied)
		fails(t, "remove a tenant", bob.RemoveTenant(ctx, "default"), client.ErrPermissionDenied)

		c.Eventually("the tenant's log has its calls and no others", func() error {
			var seen []string
			for _, e := range got[[]client.AuditEntry](t)(bob.Audit(ctx, client.AuditQuery{})) {
				seen = append(seen, e.Caller+" "+e.Call+" "+e.Result)
			}
			if !slices.Equal(seen, []string{"admin/admin CreateTenant ok", "client/bob CreateVolume ok", "client/bob AcquireLease ok", "client/bob CreateSnapshots ok",
				"client/bob OpenVolume not-found", "client/bob OpenSession permission-denied", "client/bob RemoveTenant permission-denied"}) {
				return fmt.Errorf("it has %q", seen)
			}
			return nil
		})
	})
}

func TestOneTenantCannotFlushTheAuditLogOrFillRaft(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const calls, ring, burst = 1100, 1000, 100
		c, ctx := start(t, Options{Chunkds: 3}), t.Context()
		admin, acme := c.Dial(), dialTenant(t, c, "acme")
		createTagged(t, admin, "acme/v", "t", pattern(1, block))
		for range calls {
			succeeds(t, errOf(acme.UnshareTag(ctx, "v@t")))
			fails(t, "list servers", errOf(acme.Servers(ctx)), client.ErrPermissionDenied)
		}
		time.Sleep(time.Second) // allows one more entry
		_, _ = acme.Servers(ctx)

		var all []client.AuditEntry
		for page := []client.AuditEntry{{ID: 1}}; len(page) > 0; all = append(all, page...) {
			page = got[[]client.AuditEntry](t)(admin.Audit(ctx, client.AuditQuery{After: page[len(page)-1].ID}))
		}
		kept, skipped := map[string]int{}, 0
		for _, e := range all {
			kept[e.Call]++
			skipped += int(e.Skipped)
		}
		if kept["CreateSnapshots"] != 1 || kept["ShareTag"] != ring || kept["ListServers"] > burst+5 || kept["ListServers"]+skipped != calls+1 {
			t.Errorf("the log kept %v and skipped %d", kept, skipped)
		}
	})
}
