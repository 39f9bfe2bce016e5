package slurm

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"strake/client"
	"strake/client/archive"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/internal/task"
)

const (
	// reservationTTL is how long a reservation outlasts the last Sync.
	reservationTTL = time.Hour
	// A waiting job tries again after a pause that doubles from minPause to maxPause.
	minPause, maxPause = 250 * time.Millisecond, 4 * time.Second
	// askTries is how often a call to slurmctld is tried. The pauses add up to about 8 s.
	askTries = 6
	// attemptTimeout turns a call that hangs, as in a cell without quorum, into a reason to wait.
	attemptTimeout = 30 * time.Second
	// watchTimeout is how long an attempt waits for a dataset's copy.
	watchTimeout = 20 * time.Second
	// askInterval is how often a waiting job asks Slurm whether it is still pending.
	askInterval   = 30 * time.Second
	commentPrefix = "strake: "
)

// Controller does the work of the burst buffer hooks.
type Controller struct{ Site }

// StageIn waits until a pending job's datasets are on flash and its reservation is admitted.
// Meanwhile, the job's AdminComment says why it waits. It fails if waiting can't help.
func (c Controller) StageIn(ctx context.Context, id JobID) (Plan, error) {
	p, job, err := c.lookUp(ctx, id)
	if err != nil {
		return p, err
	}
	asked := time.Now()
	pauses := task.Backoff{First: minPause, Max: maxPause}
	for attempt := 1; ; attempt++ {
		err := c.admit(ctx, p, attempt > 1) // the first attempt does not watch, so the reason is reported early
		if err == nil || !temporary(err) || ctx.Err() != nil {
			c.comment(ctx, &job, "")
			return p, err
		}
		c.comment(ctx, &job, commentPrefix+"waiting: "+err.Error())
		if err := task.Real.Sleep(ctx, pauses.Delay(attempt)); err != nil {
			return p, err
		}
		if time.Since(asked) < askInterval {
			continue
		}
		// Slurm kills the hook of a job that is cancelled, unless slurmctld has crashed since.
		asked = time.Now()
		if now, err := c.job(ctx, id); err == nil && now.State != pending {
			return p, errs.New(errs.Canceled, "", "job %s is no longer pending", id)
		}
	}
}

// PreRun confirms, without waiting, that a job still has what StageIn got for it.
func (c Controller) PreRun(ctx context.Context, id JobID) (Plan, error) {
	p, _, err := c.lookUp(ctx, id)
	if err != nil {
		return p, err
	}
	return p, c.admit(ctx, p, false)
}

func (c Controller) lookUp(ctx context.Context, id JobID) (p Plan, job Job, err error) {
	var cluster string
	err = retry(ctx, func() (err error) {
		if cluster, err = c.Slurm.Cluster(ctx); err == nil {
			job, err = c.job(ctx, id)
		}
		return err
	})
	if err == nil && job.over() {
		err = errs.New(errs.NotFound, "", "job %s is not in Slurm's queue", id)
	}
	if err == nil {
		p, err = c.plan(ctx, cluster, job)
	}
	return p, job, err
}

// retry retries ask while slurmctld is restarting or briefly busy.
func retry(ctx context.Context, ask func() error) error {
	return task.Backoff{First: minPause, Tries: askTries}.Retry(ctx, task.Real, func() (bool, error) {
		err := ask()
		return err != nil, err
	})
}

func temporary(err error) bool {
	kinds := []errs.Kind{errs.Unavailable, errs.NoSpace, errs.Deadline, errs.Overloaded, errs.NotLeader, errs.LeaseLost}
	return slices.Contains(kinds, errs.KindOf(err)) && !errors.Is(err, archive.ErrNoPolicy)
}

// comment sets a job's AdminComment, unless it holds a text that strake did not write.
func (c Controller) comment(ctx context.Context, job *Job, text string) {
	if text == job.AdminComment || job.AdminComment != "" && !strings.HasPrefix(job.AdminComment, commentPrefix) {
		return
	}
	if err := c.Slurm.SetAdminComment(ctx, job.ID, text); err != nil {
		c.Logger.Warn("reporting why a job waits failed", "job", job.ID, "err", err)
		return
	}
	job.AdminComment = text
}

// admit makes one attempt. The reservation comes last, so that a job holds no bandwidth while
// its datasets are copied. With watch, it follows the first unfinished copy for a while.
func (c Controller) admit(ctx context.Context, p Plan, watch bool) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	return c.withCell(ctx, p.Tenant, func(cell *client.Cell) error {
		if err := checkTenant(ctx, cell, p); err != nil {
			return err
		}
		if err := cmp.Or(checkScratch(ctx, cell, p), checkFileSystems(ctx, cell, p)); err != nil {
			return err
		}
		var waiting error
		for _, name := range p.Datasets { // all are copied at the same time
			err := c.stage(ctx, cell, name, watch && waiting == nil)
			if err != nil && !temporary(err) {
				return err
			}
			waiting = cmp.Or(waiting, err)
		}
		if waiting != nil {
			return waiting
		}
		return reserve(ctx, cell, p)
	})
}

