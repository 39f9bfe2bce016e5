package inprocess

import (
	"context"
	"sync"
	"testing"
	"time"

	"strake/client"
	"strake/internal/identity"
	"strake/internal/layout"
	"strake/node/export"
)

func setQoS(t *testing.T, cell *client.Cell, name string, change client.QoSChange) {
	t.Helper()
	succeeds(t, errOf(cell.SetVolumeQoS(t.Context(), name, change)))
	time.Sleep(time.Second)
}

func wantRatio(t *testing.T, what string, ratio, least, most float64) {
	t.Helper()
	if t.Logf("%s: %.3f", what, ratio); !(ratio >= least && ratio <= most) {
		t.Errorf("%s: want %v to %v", what, least, most)
	}
}

func scattered(n int64) int64 { return n * 37 * jobPiece }

// keepReading is readUntil for one load.
func keepReading(t *testing.T, v *client.Volume, depth int, next func(int64) int64) (rate func(time.Duration) float64, stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	group := new(sync.WaitGroup)
	return readUntil(ctx, group, v, depth, next), func() { cancel(); group.Wait() }
}

func TestClientsShareTheLimitOfAVolumeThatTheyHaveOpen(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startOnBus(t)
		admin := c.Dial()
		createTagged(t, admin, "v", "t", pattern(1, jobVolume))
		first, second := open(t, c.Dial(), "v", client.OpenOptions{}), open(t, c.Dial(), "v@t", client.OpenOptions{})
		setQoS(t, admin, "v", client.QoSChange{LimitBytes: new(int64(mib))})
		rate, stop := keepReading(t, first, 2, scattered)
		defer stop()
		wantRatio(t, "alone", rate(4*time.Second)/mib, 0.95, 1.1)
		deepRate, stopDeep := keepReading(t, second, 64, scattered)
		time.Sleep(2 * time.Second)
		wantRatio(t, "the shallow reader", rate(4*time.Second)/mib, 0.45, 0.55)
		wantRatio(t, "the deep reader of a tag", deepRate(4*time.Second)/mib, 0.45, 0.55)
		stopDeep()
		time.Sleep(3 * time.Second)
		wantRatio(t, "alone again", rate(4*time.Second)/mib, 0.95, 1.05)
		setQoS(t, admin, "v", client.QoSChange{LimitBytes: new(int64), LimitOps: new(int64(40))})
		wantRatio(t, "of a limit on operations", rate(2*time.Second)/jobPiece/40, 0.95, 1.05)
	})
}

func TestAVolumesLimitCoversWritesAndBatchesAndEndsWhileTheyWait(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cell := start(t, Options{Chunkds: 3, Direct: true}).Dial()
		create(t, cell, "v", 4*mib, 2, 1)
		setQoS(t, cell, "v", client.QoSChange{LimitBytes: new(int64(mib / 4))})
		v, began := open(t, cell, "v", writing), time.Now()
		write(t, v, pattern(1, mib), 0)
		succeeds(t, v.ReadBatch(t.Context(), []client.Range{{Buf: make([]byte, mib/2)}, {Offset: mib, Buf: make([]byte, mib/2)}}))
		wantRatio(t, "seconds for 2 MiB", time.Since(began).Seconds(), 7.8, 9)

		short, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		failsSaying(t, "a write past its deadline", errOf(v.WriteAtContext(short, pattern(2, 4*mib), 0)), client.ErrDeadline, "rate limit")
		began = time.Now()
		holds(t, v, pattern(1, mib)[:block], 0)
		wantRatio(t, "seconds for the next read", time.Since(began).Seconds(), 0, 0.5)

		var group sync.WaitGroup
		group.Go(func() { write(t, v, pattern(3, 4*mib), 0) })
		time.Sleep(time.Second)
		setQoS(t, cell, "v", client.QoSChange{LimitBytes: new(int64)})
		group.Wait()
		wantRatio(t, "seconds until the limit has ended", time.Since(began).Seconds(), 1, 4)
	})
}

func classBytes(t *testing.T, admin *client.Cell, class layout.Class) (read, written uint64) {
	for _, server := range sure(admin.Figures(t.Context())) {
		for _, f := range server.Classes {
			if f.Class == uint32(class) {
				read, written = read+f.ReadBytes, written+f.WroteBytes
			}
		}
	}
	return read, written
}

func TestOpenHandlesFollowTheVolumesClassUnlessTheyHaveTheirOwn(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, data := start(t, Options{Chunkds: 3, Direct: true, TLS: true}), pattern(1, mib)
		admin, acme := withTenants(t, c, "acme"), c.DialAs(c.PolicyOf(identity.Client, "trainer", "acme"))
		createTagged(t, acme, "v", "t", data)
		follower, own := open(t, acme, "v@t", client.OpenOptions{}), open(t, acme, "v@t", client.OpenOptions{Class: "training"})
		w := open(t, acme, "v", writing)
		write(t, w, data[:block], 0) // it is flushed in another class
		setQoS(t, acme, "v", client.QoSChange{Class: "checkpoint"})
		holds(t, follower, data, 0)
		holds(t, own, data, 0)
		write(t, w, data, 0)
		flush(t, w)
		read, written := classBytes(t, admin, layout.ClassCheckpoint)
		wantRatio(t, "MiB read in the new class", float64(read)/mib, 1, 1.1)
		wantRatio(t, "MiB written in it", float64(written)/mib, 1.5, 1.6)
	})
}

func TestADiskReportsTheTimeInWhichItsReadsWait(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, admin := startEmulated(t, false)
		reserve(t, c, admin, "run", mib)
		create(t, admin, "v", mib, 2, 1)
		setQoS(t, admin, "v", client.QoSChange{LimitBytes: new(int64(mib))})
		cell := c.Dial().ForJob("run", "")
		disk := got[*export.Volume](t)(export.Open(t.Context(), cell, "v", export.Options{}))
		var group sync.WaitGroup
		for range 4 {
			group.Go(func() { succeeds(t, disk.Read(t.Context(), make([]byte, mib), 0)) })
		}
		group.Wait()
		time.Sleep(5 * time.Second)
		succeeds(t, disk.Close(t.Context()))
		succeeds(t, cell.Close())
		wantRatio(t, "seconds of stall", reservation(t, admin, "run").Stall.Seconds(), 3.8, 4.1)
	})
}

func TestWaitingForAVolumesLimitDoesNotTimeAnExportOut(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 3})
		cell := c.Dial()
		create(t, cell, "v", mib, 2, 1)
		setQoS(t, cell, "v", client.QoSChange{LimitBytes: new(int64(mib / 4))})
		d, p := exported(t, cell, export.Options{IOTimeout: time.Second}), pattern(1, mib)
		succeeds(t, d.Write(t.Context(), p, 0, true))
		succeeds(t, d.Read(t.Context(), p, 0))

		impatient := exported(t, cell, export.Options{ReadOnly: true, IOTimeout: time.Second})
		KillAll(c.Chunkds...)
		began := time.Now()
		fails(t, "a read in an outage", impatient.Read(t.Context(), p, 0), client.ErrDeadline, client.ErrUnavailable)
		wantRatio(t, "seconds for the limit and then the timeout", time.Since(began).Seconds(), 4.8, 5.2)
		for _, s := range c.Chunkds {
			s.Restart()
		}
	})
}
