package worker

import (
	"context"
	"os"

	"strake/client"
	"strake/ctl/bench/workload"
	"strake/internal/errs"
)

const (
	NotedBlocks = 4096 // of a volume whose writer is killed, but for one
	notedMost   = 16   // blocks of one of its writes
	NotedLeast  = 20   // flushed operations before it may be killed
)

// note is the worker's side: it writes to a volume until it is killed, and notes in
// a file what it began and what is durable.
func note(ctx context.Context, o Request) error {
	f, err := os.Create(o.Notes)
	if err != nil {
		return errs.As(err, errs.Unavailable, "write notes")
	}
	defer f.Close()
	cell, err := client.Dial(ctx, client.Config{Addresses: o.Job.Cell})
	if err != nil {
		return err
	}
	defer cell.Close()
	v, err := cell.Open(ctx, o.Job.Volume, client.OpenOptions{Write: true})
	if err != nil {
		return err
	}
	return workload.Write(ctx, v, NotedPlan(*o.Job), f)
}

func NotedPlan(j Job) workload.Plan {
	return workload.Plan{Volume: j.Volume, Seed: j.Seed, First: 1, Blocks: NotedBlocks, Most: notedMost}
}
