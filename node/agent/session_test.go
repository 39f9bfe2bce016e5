package agent

import (
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sys/unix"

	"strake/internal/errs"
	wire "strake/proto/agent"
	"strake/proto/agent/agentclient"
)

func TestBadRequestsAreRefusedAndChangeNothing(t *testing.T) {
	t.Parallel()
	a, data := startNode(t, 0).connect(""), randomBytes(4096)
	a.tag("v", "one", 0, data)
	h := a.open(wire.Open{Name: "v", Write: true})
	request := func(op wire.Op, change func(*wire.Request)) wire.Request {
		r := wire.Request{Op: op, Handle: h.Handle, Buffer: a.buffer.Number}
		if change != nil {
			change(&r)
		}
		return r
	}
	read, good := request(wire.OpRead, nil), encodeRanges(span(0, 1, 0))
	for name, c := range map[string]struct {
		request wire.Request
		body    []byte
		want    errs.Kind
	}{
		"past the buffer":        {read, encodeRanges(span(0, 2, 8<<20-1)), errs.InvalidArgument},
		"wrapping in the buffer": {read, encodeRanges(span(0, 2, math.MaxUint64)), errs.InvalidArgument},
		"wrapping in the volume": {read, encodeRanges(span(math.MaxUint64, 2, 0)), errs.OutOfRange},
		"overlapping":            {read, encodeRanges(span(0, 9, 8), span(0, 9, 0)), errs.InvalidArgument},
		"too many bytes":         {read, slices.Repeat(encodeRanges(span(0, 8<<20, 0)), 513), errs.TooLarge},
		"half a range":           {read, good[:12], errs.InvalidArgument},
		"a write past the end":   {request(wire.OpWrite, nil), encodeRanges(span(0, 9, 0), span(64<<20, 1, 0)), errs.OutOfRange},
		"a write in other class": {request(wire.OpWrite, func(r *wire.Request) { r.Class = 1 }), good, errs.InvalidArgument},
		"unknown handle":         {request(wire.OpRead, func(r *wire.Request) { r.Handle = 99 }), good, errs.Closed},
		"unknown buffer":         {request(wire.OpRead, func(r *wire.Request) { r.Buffer = 99 }), good, errs.Closed},
		"unknown class":          {request(wire.OpRead, func(r *wire.Request) { r.Class = 99 }), good, errs.InvalidArgument},
		"unknown operation":      {request(99, nil), nil, errs.InvalidArgument},
		"samples of a volume":    {request(wire.OpReadSamples, nil), good, errs.InvalidArgument},
		"no descriptor":          {request(wire.OpRegister, nil), nil, errs.InvalidArgument},
		"broken JSON":            {request(wire.OpCall, nil), []byte("{"), errs.InvalidArgument},
		"unknown method":         {request(wire.OpCall, nil), []byte(`{"method":"hello"}`), errs.InvalidArgument},
		"unknown parameter":      {request(wire.OpCall, nil), []byte(`{"method":"open","params":{"nmae":"v"}}`), errs.InvalidArgument},
		"negative stall":         {request(wire.OpCall, nil), []byte(`{"method":"stall","params":{"seconds":-1}}`), errs.InvalidArgument},
	} {
		_, _, err := a.conn.Do(t.Context(), c.request, c.body)
		a.refused(name, err, c.want)
	}
	a.expect(h, 0, data)
	a.refused("another connection's handle", a.connect("").do(wire.OpFlush, h), errs.Closed)

	_, err := a.socket.Write(wire.Request{Length: math.MaxUint32}.Append(nil))
	a.must(err)
	if reply, _, _ := a.receive(); reply.Status != errs.TooLarge {
		t.Errorf("a body of 4 GiB: %+v", reply)
	}
	a.refused("a request after a bad header", a.do(wire.OpFlush, h), errs.Unavailable)
}

