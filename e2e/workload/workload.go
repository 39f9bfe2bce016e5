// Package workload forwards released names to strake/ctl/bench/workload.
//
// Deprecated: use strake/ctl/bench/workload.
package workload

import (
	"context"
	"io"

	"strake/client"
	"strake/ctl/bench/workload"
)

// The released constants.
const (
	BlockSize   = workload.BlockSize
	FightBlocks = workload.FightBlocks
	MaxFighters = workload.MaxFighters
)

// The released types.
type (
	Fighter = workload.Fighter
	History = workload.History
	Op      = workload.Op
	Plan    = workload.Plan
	Stamp   = workload.Stamp
)

// Fill calls [workload.Fill].
func Fill(p []byte, volume string, s Stamp) {
	workload.Fill(p, volume, s)
}

// Read calls [workload.Read].
func Read(p []byte, volume string, block uint64) (Stamp, error) {
	return workload.Read(p, volume, block)
}

// NewHistory calls [workload.NewHistory].
func NewHistory(volume string, blocks uint64) *History {
	return workload.NewHistory(volume, blocks)
}

// Now calls [workload.Now].
func Now() int64 {
	return workload.Now()
}

// Progress calls [workload.Progress].
func Progress(lines string) (began, flushed uint64) {
	return workload.Progress(lines)
}

// Write calls [workload.Write].
func Write(ctx context.Context, vol *client.Volume, p Plan, w io.Writer) error {
	return workload.Write(ctx, vol, p, w)
}
