package history

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	"golang.org/x/sys/unix"

	"strake/client"
	"strake/ctl/bench/workload"
)

const (
	// FightBlocks is the number of a volume's blocks that fighters (competing writers, see [Fighter]) read
	// and write.
	FightBlocks = 4
	// MaxFighters bounds the fighters of a volume.
	MaxFighters = 16

	maxTurnOps  = 4                      // maximum operations in one turn, which is one forced open of the volume
	turnTimeout = 20 * time.Second       // timeout of one turn
	maxPause    = 800 * time.Millisecond // maximum pause between turns
)

// Fighter repeatedly takes a volume from other writers by force, reads and durably writes single blocks, and
// loses the volume again. It logs its operations in the following lines, which package history reads. AT is
// the machine's monotonic clock in nanoseconds, which all processes and containers of one machine share.
//
//	write BLOCK VALUE AT   begins a write
//	read BLOCK AT          begins a read
//	done VALUE AT          ends the last operation; without this line, its outcome is unknown
//
// A read counts only if a durable write after it proves that the reader still held the lease, because a
// deposed writer may serve stale data (docs/guarantees.md, P4).
type Fighter struct {
	Cell   *client.Cell
	Volume string    // must have at least FightBlocks + MaxFighters blocks
	Number int       // from 0, below MaxFighters
	Out    io.Writer // receives each line in one call

	r *rand.Rand
}

// Fight competes for the volume until ctx ends. It returns an error if a block is wrong.
// A refused or timed-out operation only ends the current attempt.
func (f *Fighter) Fight(ctx context.Context, seed uint64) error {
	f.r = rand.New(rand.NewPCG(seed, uint64(f.Number)))
	for ctx.Err() == nil {
		if err := f.turn(ctx); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Duration(f.r.Int64N(int64(maxPause)))): // random, so that some turns outlast the other fighters' pauses
		}
	}
	return nil
}

// turn takes the volume and performs a few operations. It stops early if it loses the volume.
func (f *Fighter) turn(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, turnTimeout)
	defer cancel()
	vol, err := f.Cell.Open(ctx, f.Volume, client.OpenOptions{Write: true, Force: true})
	if err != nil {
		return nil
	}
	defer vol.CloseContext(ctx)
	for range 1 + f.r.IntN(maxTurnOps) {
		block := f.r.Uint64N(FightBlocks)
		if f.r.IntN(2) == 0 {
			if ok, err := f.read(ctx, vol, block); !ok || err != nil {
				return err
			}
			continue
		}
		value := f.value()
		f.logf("write %d %d %d", block, value, Now())
		if f.write(ctx, vol, block, value) != nil {
			return nil // the write may have taken effect
		}
		f.logf("done %d %d", value, Now())
	}
	return nil
}

func (f *Fighter) read(ctx context.Context, vol *client.Volume, block uint64) (ok bool, err error) {
	f.logf("read %d %d", block, Now())
	b := make([]byte, workload.BlockSize)
	if _, err := vol.ReadAtContext(ctx, b, int64(block)*workload.BlockSize); err != nil {
		return false, nil
	}
	if f.write(ctx, vol, FightBlocks+uint64(f.Number), f.value()) != nil {
		return false, nil
	}
	stamp, err := workload.Read(b, f.Volume, block)
	if err == nil {
		f.logf("done %d %d", stamp.Op, Now())
	}
	return err == nil, err
}

// write writes a block and flushes.
func (f *Fighter) write(ctx context.Context, vol *client.Volume, block, value uint64) error {
	b := make([]byte, workload.BlockSize)
	workload.Fill(b, f.Volume, workload.Stamp{Block: block, Op: value})
	if _, err := vol.WriteAtContext(ctx, b, int64(block)*workload.BlockSize); err != nil {
		return err
	}
	return vol.Flush(ctx)
}

// value returns a value that no other write has used, whether by another fighter or by an earlier incarnation
// of this one.
func (f *Fighter) value() uint64 { return uint64(Now())*MaxFighters + uint64(f.Number) }

func (f *Fighter) logf(format string, args ...any) { fmt.Fprintf(f.Out, format+"\n", args...) }

// Now returns the machine's monotonic clock in nanoseconds. Fighters use it for their timestamps.
func Now() int64 {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &t) // fails only for an unknown clock
	return t.Nano()
}