func TestOnlySealedWritableMemoryIsMapped(t *testing.T) {
	t.Parallel()
	a := startNode(t, 0).connect("")
	register := func(size int64, seals int) error {
		fd, err := unix.MemfdCreate("test", unix.MFD_ALLOW_SEALING|unix.MFD_CLOEXEC)
		a.must(err)
		defer unix.Close(fd)
		a.must(unix.Ftruncate(fd, size))
		_, err = unix.FcntlInt(uintptr(fd), unix.F_ADD_SEALS, seals)
		a.must(err)
		return a.register(fd, fd)
	}
	a.refused("unsealed", register(4096, 0), errs.InvalidArgument)
	a.refused("empty", register(0, unix.F_SEAL_SHRINK), errs.InvalidArgument)
	a.refused("read-only", register(4096, unix.F_SEAL_SHRINK|unix.F_SEAL_WRITE), errs.InvalidArgument)
	a.refused("too large", register(1<<40, unix.F_SEAL_SHRINK), errs.Overloaded)
	file, err := os.Create(t.TempDir() + "/file")
	a.must(err)
	defer file.Close()
	a.refused("a regular file", a.register(int(file.Fd())), errs.InvalidArgument)

	for range buffers.limit().connection - 1 {
		a.must(register(4096, unix.F_SEAL_SHRINK))
	}
	a.refused("one buffer too many", register(4096, unix.F_SEAL_SHRINK), errs.Overloaded)
	a.must(a.do(wire.OpUnregister, wire.Handle{}))
	a.must(register(4096, unix.F_SEAL_SHRINK))
	a.conn.Close()
	a.awaitReleased()
}

func TestAnApplicationThatDiesLosesNoAcknowledgedWriteAndFreesItsLease(t *testing.T) {
	t.Parallel()
	n := startNode(t, 0)
	n.tag("v", "one", 0, []byte("old"))
	a := n.connect("")
	copy(a.buffer.Bytes, "new")
	a.must(a.do(wire.OpWrite, a.open(wire.Open{Name: "v", Write: true}), span(0, 3, 0)))
	a.conn.Close()
	n.awaitReleased()
	next := n.connect("")
	next.expect(next.open(wire.Open{Name: "v", Write: true}), 0, []byte("new"))
}

// awaitBufferInUse waits until a request has taken the buffer. A concurrent request may start after
// the requests that follow it.
func (a *application) awaitBufferInUse() {
	a.cell.Eventually("a request uses the buffer", func() error {
		a.server.mu.Lock()
		defer a.server.mu.Unlock()
		for c := range a.server.sessions {
			c.mu.Lock()
			m := c.buffers[a.buffer.Number]
			c.mu.Unlock()
			if m != nil && m.users.Load() > 1 {
				return nil
			}
		}
		return errors.New("it is only registered")
	})
}

func TestABlockedRequestEndsAtItsDeadlineOrWithItsApplication(t *testing.T) {
	t.Parallel()
	a := startNode(t, 0).connect("")
	a.tag("v", "one", 0, randomBytes(4096))
	h := a.open(wire.Open{Name: "v@one"})
	for _, s := range a.cell.Chunkds {
		s.Pause()
		defer s.Resume()
	}
	body := encodeRanges(span(0, 4096, 0))
	read := wire.Request{Length: uint32(len(body)), ID: 1, Op: wire.OpRead, Flags: wire.Concurrent, Handle: h.Handle, Buffer: a.buffer.Number}
	_, err := a.socket.Write(append(read.Append(nil), body...))
	a.must(err)
	a.awaitBufferInUse()
	a.must(a.call("stat", params{"handle": h.Handle}, nil)) // overtakes the read
	a.must(a.do(wire.OpUnregister, h))                      // the read keeps the mapping
	other, err := a.conn.NewBuffer(t.Context(), 4096)
	a.must(err)
	defer other.Free()

	read.Flags, read.Buffer, read.TimeoutMS = 0, other.Number, 1
	_, _, err = a.conn.Do(t.Context(), read, body)
	a.refused("a read with a deadline", err, errs.Deadline)
	read.TimeoutMS = 0
	_, err = a.socket.Write(append(read.Append(nil), body...))
	a.must(err)
	a.conn.Close()
	a.awaitReleased()
}

func TestAnApplicationThatNeverReadsHoldsUpNobody(t *testing.T) {
	t.Parallel()
	n := startNode(t, 0)
	n.tag("v", "one", 0, []byte("data"))
	deaf := n.connect("")
	flood := slices.Repeat(wire.Request{Op: 99, Flags: wire.Concurrent}.Append(nil), 1024)
	for full := false; !full; { // until the agent has stopped reading
		n.must(withDescriptor(deaf.socket, func(fd int) error {
			_, err := unix.Write(fd, flood)
			full = err != nil
			return nil
		}))
	}
	a := n.connect("")
	a.expect(a.open(wire.Open{Name: "v@one"}), 0, []byte("data"))
	n.must(n.server.Close())
}