// checkTenant detects the problems that would otherwise fail only once the job has nodes.
func checkTenant(ctx context.Context, cell *client.Cell, p Plan) error {
	if p.Class != "" {
		if _, err := cell.Class(ctx, p.Class); err != nil {
			return err
		}
	}
	t, err := cell.LookUpTenant(ctx, p.Tenant)
	switch scratch := uint64(p.Scratch); {
	case err != nil:
		return ignoreMissing(err) // a tenant that was never created has no limits
	case p.Class != "" && p.Class != "background" && len(t.Classes) > 0 && !slices.Contains(t.Classes, p.Class):
		return errs.New(errs.PermissionDenied, "", "tenant %s may not use class %s", p.Tenant, p.Class).WithHint("use %s", strings.Join(t.Classes, " or "))
	case scratch == 0:
	case t.QuotaBytes > 0 && scratch > t.QuotaBytes:
		return errs.New(errs.TooLarge, "", "scratch of %s exceeds tenant %s's quota of %s", layout.SizeText(scratch), p.Tenant, layout.SizeText(t.QuotaBytes))
	case t.QuotaBytes > 0 && t.Bytes+scratch > t.QuotaBytes, t.QuotaVolumes > 0 && t.Volumes >= t.QuotaVolumes:
		return errs.New(errs.NoSpace, "", "tenant %s's quota has no room for scratch of %s", p.Tenant, layout.SizeText(scratch))
	}
	return nil
}

// checkFileSystems looks up the job's file systems as the job's tenant (I2 in doc.go).
func checkFileSystems(ctx context.Context, cell *client.Cell, p Plan) (err error) {
	for _, name := range p.FileSystems {
		volume, snapshot, _ := strings.Cut(name, "@")
		if _, err = cell.FileSystem(ctx, volume); err == nil && snapshot != "" {
			_, err = cell.Snapshot(ctx, name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkScratch keeps a job waiting whose scratch volume the cell could not hold even if it were empty.
// A tenant is not told the sizes of the tiers.
func checkScratch(ctx context.Context, cell *client.Cell, p Plan) error {
	if p.Scratch == 0 {
		return nil
	}
	status, err := cell.Status(ctx)
	if err != nil {
		return err
	}
	// No default geometry has less parity than 4+2. Servers may yet come back or be added.
	if most := status.TotalBytes / 3 * 2; uint64(p.Scratch) > most {
		return errs.New(errs.NoSpace, "", "scratch of %s is more than the cell's whole capacity of %s", layout.SizeText(uint64(p.Scratch)), layout.SizeText(most))
	}
	return nil
}

// stage asks the cell to stage a dataset that was evicted, and fails until the dataset is ready. Each request
// restarts a copy that has failed, so only a caller that watches sees such a failure.
func (c Controller) stage(ctx context.Context, cell *client.Cell, name string, watch bool) error {
	tag, err := cell.Snapshot(ctx, name) // as the job's tenant (I2)
	if err != nil || tag.Evicted == nil {
		return err
	}
	owner, _, _ := strings.Cut(name, "/") // only the owner may stage a shared tag
	return c.withCell(ctx, owner, func(cell *client.Cell) error {
		s, err := archive.Stage(ctx, cell, name, archive.StageOptions{})
		if err != nil || s.Ready {
			return err
		}
		if watch {
			ctx, cancel := context.WithTimeout(ctx, watchTimeout)
			defer cancel()
			if _, err := archive.Stage(ctx, cell, name, archive.StageOptions{Wait: true}); ctx.Err() == nil {
				return err
			}
		}
		return errs.New(errs.Unavailable, "", "%s is being staged from its archive: %s", name, cmp.Or(s.Problem, "the copy is in progress"))
	})
}

// reserve makes or renews a job's reservation. Error: NoSpace, which says what is free.
func reserve(ctx context.Context, cell *client.Cell, p Plan) error {
	if p.Rate == (client.Rate{}) {
		return nil
	}
	want := client.Reservation{Job: p.Job, Tenant: p.Tenant, Class: p.Class, Tier: p.Tier, Rate: p.Rate, CheckpointBytes: p.Checkpoint, TTL: reservationTTL}
	// A waiting job makes dry runs, because refusals would fill the audit log.
	_, _, err := cell.Reservations(ctx, p.Job)
	if errs.KindOf(err) == errs.NotFound {
		err = checkFits(ctx, cell, want)
	}
	if err != nil {
		return err
	}
	if _, err = cell.Reserve(ctx, want, false); errs.KindOf(err) == errs.Conflict { // left by an earlier job with this ID
		if err = ignoreMissing(cell.EndReservation(ctx, p.Job)); err == nil {
			_, err = cell.Reserve(ctx, want, false)
		}
	}
	if err == nil {
		_, err = cell.RenewReservation(ctx, p.Job, 0)
	}
	return err
}

func checkFits(ctx context.Context, cell *client.Cell, want client.Reservation) error {
	a, err := cell.Reserve(ctx, want, true)
	total := qos.Rate(want.Rate).Plus(qos.Rate{Bytes: want.CheckpointBytes})
	switch capacity := qos.Rate(a.Capacity); {
	case err != nil || a.Fits:
		return err
	case !qos.Short(total, capacity, qos.Rate{}).IsZero(): // servers may yet come back
		return errs.New(errs.NoSpace, "", "%v is more than the cell's whole capacity of %s", total, capacity.Either())
	default:
		return errs.New(errs.NoSpace, "", "%v is requested, and %s is free", total, qos.Free(capacity, qos.Rate(a.Reserved)).Either())
	}
}
