package inprocess

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"strake/client"
	"strake/internal/identity"
)

func TestATenantLeavesBandwidthForOthers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, admin := startEmulated(t, true)
		ctx, acme, other := t.Context(), c.DialAs(c.PolicyOf(identity.Client, "a", "acme")), dialTenant(t, c, "other")
		succeeds(t, errOf(admin.CreateTenant(ctx, "acme", client.TenantChange{})))
		take := func(cell *client.Cell, tenant, job string, percent int64) error {
			_, capacity, _ := admin.Reservations(ctx, "")
			rate := client.Rate{Bytes: capacity.Total.Bytes * percent / 100}
			return errOf(cell.Reserve(ctx, client.Reservation{Job: job, Tenant: tenant, Class: "training", Rate: rate, TTL: time.Hour}, false))
		}
		succeeds(t, take(admin, "acme", "granted", 70))
		fails(t, "end another tenant's reservation", other.EndReservation(ctx, "granted"), client.ErrNotFound)
		if err := acme.EndReservation(ctx, "granted"); err != nil {
			t.Error(err, admin.EndReservation(ctx, "granted"))
		}

		var admitted atomic.Int64
		var group sync.WaitGroup
		for _, job := range []string{"a", "b", "c"} {
			group.Go(func() {
				if take(acme, "acme", job, 30) == nil {
					admitted.Add(1)
				}
			})
		}
		if group.Wait(); admitted.Load() != 1 {
			t.Errorf("a tenant got 30 %% of the bandwidth %d times", admitted.Load())
		}
		succeeds(t, take(other, "other", "a", 5))

		succeeds(t, errOf(admin.SetTenant(ctx, "acme", client.TenantChange{QuotaBandwidth: new(uint32(75))})), take(acme, "acme", "more", 40))
		fails(t, "exceed the quota for it", take(admin, "acme", "granted", 10), client.ErrNoSpace)

		succeeds(t, admin.RemoveTenant(ctx, "acme"))
		if list, _, err := admin.Reservations(ctx, ""); err != nil || len(list) != 1 {
			t.Errorf("after the tenant's removal: %+v, %v", list, err)
		}
	})
}
