// Package cluster forwards released names to strake/ctl/bench/cluster.
//
// Deprecated: use strake/ctl/bench/cluster.
package cluster

import (
	"context"

	"strake/ctl/bench/cluster"
)

// The released types.
type (
	Cluster = cluster.Cluster
	Options = cluster.Options
	Process = cluster.Process
	Program = cluster.Program
	Result  = cluster.Result
	T       = cluster.T
)

// Build calls [cluster.Build].
func Build(ctx context.Context, dir string) (binary string, err error) {
	return cluster.Build(ctx, dir)
}

// New calls [cluster.New].
func New(t T, opts Options) *Cluster {
	return cluster.New(t, opts)
}

// Start calls [cluster.Start].
func Start(ctx context.Context, opts Options) (*Cluster, error) {
	return cluster.Start(ctx, opts)
}

// Command calls [cluster.Command].
func Command(ctx context.Context, binary string, args ...string) (Result, error) {
	return cluster.Command(ctx, binary, args...)
}
