package bench

import (
	"context"
	"errors"

	"strake/ctl/bench/cases"
	"strake/ctl/bench/report"
	"strake/ctl/bench/worker"
)

// inProcessWriter is an aggressor that writes from the process of the victim (the load whose latency is
// measured), through the same client. close removes its volume.
type inProcessWriter struct {
	i       *interference
	process *worker.Process // the victim's process
	volume  string
	begun   bool
}

func (a *inProcessWriter) begin(ctx context.Context) error {
	i, load := a.i, cases.AggressorLoads()[1]
	i.gen++
	j := worker.Job{Cell: i.target.address, Volume: "aggressor", Case: load, Size: i.Size, Seed: i.Seed + 1, Clients: 1, Gen: i.gen + readGen}
	if err := i.create(ctx, j.Volume, i.Size); err != nil {
		return err
	}
	a.volume = j.Volume
	if _, err := a.process.Do(ctx, worker.Request{Do: worker.DoBeside, Job: &j}); err != nil {
		return err
	}
	_, err := a.process.Do(ctx, worker.Request{Do: worker.DoBegin, Seconds: i.Seconds + leadIn.Seconds()})
	a.begun = err == nil
	return err
}

func (a *inProcessWriter) end(ctx context.Context, _ int64) (float64, error) {
	a.begun = false
	r, err := a.process.Do(ctx, worker.Request{Do: worker.DoEnd})
	if err != nil {
		return 0, err
	}
	return report.Ratio(float64(r.Tally.Bytes)/cases.MiB, r.Tally.Seconds), nil
}

func (a *inProcessWriter) close() error {
	ctx, cancel := context.WithTimeout(context.Background(), maintenanceTimeout)
	defer cancel()
	var err error
	if a.begun {
		_, err = a.process.Do(ctx, worker.Request{Do: worker.DoEnd})
	}
	if a.volume == "" {
		return err
	}
	return errors.Join(err, a.i.target.cell.RemoveVolume(ctx, a.volume, true))
}

func (a *inProcessWriter) pids() []int { return nil } // the victim's process is already counted
