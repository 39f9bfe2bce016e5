package nbd

import (
	"bytes"
	"context"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"strake/internal/membudget"
)

// gatedDisk counts its reads, and holds them until the gate is closed.
type gatedDisk struct {
	*memDisk
	gate  chan struct{}
	reads atomic.Int32
}

func (d *gatedDisk) Read(ctx context.Context, _ []byte, _ int64) error {
	d.reads.Add(1)
	select {
	case <-d.gate:
	case <-ctx.Done():
	}
	return ctx.Err()
}

func TestLargeRequestsWidenTheWindowWithinTheBudget(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct {
		budget   int64
		length   uint32
		want     int32
		answered bool
	}{{0, mib, 64, true}, {10 * mib, mib, 74, true}, {1024 * mib, mib, 256, false}, {1024 * mib, 4096, maxInFlight, true}} {
		synctest.Test(t, func(t *testing.T) {
			budget := membudget.Process()
			change := c.budget - budget.Free()
			budget.Add(change)
			defer budget.Add(-change)
			disk := &gatedDisk{memDisk: newMemDisk("d", mib), gate: make(chan struct{})}
			near, far := net.Pipe()
			defer near.Close()
			ctx, stop := context.WithCancel(t.Context())
			ended := make(chan error)
			go func() { ended <- NewServer(nil, nil).transmit(ctx, far, agreement{disk: disk}) }()
			go near.Write(bytes.Repeat(command(cmdRead, 0, 0, c.length), int(c.want)+1))
			go io.Copy(io.Discard, near)
			synctest.Wait()
			if got := disk.reads.Load(); got != c.want {
				t.Errorf("%+v: %d requests are in flight", c, got)
			}
			if c.answered {
				close(disk.gate)
				synctest.Wait()
				defer func() { <-ended }()
				defer stop()
			} else {
				stop()
				<-ended
			}
			if budget.Free() != c.budget {
				t.Errorf("%+v: %d bytes are free afterwards", c, budget.Free())
			}
		})
	}
}
