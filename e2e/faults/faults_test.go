//go:build faults

package faults

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"strake/client"
	"strake/e2e/hardware"
	"strake/e2e/inprocess"
)

// fault is what goes wrong in a scene. It lasts until world.end. begin has a goroutine of its own.
type fault struct {
	name  string
	begin func(*world)
}

func both(a, b fault) fault {
	return fault{a.name + "+" + b.name, func(w *world) {
		a.begin(w)
		b.begin(w)
	}}
}

// after begins a fault later.
func after(delay time.Duration, f fault) fault {
	return fault{"later-" + f.name, func(w *world) { time.AfterFunc(delay, func() { f.begin(w) }) }}
}

// repeat calls f now, and then at an interval until the scene ends.
func (w *world) repeat(interval time.Duration, f func()) {
	go func() {
		for ; time.Now().Before(w.end); time.Sleep(interval) {
			f()
		}
	}()
}

func (w *world) atEnd(f func()) { time.AfterFunc(time.Until(w.end), f) }

func slowerBy(extra time.Duration) fault {
	return fault{fmt.Sprint("slow-", extra), func(w *world) {
		drive, model := w.driveAt(w.victim()), w.model
		model.Latency += extra
		model.SyncTime += extra
		drive.SetModel(model)
		w.atEnd(func() { drive.SetModel(w.model) })
	}}
}

// One part is to blame for these.
var (
	hung   = fault{"hung", func(w *world) { w.driveAt(w.victim()).Pause(time.Until(w.end)) }}
	stalls = fault{"stalling", func(w *world) {
		drive := w.driveAt(w.victim())
		w.repeat(2*time.Second, func() { drive.Pause(200 * ms) })
	}}
	stallsOnce = fault{"one-stall", func(w *world) { w.driveAt(w.victim()).Pause(60 * ms) }}
	recovers   = fault{"recovers", func(w *world) { w.driveAt(w.victim()).Pause(2 * time.Second) }}
	paused     = fault{"paused", func(w *world) { w.Hosts[w.victim().server].Freeze(time.Until(w.end)) }}
	flapping   = fault{"flapping", func(w *world) {
		host := w.Hosts[w.victim().server]
		w.repeat(3*time.Second, func() { host.Freeze(time.Second) })
	}}
	// The first name server of a cell runs on server 1.
	flappingNameServer = fault{"flapping-name-server", func(w *world) {
		host := w.Hosts[slices.IndexFunc(w.Cell.Chunkds, func(c *inprocess.Chunkd) bool { return c.ID() == 1 })]
		w.repeat(3*time.Second, func() { host.Freeze(time.Second) })
		w.atEnd(func() {
			status, err := w.admin.Status(w.t.Context())
			if text := fmt.Sprint(status.Warnings); err != nil || strings.Count(text, "keeps pausing") != 1 {
				w.t.Errorf("the warnings are %s, want one about pauses: %v", text, err)
			}
		})
	}}
	// Each pause ends before the next begins.
	pausedOneByOne = fault{"paused-one-by-one", func(w *world) {
		w.repeat(2500*ms, func() { w.Hosts[w.victim().server].Freeze(1500 * ms) })
	}}
	// A deaf server goes on sending heartbeats.
	deaf = fault{"deaf", func(w *world) {
		host := w.Hosts[w.victim().server]
		host.SetFault(hardware.Fault{Inbound: func(string) bool { return true }})
		w.atEnd(func() { host.SetFault(hardware.Fault{}) })
	}}
	slowLink = fault{"slow-link", func(w *world) { w.limitLinks(10*hardware.Mbit, w.Hosts[w.victim().server]) }}
)

func noLeader(length time.Duration) fault {
	return fault{fmt.Sprint("no-leader-", length), func(w *world) {
		w.must(w.Cell.Metas[0].Stop())
		time.AfterFunc(length, w.Cell.Metas[0].Start)
	}}
}

func (w *world) limitLinks(rate hardware.Rate, hosts ...*hardware.Host) {
	for _, host := range hosts {
		host.SetRate(rate)
		w.atEnd(func() { host.SetRate(0) })
	}
}