func TestLargeMessagesCountAgainstTheQuota(t *testing.T) {
	t.Parallel()
	n := startNode(t, 0)
	n.tag("v", "one", 0, []byte("data"))
	a := n.connect("")
	h, large := a.open(wire.Open{Name: "v@one"}), make([]wire.Range, wire.MaxBatch)
	sibling := quota{all: &n.server.quotas, user: uint32(os.Geteuid()), held: usage{messageBytes: -1 << 40}}
	n.must(sibling.take(messageBytes, messageBytes.limit().user))
	n.refused("a large request", a.do(wire.OpRead, h, large...), errs.Overloaded)
	a.expect(h, 0, []byte("data"))
	sibling.release(messageBytes, messageBytes.limit().user)
	n.must(a.do(wire.OpRead, h, large...))
	a.conn.Close()
	n.awaitReleased()
}

// A checksum that fails in an application's memory says nothing about the shard.
func TestAnApplicationThatScribblesOnItsBufferGetsNoShardMarkedLost(t *testing.T) {
	t.Parallel()
	n, data := startNode(t, 0), randomBytes(4<<20)
	n.tag("v", "one", 0, data)
	a := n.connect("")
	h := a.open(wire.Open{Name: "v@one"})
	var stop atomic.Bool
	var scribbler sync.WaitGroup
	scribbler.Go(func() {
		for !stop.Load() {
			for at := 0; at < len(data); at += 64 << 10 {
				a.buffer.Bytes[at] = ^data[at]
			}
			runtime.Gosched()
		}
	})
	n.cell.Eventually("a read notices the changes", func() error {
		if err := a.do(wire.OpRead, h, span(0, uint64(len(data)), 0)); err == nil && n.metric("strake_client_degraded_reads_total", "") <= 0 {
			return errors.New("none has")
		}
		return nil
	})
	stop.Store(true)
	scribbler.Wait()
	a.expect(h, 0, data)
	n.must(n.server.Close()) // sends the reports that are due
	if n.shardsMarkedLost() > 0 {
		t.Error("a healthy shard was marked lost")
	}
}

func (n *node) shardsMarkedLost() uint64 {
	info, err := n.admin.Rebuild(n.Context())
	n.must(err)
	return info.LostShards + info.RebuiltShards + info.RepairedShards
}

func TestRealCorruptionIsStillReported(t *testing.T) {
	t.Parallel()
	n, data := startNode(t, 0), randomBytes(2<<20)
	n.tag("v", "one", 0, data)
	a := n.connect("")
	h := a.open(wire.Open{Name: "v@one"})
	for i, s := range n.cell.Chunkds { // in different rows, so that parity covers each
		files, err := s.Disk.List("shards")
		n.must(err)
		for _, name := range files {
			_ = s.Disk.FlipBit("shards/"+name, int64(16+i)*4096, 0) // the map's shards are shorter
		}
	}
	n.cell.Eventually("the cell learns of the corruption", func() error {
		if a.expect(h, 0, data); n.shardsMarkedLost() == 0 {
			return errors.New("it has not")
		}
		return nil
	})
}

func TestAClientRefusesAnAgentBeforeTheOldestPeer(t *testing.T) {
	t.Parallel()
	n := startNode(t, 0)
	for version, want := range map[string]errs.Kind{"0.5.0": errs.Version, "v0.3.0-2-gabc": errs.Version, "0.6.0": errs.OK, "0.10.0": errs.OK, "dev": errs.OK} {
		n.cfg.Release = version
		n.restart()
		conn, err := agentclient.Dial(t.Context(), agentclient.Options{Socket: n.cfg.Socket})
		if errs.KindOf(err) != want {
			t.Errorf("an agent of version %s: got %v, want %v", version, err, want)
		}
		if err == nil {
			n.must(conn.Close())
		}
	}
}

