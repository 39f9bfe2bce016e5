package worker

import (
	"context"
	"os"

	"strake/client"
	"strake/ctl/bench/workload"
	"strake/internal/errs"
)

const (
	NotedBlocks          = 4096 // size in blocks of a volume whose writer is killed, not counting one spare block
	maxLoggedWriteBlocks = 16   // maximum number of blocks in one write
	NotedLeast           = 20   // flushed operations before the writer may be killed
)

// writeAndLog writes to a volume until the worker is killed. It logs to a file which operations have started
// and which are durable.
func writeAndLog(ctx context.Context, req Request) error {
	f, err := os.Create(req.Notes)
	if err != nil {
		return errs.As(err, errs.Unavailable, "write notes")
	}
	defer f.Close()
	cell, err := client.Dial(ctx, client.Config{Addresses: req.Job.Cell})
	if err != nil {
		return err
	}
	defer cell.Close()
	v, err := cell.Open(ctx, req.Job.Volume, client.OpenOptions{Write: true})
	if err != nil {
		return err
	}
	return workload.Write(ctx, v, NotedPlan(*req.Job), f)
}

func NotedPlan(j Job) workload.Plan {
	return workload.Plan{Volume: j.Volume, Seed: j.Seed, First: 1, Blocks: NotedBlocks, Most: maxLoggedWriteBlocks}
}
