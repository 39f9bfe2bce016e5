package bench

import (
	"context"

	"strake/ctl/bench/cases"
	"strake/ctl/bench/host"
	"strake/ctl/bench/report"
	"strake/ctl/bench/worker"
)

// disk runs the ceiling that the disk sets, where the disk is known and bare.
func (b *bench) disk(ctx context.Context, c cases.Case) (*sample, error) {
	if !c.Write || c.Random || b.target.own == nil || b.Emulate != "" {
		return nil, nil
	}
	return b.computed(ctx, cases.DiskWrite, max(min(b.Seconds, shortestCeiling), b.Seconds*ceilingShare))
}

// computed runs a ceiling that needs no peer once.
func (b *bench) computed(ctx context.Context, name string, seconds float64) (*sample, error) {
	k, m := b.geometry()
	dir := b.Dir
	if b.target != nil && b.target.own != nil {
		dir = b.target.dir
	}
	s, err := b.alone(ctx, b.near, map[string][]int{host.RoleClient: {b.near.PID()}},
		worker.Request{Do: worker.DoCompute, Name: name, Dir: dir, K: k, M: m, Seconds: seconds})
	if err != nil {
		return nil, err
	}
	into := b.ceilingSeries(report.Outcome{Name: cases.CeilingPrefix + name, BlockBytes: cases.MiB, QueueDepth: 1, Clients: 1})
	into.samples = append(into.samples, s)
	return s, nil
}