func TestHelloChecksVersionAndCell(t *testing.T) {
	t.Parallel()
	n := startNode(t, 0)
	hello := func(method string, p params) error {
		socket, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: n.cfg.Socket})
		n.must(err)
		conn := agentclient.NewConn(socket)
		defer conn.Close()
		return conn.Call(t.Context(), method, p, nil)
	}
	n.refused("a newer library", hello("hello", params{"version": 2, "rings": true}), errs.Version)
	n.refused("another cell", hello("hello", params{"version": 1, "cell": "127.0.0.1:1"}), errs.WrongCell)
	n.refused("no hello", hello("volume.list", nil), errs.InvalidArgument)
	n.must(hello("hello", params{"version": 1, "cell": "127.0.0.1:1, " + strings.Replace(n.cell.Address, "127.0.0.1", "localhost", 1)}))
	n.awaitReleased()
}

func TestPeerCredentialsDecideAccess(t *testing.T) {
	t.Parallel()
	stranger := peer{user: uint32(os.Geteuid()) + 1000, groups: []uint32{7, 8}}
	for _, c := range []struct {
		access Access
		want   errs.Kind
	}{
		{Access{}, errs.PermissionDenied},
		{Access{Users: []uint32{7}, Groups: []uint32{stranger.user}}, errs.PermissionDenied},
		{Access{Users: []uint32{stranger.user}}, errs.OK},
		{Access{Groups: []uint32{8}}, errs.OK},
		{Access{Everyone: true}, errs.OK},
	} {
		if got := errs.KindOf(c.access.check(stranger)); got != c.want {
			t.Errorf("%+v: got %v, want %v", c.access, got, c.want)
		}
	}
	a := startNode(t, 0).connect("")
	p, err := peerOf(a.socket)
	groups, _ := os.Getgroups()
	if err != nil || int(p.pid) != os.Getpid() || int(p.user) != os.Geteuid() || len(p.groups) != len(groups)+1 {
		t.Errorf("this process appears as %+v, %v", p, err)
	}
}

func TestOneUserCannotTakeAllConnections(t *testing.T) {
	var all quotas
	for range connections.limit().user {
		if err := (&quota{all: &all, user: 1}).take(connections, 1); err != nil {
			t.Fatal(err)
		}
	}
	same, other := (&quota{all: &all, user: 1}).take(connections, 1), (&quota{all: &all, user: 2}).take(connections, 1)
	if !errors.Is(same, errs.Overloaded) || other != nil {
		t.Errorf("the same user got %v, another %v", same, other)
	}
}

func TestTheSocketIsTakenOnlyFromADeadAgentOrOnRequest(t *testing.T) {
	t.Parallel()
	n := startNode(t, 0)
	cfg := n.cfg
	_, err := Start(t.Context(), cfg)
	n.refused("a second agent", err, errs.Busy)

	cfg.Replace, cfg.Release = true, "second"
	second, err := Start(t.Context(), cfg)
	n.must(err)
	defer second.Close()
	n.must(n.server.Close())
	if got := n.connect("").conn.Agent.Release; got != "second" {
		t.Errorf("connected to agent %q", got)
	}
	second.listener.Close() // as in a crash, the path stays
	n.restart()

	cfg.Socket += ".txt"
	n.must(os.WriteFile(cfg.Socket, nil, 0o600))
	_, err = Start(t.Context(), cfg)
	n.refused("a regular file", err, errs.AlreadyExists)
}

func TestAPrivateAgentIsFoundAndEndsWhenIdle(t *testing.T) {
	n := startNode(t, 0)
	t.Setenv("TMPDIR", strings.TrimSuffix(n.cfg.Socket, "/sock"))
	t.Setenv("STRAKE_AGENT", "")
	node := n.cfg.Socket // it serves the cell under another address only
	o := agentclient.Options{Cell: "127.0.0.1:1"}
	if _, err := agentclient.Find(t.Context(), node, o); !errors.Is(err, agentclient.ErrNoAgent) || !strings.Contains(err.Error(), "serves the cell at") {
		t.Errorf("without an agent for the cell: %v", err)
	}
	path, err := agentclient.PrivateSocket(n.cell.Address)
	n.must(err)
	n.cfg.Socket = path
	n.restart()
	conn, err := agentclient.Find(t.Context(), node, agentclient.Options{Cell: n.cell.Address})
	n.must(err)
	if _, idle := n.server.activity(); idle != 0 {
		t.Errorf("idle for %v with a connection", idle)
	}
	conn.Close()

	n.cfg.IdleTimeout = time.Millisecond
	n.restart()
	if <-n.server.Idle(); Listening(path) {
		t.Error("an idle agent still listens")
	}
}

