package scaleout

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/client"
	"strake/e2e/hardware"
	"strake/internal/membudget"
)

// The servers of one segment, with one connection each, move 8 GB/s of data. The rates are of fake time.
func TestAStreamUsesMoreServersThanOneSegmentHas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, least = 768 * mib, 12 * hardware.GB
		r := startRig(t, datacenter(24))
		written, read := r.write("v", size), r.read(plain, size, "v")
		t.Logf("written at %.1f GB/s, and read at %.1f GB/s with %.2f times the data", written.rate/hardware.GB, read.rate/hardware.GB, read.wire)
		if written.rate < least || read.rate < least || read.wire > 1.1 {
			t.Errorf("want %.0f GB/s and at most 1.1 times the data", least/hardware.GB)
		}
	})
}

func TestLargeReadsUseSeveralConnectionsToAServer(t *testing.T) {
	m := datacenter(6)
	m.connection, m.tls = hardware.GB/2, true
	const size = 256 * mib
	onRig(t, "TLS", m, size, func(t *testing.T, r *rig) {
		job := reading(r.open("v"), deep, 0, size)
		r.must(job()) // This opens the connections.
		if got, single := r.measure(size, job).rate, 6*m.connection; got < 1.5*single {
			t.Errorf("read at %.1f GB/s, where one connection to each server gives %.1f", got/hardware.GB, single/hardware.GB)
		}
	})
}

func TestLargeWritesUseAConnectionForEachDriveOfAServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := datacenter(6)
		m.connection, m.moreDrives, m.tls = hardware.GB/2, 3, true
		got, single := startRig(t, m).write("v", 768*mib).rate, dataShards*m.connection
		t.Logf("written at %.1f GB/s, where one connection to each server gives %.1f", got/hardware.GB, single/hardware.GB)
		if got < 1.2*single {
			t.Error("want 1.2 times that")
		}
	})
}

func (r *rig) limitTraining(rate hardware.Rate) {
	admin := r.node()
	class, err := admin.Class(r.t.Context(), "training")
	r.must(err)
	class.Limit.Bytes = int64(rate)
	_, err = admin.SetClass(r.t.Context(), class)
	r.must(err)
	time.Sleep(5 * time.Second) // The limit reaches the servers.
}

// startInference makes small reads all over the volume, until stop is called.
func (r *rig) startInference(size int64) (stop func()) {
	v, err := r.node().Open(r.t.Context(), "v", client.OpenOptions{Class: "inference"})
	r.must(err)
	var stopped atomic.Bool
	var reader errgroup.Group
	reader.Go(func() (err error) {
		block := make([]byte, 4096)
		for at := int64(0); err == nil && !stopped.Load(); at += 37 * mib {
			_, err = v.ReadAt(block, at%size)
			time.Sleep(20 * time.Millisecond)
		}
		return err
	})
	time.Sleep(2 * time.Second) // The servers' guards start.
	return func() {
		stopped.Store(true)
		r.must(reader.Wait())
	}
}

// widens reads the start of the volume, and reports whether the stream has borrowed the memory for a wide window.
func (r *rig) widens(size int64) (borrowed bool) {
	budget, node := membudget.Process(), r.node()
	budget.Add(gib)
	defer budget.Add(-gib)
	defer func() { r.must(node.Close()) }()
	v, err := node.Open(r.t.Context(), "v", client.OpenOptions{})
	r.must(err)
	free := budget.Free()
	r.must(plain.each(0, size, func(p []byte, at int64) error {
		_, err := v.ReadAt(p, at)
		borrowed = borrowed || budget.Free() < free
		return err
	}))
	return borrowed
}

func TestAThrottledStreamTriesAWideWindowOnlyWithoutInference(t *testing.T) {
	const size = 128 * mib
	onRig(t, "6 servers", datacenter(6), size, func(t *testing.T, r *rig) {
		r.limitTraining(16 * mib)
		if !r.widens(size) {
			t.Error("under a limit alone, a stream has tried no wide window")
		}
		defer r.startInference(size)()
		if r.widens(size) {
			t.Error("beside inference, a throttled stream has tried a wide window")
		}
	})
}
