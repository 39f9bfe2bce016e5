package scaleout

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"strake/e2e/hardware"
	"strake/internal/skiptest"
)

// onRig runs a subtest on a new cell that has the volume v.
func onRig(t *testing.T, name string, m machines, size int64, test func(*testing.T, *rig)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			r := startRig(t, m)
			r.write("v", size)
			test(t, r)
		})
	})
}

func (r *rig) setLinks(rate hardware.Rate) {
	for _, h := range r.Hosts {
		h.SetRate(rate)
	}
}

func TestReadersOnFullLinksFetchEachByteOnce(t *testing.T) {
	const size = 96 * mib
	for _, mbit := range []hardware.Rate{20, 200} {
		onRig(t, fmt.Sprint(mbit, "Mbit"), slowLinks(6, 0), size, func(t *testing.T, r *rig) {
			r.setLinks(mbit * hardware.Mbit)
			for _, a := range []access{plain, deep} {
				got := r.read(a, size, "v", "v")
				t.Logf("%+v: %.2f times the data, at %.1f links' worth", a, got.wire, got.rate/(mbit*hardware.Mbit))
				if got.wire > 1.1 {
					t.Error("want at most 1.1 times the data")
				}
			}
		})
	}
}

// busiest runs a job, and returns the server that has sent the most meanwhile.
func (r *rig) busiest(job func() error) (server int) {
	before := make([]int64, len(r.Hosts))
	for i, h := range r.Hosts {
		before[i] = h.Sent()
	}
	r.must(job())
	for i, h := range r.Hosts {
		if h.Sent()-before[i] > r.Hosts[server].Sent()-before[server] {
			server = i
		}
	}
	return server
}

// Without parity, the reader would need ten seconds or more in each case. The times are fake.
func TestAStreamLeavesALimpingServerWithinHalfASecond(t *testing.T) {
	const size = 128 * mib
	for name, limp := range map[string]func(r *rig, server int){
		"slow link":  func(r *rig, server int) { r.Hosts[server].SetRate(10 * hardware.Mbit) },
		"slow drive": func(r *rig, server int) { r.Drives[server].SetModel(hardware.DriveModel{Read: 10 * hardware.Mbit}) },
		"hung drive": func(r *rig, server int) { r.Drives[server].SetModel(hardware.DriveModel{Latency: 10 * time.Second}) },
	} {
		for _, a := range []access{plain, deep} {
			onRig(t, fmt.Sprint(name, a), datacenter(6), size, func(t *testing.T, r *rig) {
				v := r.open("v")
				server := r.busiest(reading(v, a, 0, size))
				limp(r, server)
				began := time.Now()
				r.must(reading(v, a, 0, size)())
				took := time.Since(began)
				t.Logf("the stream took %v", took)
				if took > 500*time.Millisecond {
					t.Error("want at most 500ms")
				}
				r.setLinks(r.serverLink)
				r.Drives[server].SetModel(r.drive)
				time.Sleep(15 * time.Second) // The server cannot stop before its drive has answered.
			})
		}
	}
}

// pauseAtRandom makes the servers answer late in turn, as lost packets or an overloaded client would.
func (r *rig) pauseAtRandom() {
	random := rand.New(rand.NewPCG(1, 2))
	for ; r.t.Context().Err() == nil; time.Sleep(1500 * time.Millisecond) {
		for _, i := range random.Perm(r.servers)[:r.servers/2] {
			r.Hosts[i].Pause(1200 * time.Millisecond)
		}
	}
}

// Now and then the pauses hit only one or two of the servers that the stream is using, and the reader rightly
// hedges around those. That adds up to a fifth to about one pass in ten, so the test measures several passes.
// A reader that hedges in every pause fetches about 1.15 times the data.
func TestReadersWaitOutPausesThatAllServersHave(t *testing.T) {
	skiptest.Long(t, "it moves more than 1 GiB")
	const size, passes = 384 * mib, 12
	onRig(t, "18 servers", slowLinks(18, 0), size, func(t *testing.T, r *rig) {
		r.setLinks(200 * hardware.Mbit)
		go r.pauseAtRandom()
		job := reading(r.open("v"), plain, 0, size)
		r.must(job()) // Its first pause looks like a failure of those servers.
		got := r.measure(passes*size, func() error {
			for range passes {
				if err := job(); err != nil {
					return err
				}
			}
			return nil
		})
		t.Logf("%.2f times the data, at %.0f MB/s", got.wire, got.rate/1e6)
		if got.wire > 1.1 {
			t.Error("want at most 1.1 times the data")
		}
	})
}

// Pauses make the servers probe each other's links often, which says nothing about a reader.
func TestProbesBetweenServersDoNotCountAsReads(t *testing.T) {
	onRig(t, "6 servers", slowLinks(6, 0), 8*mib, func(t *testing.T, r *rig) {
		r.open("v")
		go r.pauseAtRandom()
		got := r.measure(mib, func() error {
			time.Sleep(30 * time.Second) // fake time
			return nil
		})
		if got.wire > 0.1 {
			t.Errorf("an idle reader has fetched %.2f MiB", got.wire)
		}
	})
}

// The read takes the last block of one unit, and the rest from the next. On this link that takes about 170 ms.
func TestTheEdgeOfALargeReadMayTakeAsLongAsTheRest(t *testing.T) {
	const block = 4096
	onRig(t, "6 servers", slowLinks(6, 0), 8*mib, func(t *testing.T, r *rig) {
		v := r.open("v")
		read := func(at int64, bytes int) error {
			_, err := v.ReadAt(make([]byte, bytes), at)
			return err
		}
		r.must(read(5*mib, block))
		edgeServer := r.busiest(func() error { return read(mib/2, mib/4) })
		r.setLinks(50 * hardware.Mbit)
		for range 20 {
			r.must(read(mib-block, mib))
		}
		before := v.Stats().HedgedReads
		r.Hosts[edgeServer].Pause(80 * time.Millisecond)
		r.must(read(mib-block, mib))
		if v.Stats().HedgedReads != before {
			t.Error("the read was hedged before its large request had finished")
		}
	})
}
