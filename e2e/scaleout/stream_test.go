package scaleout

import (
	"testing"
	"testing/synctest"
	"time"

	"strake/e2e/internal/hardware"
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

// An ordinary window keeps at most eight of these links busy.
func TestAStreamWidensOnlyIfItsLimitLeavesRoom(t *testing.T) {
	const size, link = 768 * mib, 4 * mib
	onRig(t, "18 servers", slowLinks(18, link), size, func(t *testing.T, r *rig) {
		r.limitTraining(2 * link)
		if got := r.read(plain, 128*mib, "v"); got.wire > 1.1 {
			t.Errorf("a throttled stream has fetched %.2f times what it has read", got.wire)
		}
		r.limitTraining(30 * link)
		if got := r.read(plain, size, "v").rate / link; got <= 8 {
			t.Errorf("far below its limit, a stream has kept %.1f links busy", got)
		}
	})
}