// limitClass sets the rate limit of the loads' class, in bytes a second.
func (w *world) limitClass(rate int64) {
	w.changeClass(func(class *client.Class) { class.Limit = client.Rate{Bytes: rate} })
}

func (w *world) changeClass(change func(*client.Class)) {
	class, err := w.admin.Class(w.t.Context(), "training")
	w.must(err)
	change(&class)
	_, err = w.admin.SetClass(w.t.Context(), class)
	w.must(err)
}

// Nobody is to blame for these.
var (
	fullLinks    = fault{"full-links", func(w *world) { w.limitLinks(100*hardware.Mbit, w.Hosts...) }}
	fullNodeLink = fault{"full-node-link", func(w *world) { w.limitLinks(40*hardware.Mbit, w.nodes...) }}
	// The backlog gathers at the link that is slower.
	unevenLinks = fault{"uneven-links", func(w *world) {
		w.limitLinks(1000*hardware.Mbit, w.Hosts[1:]...)
		w.limitLinks(150*hardware.Mbit, w.Hosts[0])
	}}
	// More and more readers of another program want the same block.
	hotDrive = fault{"hot-drive", func(w *world) {
		v, err := w.admin.Open(w.t.Context(), "data", client.OpenOptions{})
		w.must(err)
		w.repeat(100*ms, func() {
			p := make([]byte, 4*kib)
			w.repeat(0, func() { w.must(readStamped(v, p, 0)) })
		})
	}}
	// A class of much higher weight suddenly fills one drive's queue.
	outweighed = fault{"outweighed", func(w *world) {
		v, err := w.admin.Open(w.t.Context(), "data", client.OpenOptions{Class: "inference"})
		w.must(err)
		w.changeClass(func(class *client.Class) { class.Weight = 10 })
		time.Sleep(2 * time.Second) // The weight reaches the servers.
		for range 64 {
			p := make([]byte, 4*kib)
			w.repeat(0, func() { w.must(readStamped(v, p, 0)) })
		}
	}}
	throttled    = fault{"throttled", func(w *world) { w.limitClass(16 * mib) }}
	pausedClient = fault{"paused-client", func(w *world) { w.freezeOften(w.nodes) }}
	allStall     = fault{"all-stall", func(w *world) { w.freezeOften(w.Hosts) }}
	allStallOnce = fault{"all-stall-once", func(w *world) {
		for _, host := range w.Hosts {
			host.Freeze(2500 * ms)
		}
	}}
	// Lost packets, or a client without CPU time, make the servers seem to pause in turn.
	pausesInTurn = fault{"pauses-in-turn", func(w *world) {
		w.repeat(1500*ms, func() {
			for _, i := range w.random.Perm(w.servers)[:w.servers/2] {
				w.Hosts[i].Pause(1200 * ms)
			}
		})
	}}
	// All drives of a noisy cell stall now and then, as they do on a shared machine.
	noise = fault{"noise", func(w *world) {
		w.repeat(150*ms, func() { w.Drives[w.random.IntN(w.servers)].Pause(time.Duration(w.random.Int64N(int64(60 * ms)))) })
	}}
)

// tightened gives the loads' class a limit that they do not reach, and lowers it once they know of it.
func tightened(rate int64) fault {
	return fault{"tightened", func(w *world) {
		w.limitClass(100 * 1024 * mib)
		time.Sleep(3 * time.Second)
		w.limitClass(rate)
	}}
}

// overload makes all drives slower than the load needs them to be.
func overload(rate hardware.Rate) fault {
	return fault{"overload", func(w *world) {
		model := w.model
		model.Read, model.Write = rate, rate
		w.eachDrive(func(p part) {
			w.driveAt(p).SetModel(model)
			w.atEnd(func() { w.driveAt(p).SetModel(w.model) })
		})
	}}
}

func (w *world) freezeOften(hosts []*hardware.Host) {
	w.repeat(5*time.Second, func() {
		for _, host := range hosts {
			host.Freeze(1500 * ms)
		}
	})
}
