package server

import (
	"context"
	"math"
	"net"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"strake/chunkd/sched"
	"strake/chunkd/sched/mclock"
	"strake/chunkd/sched/protect"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/internal/qos"
	"strake/internal/skiptest"
	"strake/proto/frame"
	"strake/proto/transport"
)

func (c *cluster) setCeiling(class layout.Class, work int64) {
	for _, d := range c.devices.all {
		d.Sched.(*sched.QoS).SetCeiling(class, work)
	}
}

// limitedConn records its receive window.
type limitedConn struct {
	net.Conn
	window int
}

func (c *limitedConn) LimitWindow(bytes int) { c.window = bytes }

func TestTheWindowFollowsTheCeilingTheReservationsAndTheObjective(t *testing.T) {
	c := start(t, Limits{}, newFakeStore(), newFakeStore())
	socket, now := &limitedConn{}, time.Now()
	connection := &conn{window: protect.Window{TCP: network.NewReceiveWindow(socket), Limits: windowLimits{c.Server}, ClientLimits: true}}
	job := mclock.Key{Tenant: 4, Class: layout.ClassTraining, Job: qos.JobBit | 1<<8}
	want := func(when string, flow mclock.Key, bytes uint32) {
		t.Helper()
		now = now.Add(2 * protect.WindowValid)
		r := newRequest()
		r.begin(frame.Request{Kind: frame.Read, Class: flow.Class, Tenant: flow.Tenant, Job: flow.Job}, now)
		connection.limitWindow(r)
		if r.reply.Window != bytes {
			t.Errorf("%s: a window of %d bytes, want %d", when, r.reply.Window, bytes)
		}
	}
	c.SetSLO(layout.ClassInference, qos.SLO{P99: 4 * time.Millisecond, Enforce: true})
	c.SetSLO(layout.ClassCheckpoint, qos.SLO{P99: time.Millisecond})
	want("without a ceiling", job, 0)
	c.setCeiling(job.Class, 10e6)
	want("with 10 MB/s on two devices", job, 40e3)
	for _, d := range c.devices.all {
		d.Sched.(*sched.QoS).SetWriteCeiling(job.Class, 5e6)
	}
	want("with a lower ceiling on writes", job, 40e3)
	if got := socket.window; got != 20e3 {
		t.Errorf("writes at 5 MB/s on two devices have a window of %d bytes", got)
	}
	want("in another class", mclock.Key{Class: layout.ClassInference}, 0)
	want("for an urgent rebuild", mclock.Key{Class: job.Class, Tenant: layout.UrgentTenantID}, 0)
	if err := c.SetFlow(testDevice, job, qos.Params{Reservation: qos.Rate{Bytes: 30e6}}); err != nil {
		t.Fatal(err)
	}
	want("with a reservation of 30 MB/s", job, 100e3)
	c.SetSLO(layout.ClassInference, qos.SLO{P99: 100 * time.Microsecond, Enforce: true})
	want("with a very short objective", job, 50e3)
	c.setCeiling(job.Class, 0)
	want("after the ceiling", job, 0)
}

func windowClampOf(t *testing.T, c net.Conn) uint32 {
	return optionOf(t, c, unix.IPPROTO_TCP, unix.TCP_WINDOW_CLAMP)
}

func optionOf(t *testing.T, c net.Conn, level, option int) uint32 {
	t.Helper()
	socket, err := network.Raw(c).(syscall.Conn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var value int
	closed := socket.Control(func(fd uintptr) { value, err = unix.GetsockoptInt(int(fd), level, option) })
	if closed != nil || err != nil {
		t.Fatal(closed, err)
	}
	return uint32(value)
}

func TestBothEndsLimitTheirSocketsForASlowedClassOnly(t *testing.T) {
	c := start(t, Limits{})
	shard(t, c.store, ref(9, 0), 4<<20)
	c.setCeiling(layout.ClassTraining, qos.MinCeiling)
	ends := map[string]net.Conn{"client": c.dial(t).nc}
	if window := network.NewReceiveWindow(ends["client"]); !window.CanLimit() {
		skiptest.Unsupported(t, skiptest.Kernel, "it is not known to limit windows safely")
	}
	dial := func(context.Context, string) (net.Conn, error) { return ends["client"], nil }
	client, err := transport.NewTCPOver(dial, transport.Settings{}).Dial(t.Context(), c.addr, frame.HelloBody{Cell: testCell})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	c.mu.Lock()
	for accepted := range c.conns {
		ends["server"] = accepted.nc
	}
	c.mu.Unlock()
	read := func(class layout.Class) (window uint32) {
		done := make(chan struct{})
		call := &transport.Call{Request: frame.Request{Kind: frame.Read, Class: class, Token: client.Peer().Handle},
			Meta: readMeta(ref(9, 0), frame.ReadRange{Length: 4096}), Into: [][]byte{make([]byte, 4096)}, Done: func(*transport.Call) { close(done) }}
		if err := client.Submit(call); err != nil {
			t.Fatal(err)
		}
		<-done
		return call.Reply.Window
	}
	window := read(layout.ClassTraining)
	for name, end := range ends {
		if got := windowClampOf(t, end); got != window {
			t.Errorf("the %s allows a slowed class %d bytes, want %d", name, got, window)
		}
	}
	read(layout.ClassInference)
	for name, end := range ends {
		if got := windowClampOf(t, end); got <= window {
			t.Errorf("the %s allows another class only %d bytes", name, got)
		}
	}
}

// A window can freeze a connection on Linux 5.15.
func TestAClientThatCannotLimitItsWindowGetsPacedRepliesInstead(t *testing.T) {
	c := start(t, Limits{})
	shard(t, c.store, ref(9, 0), 4<<20)
	c.setCeiling(layout.ClassTraining, 4<<20)
	p := c.connect(t)
	for _, step := range []struct {
		class layout.Class
		pace  uint32
	}{{layout.ClassTraining, 5 << 20}, {layout.ClassInference, math.MaxUint32}} {
		reply, _, _ := p.call(frame.Request{Kind: frame.Read, Class: step.class}, readMeta(ref(9, 0), frame.ReadRange{Length: 4096}), nil)
		if reply.Window != 0 || reply.Slowed != (step.class == layout.ClassTraining) {
			t.Errorf("class %v: the window is %d bytes, and slowed is %v", step.class, reply.Window, reply.Slowed)
		}
		c.mu.Lock()
		for accepted := range c.conns {
			if got := optionOf(t, accepted.nc, unix.SOL_SOCKET, unix.SO_MAX_PACING_RATE); got != step.pace {
				t.Errorf("class %v: the server sends %d bytes a second, want %d", step.class, got, step.pace)
			}
		}
		c.mu.Unlock()
	}
}
