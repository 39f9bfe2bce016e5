package slurm

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/task"
)

// completingTimeout bounds the wait for a job's processes. It is less than Slurm's default
// OtherTimeout, after which the hook is killed.
const completingTimeout = 3 * time.Minute

// Changes lists what was done in the cell.
type Changes struct {
	Renewed  []string `json:"renewed"`  // reservations
	Restored []string `json:"restored"` // reservations that had expired
	Released []string `json:"released"` // reservations
	Removed  []string `json:"removed"`  // scratch volumes
}

func newChanges() Changes { return Changes{[]string{}, []string{}, []string{}, []string{}} }

// note adds a name to a list of changes, unless the change has failed.
func note(list *[]string, name string, err error) error {
	if err == nil {
		*list = append(*list, name)
	}
	return ignoreMissing(err)
}

// holdings are the reservations and scratch volumes of a cluster's jobs that one connection sees.
type holdings struct {
	cell         *client.Cell
	reservations map[JobID][]client.Reservation // one per job, unless a user has created another with the job's name
	volumes      map[JobID][]string
}

func (c Controller) listHoldings(ctx context.Context, cell *client.Cell, cluster string) (holdings, error) {
	h := holdings{cell, map[JobID][]client.Reservation{}, map[JobID][]string{}}
	reservations, _, err := cell.Reservations(ctx, "")
	if err != nil {
		return h, err
	}
	for _, r := range reservations {
		if id := jobOf(cluster, r.Job); id != 0 {
			h.reservations[id] = append(h.reservations[id], r)
		}
	}
	owner, err := c.Slurm.Owner(ctx)
	if err != nil {
		return h, err
	}
	volumes, err := cell.Volumes(ctx, cell.Tenant(), false)
	for _, v := range volumes {
		if id := jobOfVolume(cluster, owner, v.Name); id != 0 && v.Origin == "" { // a clone is a user's copy
			h.volumes[id] = append(h.volumes[id], v.Name)
		}
	}
	return h, err
}

func (h holdings) release(ctx context.Context, id JobID, done *Changes) (err error) {
	for _, r := range h.reservations[id] {
		err = errors.Join(err, note(&done.Released, r.Job, h.cell.EndReservation(ctx, r.Job)))
	}
	return err
}

func (h holdings) removeVolumes(ctx context.Context, id JobID, done *Changes) (err error) {
	for _, name := range h.volumes[id] {
		err = errors.Join(err, note(&done.Removed, name, removeScratch(ctx, h.cell, name)))
	}
	return err
}

// visit calls use with the holdings that a tenant sees.
func (c Controller) visit(ctx context.Context, cluster, tenant string, use func(holdings) error) error {
	return c.withCell(ctx, tenant, func(cell *client.Cell) error {
		h, err := c.listHoldings(ctx, cell, cluster)
		if err != nil {
			return err
		}
		return use(h)
	})
}

// eachTenant visits all holdings: at once if the certificate is for all tenants, and otherwise
// for each tenant that can have jobs.
func (c Controller) eachTenant(ctx context.Context, cluster string, use func(holdings) error) error {
	var first string
	err := c.visit(ctx, cluster, "", func(h holdings) error {
		first = h.cell.Tenant()
		return use(h)
	})
	if first == "" {
		return err
	}
	others := []string{c.Tenant}
	for _, m := range c.Tenants {
		others = append(others, m.Tenant)
	}
	slices.Sort(others)
	for _, tenant := range slices.Compact(others) {
		if tenant != "" && tenant != first {
			err = errors.Join(err, c.visit(ctx, cluster, tenant, use))
		}
	}
	return err
}

// Teardown frees a job's reservation and scratch volumes. It needs nothing from the job's nodes.
//
// Slurm calls it as soon as it has signalled the job, whose processes may still be saving their
// work from scratch. So it first waits for them, unless hurry is set.
func (c Controller) Teardown(ctx context.Context, id JobID, hurry bool) (Changes, error) {
	done := newChanges()
	cluster, err := c.Slurm.Cluster(ctx)
	if err != nil {
		return done, err
	}
	job, err := c.job(ctx, id)
	pauses := task.Backoff{First: minPause, Max: maxPause}
	for start, attempt := time.Now(), 1; job.State == completing && !hurry && time.Since(start) < completingTimeout; attempt++ {
		if err := task.Real.Sleep(ctx, pauses.Delay(attempt)); err != nil {
			return done, err
		}
		job, err = c.job(ctx, id)
	}
	if err != nil {
		return done, err
	}
	if job.Leader != 0 && job.Leader != id {
		if job.State == running || job.State == suspended { // the other components still use the storage
			return done, nil
		}
		id = job.Leader
	}
	free := func(h holdings) error { return errors.Join(h.release(ctx, id, &done), h.removeVolumes(ctx, id, &done)) }
	if p, unknown := c.plan(ctx, cluster, job); unknown == nil { // the usual case needs no search of all tenants
		err = c.visit(ctx, cluster, p.Tenant, free)
	} else {
		err = c.eachTenant(ctx, cluster, free)
	}
	return done, err
}

// Sync makes the cell agree with Slurm's queue. It renews the reservations of live jobs, restores
// those of running jobs, releases those of held jobs, and frees all resources of jobs that have ended.
func (c Controller) Sync(ctx context.Context) (Changes, error) {
	done := newChanges()
	cluster, err := c.Slurm.Cluster(ctx)
	if err != nil {
		return done, err
	}
	var jobs map[JobID]Job
	reserved := map[JobID]bool{}
	err = c.eachTenant(ctx, cluster, func(h holdings) (err error) {
		// Slurm is asked after the cell, so it knows every live job that holds something (I4 in doc.go).
		if jobs, err = c.Slurm.Jobs(ctx, 0); err != nil {
			return err
		}
		mergeComponents(jobs)
		for id := range h.reservations {
			reserved[id] = true
		}
		return h.sync(ctx, jobs, &done)
	})
	for id, job := range jobs {
		if job.State == running && id == job.owner() && !reserved[id] {
			err = errors.Join(err, errs.Wrap(c.restore(ctx, cluster, job, &done), "restore the reservation of job %s", id))
		}
	}
	return done, err
}

// sync does the reservations first, because removing a volume can take long.
func (h holdings) sync(ctx context.Context, jobs map[JobID]Job, done *Changes) (err error) {
	for id, list := range h.reservations {
		if jobs[id].abandoned() || jobs[id].held() {
			err = errors.Join(err, h.release(ctx, id, done))
			continue
		}
		for _, r := range list {
			if r.Left < r.TTL*9/10 {
				_, failed := h.cell.RenewReservation(ctx, r.Job, 0)
				err = errors.Join(err, note(&done.Renewed, r.Job, failed))
			}
		}
	}
	for id := range h.volumes {
		if jobs[id].abandoned() || jobs[id].held() {
			err = errors.Join(err, h.removeVolumes(ctx, id, done))
		}
	}
	return err
}

func (c Controller) restore(ctx context.Context, cluster string, job Job, done *Changes) error {
	if r, err := ParseRequest(strings.NewReader(job.Directives)); err != nil || r.Rate == (client.Rate{}) {
		return nil // it never had a reservation
	}
	p, err := c.plan(ctx, cluster, job)
	if err != nil {
		return err
	}
	return note(&done.Restored, p.Tenant+"/"+p.Job, c.withCell(ctx, p.Tenant, func(cell *client.Cell) error { return reserve(ctx, cell, p) }))
}