// metric returns a counter or a gauge whose labels include value, or -1.
func (n *node) metric(name, value string) float64 {
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(n.server.Collectors()...)
	families, err := registry.Gather()
	n.must(err)
	for _, f := range families {
		for _, m := range f.Metric {
			if f.GetName() == name && strings.Contains(fmt.Sprint(m.Label), value) {
				return m.GetCounter().GetValue() + m.GetGauge().GetValue()
			}
		}
	}
	return -1
}

func TestStallTimeIsExportedByJob(t *testing.T) {
	t.Parallel()
	n := startNode(t, 0)
	n.tag("v", "one", 0, []byte("data"))
	trainer, worker, other := n.connect("run1"), n.connect("run1"), n.connect("run2")
	n.must(trainer.call("stall", params{"seconds": 1.5}, nil))
	n.must(worker.call("stall", params{"seconds": 0.25}, nil))
	worker.expect(worker.open(wire.Open{Name: "v@one"}), 0, []byte("data"))
	read := wire.Request{Op: wire.OpRead, Flags: wire.Stall, Handle: other.open(wire.Open{Name: "v@one"}).Handle, Buffer: other.buffer.Number}
	_, _, err := other.conn.Do(t.Context(), read, encodeRanges(span(0, 4, 0)))
	n.must(err)
	if got := n.metric("strake_agent_stall_seconds_total", "run1"); got != 1.75 {
		t.Errorf("run1 stalled for %v s, want 1.75", got)
	}
	if got, want := n.metric("strake_agent_stall_seconds_total", "run2"), n.metric("strake_agent_read_seconds_total", "run2"); got != want || got <= 0 {
		t.Errorf("run2 stalled for %v s, want the %v s of its read", got, want)
	}
	if got := n.metric("strake_client_bytes_total", "read"); got != 8 {
		t.Errorf("the client's metrics show %v bytes read, want 8", got)
	}
}

func TestJobLabelsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table jobs
		table.join(strings.Repeat("é", maxJobName))
		for i := range 2 * maxJobs {
			table.leave(table.join(fmt.Sprint(i)))
		}
		if all := table.all(); len(all) != maxJobs+1 || all[overflowJob] == nil {
			t.Errorf("%d labels, want %d and %q", len(all), maxJobs, overflowJob)
		}
		time.Sleep(jobRetention + time.Second)
		table.join("new")
		if all := table.all(); len(all) != 2 || all["new"] == nil || all[strings.Repeat("é", maxJobName/2)] == nil {
			t.Errorf("got %v, want the running job and the new one", all)
		}
	})
}

// FuzzSession sends arbitrary bytes on a connection that has a handle and a buffer.
func FuzzSession(f *testing.F) {
	n := startNode(f, MinCacheBytes)
	n.importFiles("d@v1", map[string][]byte{"a": randomBytes(5000), "b/c": {1}})
	n.server.mu.Lock()                  // a new session takes it before it reads the methods
	n.server.methods = datasetMethods() // not those that remove data
	n.server.methods["open"] = method(openHandle)
	n.server.mu.Unlock()
	for op, body := range map[wire.Op][]byte{wire.OpRead: encodeRanges(span(1, 5000, 7)), wire.OpUnregister: nil,
		wire.OpReadSamples: wire.AppendNumbers(nil, 0, 8192, 1, 0), wire.OpCall: []byte(`{"method":"dataset.list","params":{"handle":2,"after":"1"}}`)} {
		f.Add(append(wire.Request{Length: uint32(len(body)), Op: op, Handle: 2, Buffer: 1}.Append(nil), body...))
	}
	f.Fuzz(func(t *testing.T, stream []byte) {
		a := (&node{TB: t, cell: n.cell, cfg: n.cfg}).connect("")
		a.open(wire.Open{Name: "d@v1", Dataset: true})
		_, _ = a.socket.Write(stream[:min(len(stream), 4096)]) // the agent may hang up
		_ = a.socket.CloseWrite()
		for {
			reply, body, err := a.receive()
			if err != nil {
				return
			}
			if reply.Status == errs.Internal {
				t.Fatalf("untyped error: %s", body)
			}
		}
	})
}
