package client

import (
	"cmp"
	"context"
	"os"
	"strings"
	"time"

	"strake/client/internal/volume"
)

// withJob takes the job and its class from the environment, where a scheduler puts them.
func (c Config) withJob() Config {
	if !c.Internal.Janitor {
		c.Job = cmp.Or(c.Job, strings.TrimSpace(os.Getenv("STRAKE_JOB")))
		c.Class = cmp.Or(c.Class, strings.TrimSpace(os.Getenv("STRAKE_CLASS")))
	}
	return c
}

// ForJob returns a Cell that differs from c in Config.Job and Config.Class; "" leaves either unset. It
// lets one process work for several jobs. The two share a session, so closing either closes both.
func (c *Cell) ForJob(job, class string) *Cell {
	other := *c
	other.cfg.Job, other.cfg.Class = job, class
	return &other
}

// Job returns the name of the job whose reservation the Cell's I/O counts against, or "".
func (c *Cell) Job() string { return c.cfg.Job }

// ReportStall adds to the time that the job has waited for data, which Reservations returns.
// It never blocks: the time is sent within a few seconds, or by Close.
func (c *Cell) ReportStall(d time.Duration) { c.session.ReportStall(c.cfg.Job, d) }

// flow returns the job and class of a new handle.
func (c *Cell) flow(ctx context.Context, op, class string) (f volume.Flow, err error) {
	f.Job = c.cfg.Job
	class = cmp.Or(class, c.cfg.Class)
	if class != "" {
		f.Class, err = c.session.ClassNumber(ctx, op, class)
	}
	return f, err
}
