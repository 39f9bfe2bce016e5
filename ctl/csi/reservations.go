package csi

import (
	"cmp"
	"context"
	"time"

	"strake/client"
	"strake/internal/errs"
)

// renewalsPerTTL lets a reservation survive three failed renewals.
const renewalsPerTTL = 5

// jobOf names a volume's reservation.
func jobOf(v id) string {
	const longest = 128 // the maximum length of a job's name
	if job := "csi:" + v.String(); len(job) <= longest {
		return job
	}
	return "csi:" + hashOf(v.String())
}

// reserve makes s the volume's reservation, unless s has no rate. Error: NoSpace, which
// says what is free.
func (c *controller) reserve(ctx context.Context, v id, s service) error {
	if s.Rate == (client.Rate{}) {
		return nil
	}
	info, err := c.cell.Volume(ctx, v.volume())
	if err != nil {
		return err
	}
	want := client.Reservation{Job: jobOf(v), Tenant: v.Tenant, Class: cmp.Or(s.Class, info.Class), Tier: info.Tier, Rate: s.Rate, TTL: c.ttl}
	_, err = c.cell.Reserve(ctx, want, false)
	if errs.KindOf(err) == errs.Conflict { // the job already has a different reservation
		if err = c.release(ctx, v); err == nil {
			_, err = c.cell.Reserve(ctx, want, false)
		}
	}
	return err
}

func (c *controller) release(ctx context.Context, v id) error {
	return ignore(errs.NotFound, c.cell.EndReservation(ctx, jobOf(v)))
}

// maintain runs until ctx ends. It renews reservations, and removes deleted volumes whose
// last snapshot someone has removed with the command line.
func (c *controller) maintain(ctx context.Context) {
	ticker := time.NewTicker(c.ttl / renewalsPerTTL)
	defer ticker.Stop()
	for {
		c.maintainAll(ctx)
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

func (c *controller) maintainAll(ctx context.Context) {
	entries, err := c.records.all(ctx)
	if err != nil && ctx.Err() == nil {
		c.log.Warn("listing volumes failed; reservations are not renewed", "err", err)
	}
	for _, e := range entries {
		if e.Active.Rate == (client.Rate{}) && !e.Deleted {
			continue
		}
		if err := c.maintainOne(ctx, e); ignore(errs.NotFound, err) != nil && ctx.Err() == nil {
			c.log.Warn("volume maintenance failed", "volume", e.id, "err", err)
		}
	}
}

func (c *controller) maintainOne(ctx context.Context, e entry) error {
	ctx, cancel := context.WithTimeout(ctx, c.ttl/renewalsPerTTL) // one stuck volume must not let other reservations expire
	defer cancel()
	unlock, err := c.locks.lock(ctx, e.id.volume())
	if err != nil {
		return err
	}
	defer unlock()
	if e.Deleted {
		return c.removeIfUnused(ctx, e.id)
	}
	rec, err := c.records.stored(ctx, e.id) // it may have changed since it was listed
	if err != nil || rec.Active.Rate == (client.Rate{}) {
		return err
	}
	if err := c.reserve(ctx, e.id, rec.Active); err != nil { // restores an expired reservation
		return err
	}
	_, err = c.cell.RenewReservation(ctx, jobOf(e.id), 0)
	return err
}
