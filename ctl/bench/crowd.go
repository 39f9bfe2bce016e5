package bench

import (
	"context"
	"sync"

	"strake/ctl/bench/cases"
	"strake/ctl/bench/report"
	"strake/ctl/bench/worker"
)

// crowd is an aggressor of many processes that read one volume.
type crowd struct {
	i       *interference
	load    cases.Case
	volume  string
	readers worker.Group

	// running waits for the goroutine that sets replies and err.
	running sync.WaitGroup
	replies []worker.Reply
	err     error
}

func (c *crowd) begin(ctx context.Context) error {
	i := c.i
	for range c.load.Clients {
		reader, err := i.launcher.Start()
		if err != nil {
			return err
		}
		c.readers = append(c.readers, reader)
	}
	_, err := c.readers.All(ctx, func(n int) worker.Request {
		job := worker.Job{Cell: i.target.address, Volume: c.volume, Case: c.load, Size: i.Size,
			Seed: i.Seed + 1 + uint64(n), Clients: 1, Seconds: i.Seconds, Gen: readGen}
		return worker.Request{Do: worker.DoOpen, Job: &job}
	})
	if err != nil {
		return err
	}
	run := worker.Request{Do: worker.DoRun, Seconds: i.Seconds + leadIn.Seconds()}
	c.running.Go(func() { c.replies, c.err = c.readers.All(ctx, func(int) worker.Request { return run }) })
	return nil
}

func (c *crowd) end(context.Context, int64) (float64, error) {
	c.running.Wait()
	if c.err != nil {
		return 0, c.err
	}
	var bytes, seconds float64
	for _, r := range c.replies {
		bytes, seconds = bytes+float64(r.Tally.Bytes), max(seconds, r.Tally.Seconds)
	}
	return report.Ratio(bytes/cases.MiB, seconds), nil
}

func (c *crowd) close() error {
	c.running.Wait()
	for _, reader := range c.readers {
		reader.Stop()
	}
	return nil
}

func (c *crowd) pids() (pids []int) {
	for _, reader := range c.readers {
		pids = append(pids, reader.PID())
	}
	return pids
}
