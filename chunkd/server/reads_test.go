package server

import (
	"bytes"
	"context"
	"math/rand/v2"
	"strings"
	"testing"

	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/internal/skiptest"
	"strake/internal/vfs"
	"strake/internal/vfs/faultfs"
	"strake/internal/vfs/memfs"
	"strake/proto/frame"
)

// randomRanges returns a few ranges within data, and their bytes.
func randomRanges(random *rand.Rand, data []byte) (ranges []frame.ReadRange, want []byte) {
	for range 1 + random.IntN(2)*random.IntN(20) {
		n := layout.BlockSize * (1 + random.IntN(1<<random.IntN(8)))
		at := layout.BlockSize * random.IntN((len(data)-n)/layout.BlockSize)
		ranges, want = append(ranges, frame.ReadRange{Offset: layout.ShardOffset(at), Length: uint32(n)}), append(want, data[at:at+n]...)
	}
	return ranges, want
}

func TestEveryEngineAndTheCacheReturnWhatWasWritten(t *testing.T) {
	for _, kind := range []vfs.EngineKind{vfs.EngineUring, vfs.EngineAIO, vfs.EngineThreads} {
		t.Run(string(kind), func(t *testing.T) {
			engine, err := vfs.NewEngine(kind)
			if err != nil {
				skiptest.Missing(t, "%v", err)
			}
			s := openStoreWith(t, onDisk(t), cached())
			data, c := sealedShard(t, s, ref(9, 0), 3), start(t, Limits{ConnRequests: 16}, s)
			c.devices.all[0].engine = func() readEngine { return engine }
			p, random := c.connect(t), rand.New(rand.NewPCG(1, 2))
			var burst []byte
			wants := map[uint64][]byte{}
			for id := uint64(100); id < 200; id++ {
				ranges, want := randomRanges(random, data)
				burst, wants[id] = append(burst, p.encode(frame.Request{Kind: frame.Read, ID: id}, readMeta(ref(9, 0), ranges...), nil)...), want
			}
			go p.nc.Write(burst)
			for range len(wants) {
				if rep, crcs, got := p.receive(); rep.Status != errs.OK || !bytes.Equal(got, wants[rep.ID]) || len(crcs) != len(got)/layout.BlockSize*crcLen {
					t.Errorf("read %d: %v, %d bytes, equal %v", rep.ID, rep.Status, len(got), bytes.Equal(got, wants[rep.ID]))
				}
			}
			if n := s.Counters(); n.CacheHitBytes == 0 || n.CacheMissBytes == 0 {
				t.Errorf("%d bytes of hits and %d of misses, want both", n.CacheHitBytes, n.CacheMissBytes)
			}
			waitFor(t, c.holdsNoMemory)
		})
	}
}

func TestHitsSkipTheSchedulerUnlessTheClassHasALimit(t *testing.T) {
	s := openStoreWith(t, memfs.New(memfs.Options{}), cached())
	sealedShard(t, s, ref(9, 0), 1)
	c := start(t, Limits{}, s)
	if err := c.SetClass(17, qos.Params{Limit: qos.Rate{Bytes: 1 << 30}}); err != nil {
		t.Fatal(err)
	}
	p := c.connect(t)
	for _, class := range []layout.Class{16, 16, 16, 16, 17, 17, 17} {
		p.refused(errs.OK, frame.Request{Kind: frame.Read, Class: class}, readMeta(ref(9, 0), frame.ReadRange{Length: 4096}), nil)
	}
	turns := map[layout.Class]uint64{}
	for _, f := range c.Stats()[0].Flows {
		turns[f.Class] += f.Reads
	}
	if hits := s.Counters().CacheHitBytes / 4096; hits != 5 || turns[16] != 2 || turns[17] != 3 {
		t.Errorf("%d hits and turns %v; want 5 hits, turns for the 2 misses, and for the 3 limited hits", hits, turns)
	}
	for _, f := range c.Stats()[0].Flows {
		want := map[layout.Class]uint64{16: 4, 17: 3}[f.Class]
		if s := classStatus(1, &f); want > 0 && (s.Reads != want || s.ReadBytes != want*4096) {
			t.Errorf("class %d reports %d reads of %d bytes, want each of its %d once", f.Class, s.Reads, s.ReadBytes, want)
		}
	}
}

func TestAStalledDriveHoldsUpOnlyItsOwnReads(t *testing.T) {
	fault := faultfs.NewFault(memfs.New(memfs.Options{}))
	stalled, healthy := openStore(t, fault), openStore(t, memfs.New(memfs.Options{}))
	sealedShard(t, stalled, ref(8, 0), 1)
	sealedShard(t, healthy, ref(9, 0), 1)
	p, resume := start(t, Limits{}, stalled, healthy).connect(t), make(chan struct{})
	fault.Hook(func(op faultfs.Op) error {
		if strings.HasPrefix(op.Path, store.ShardDir) {
			<-resume
		}
		return nil
	})
	for range 10 {
		p.send(frame.Request{Kind: frame.Read}, readMeta(ref(8, 0), frame.ReadRange{Length: 4096}), nil)
	}
	for _, kind := range []frame.Kind{frame.Read, frame.Ping} {
		meta := map[frame.Kind][]byte{frame.Read: readMeta(ref(9, 0), frame.ReadRange{Length: 4096})}[kind]
		if rep, _, _ := p.call(frame.Request{Kind: kind, ID: 500}, meta, nil); rep.ID != 500 || rep.Status != errs.OK {
			t.Errorf("%v: got reply %d, %v", kind, rep.ID, rep.Status)
		}
	}
	close(resume)
	for range 10 {
		if rep, _, _ := p.receive(); rep.Status != errs.OK {
			t.Errorf("after the stall: %v", rep.Status)
		}
	}
}

// stallingEngine holds its first inline submission until resume is closed, and replaces the caller meanwhile.
type stallingEngine struct {
	readEngine
	stalled, resume chan struct{}
}

func (e *stallingEngine) SubmitInline(replace func(), reads ...*vfs.Read) bool {
	select {
	case <-e.stalled:
		return e.readEngine.SubmitInline(replace, reads...)
	default:
	}
	close(e.stalled)
	go replace()
	<-e.resume
	e.Submit(reads...)
	return false
}

func TestAConnectionGoesOnWhileItsGoroutineWaitsForADrive(t *testing.T) {
	s := openStore(t, onDisk(t))
	data := sealedShard(t, s, ref(9, 0), 1)
	c := start(t, Limits{}, s)
	engine := &stallingEngine{c.devices.all[0].engine(), make(chan struct{}), make(chan struct{})}
	c.devices.all[0].engine = func() readEngine { return engine }
	p, replies := c.connect(t), make(chan []byte)
	read := func(block int) {
		p.send(frame.Request{Kind: frame.Read}, readMeta(ref(9, 0), frame.ReadRange{Offset: layout.ShardOffset(block) * 4096, Length: 4096}), nil)
	}
	receive := func() { _, _, got := p.receive(); replies <- got }
	expect := func(block int) {
		t.Helper()
		if !bytes.Equal(<-replies, data[block*4096:][:4096]) {
			t.Fatalf("the reply is not block %d", block)
		}
	}
	for waits := false; !waits; { // the first reads look their checksums up on another goroutine
		read(0)
		go receive()
		select {
		case <-replies:
		case <-engine.stalled:
			waits = true
		}
	}
	read(1)
	expect(1)
	close(engine.resume)
	go receive()
	expect(0)
	for block := range 100 { // only one goroutine may be left reading the requests
		read(block)
		go receive()
		expect(block)
	}
}

// Short replies are sent by the engine's goroutine, which must hand over those that a full socket cuts off.
func TestAPeerThatDoesNotReceiveHoldsUpNoOtherAndLosesNothing(t *testing.T) {
	const reads, length = 60, 240 << 10 // more than the sockets hold
	s := openStore(t, onDisk(t))
	data := sealedShard(t, s, ref(9, 0), 17)
	c := start(t, Limits{}, s)
	slow, other := c.connect(t), c.connect(t)
	at := func(offset, length int) []byte {
		return readMeta(ref(9, 0), frame.ReadRange{Offset: layout.ShardOffset(offset), Length: uint32(length)})
	}
	for i := range reads {
		slow.send(frame.Request{Kind: frame.Read, ID: uint64(1000 + i)}, at(i<<18, length), nil)
		for offset := i<<18 + length; offset < (i+1)<<18; offset += 4096 {
			if _, _, got := other.call(frame.Request{Kind: frame.Read}, at(offset, 4096), nil); !bytes.Equal(got, data[offset:][:4096]) {
				t.Fatalf("the other peer got %d wrong bytes", len(got))
			}
		}
	}
	for range reads {
		if rep, _, got := slow.receive(); !bytes.Equal(got, data[(rep.ID-1000)<<18:][:length]) {
			t.Fatalf("reply %d has %d wrong bytes, and the status %v", rep.ID, len(got), rep.Status)
		}
	}
}

func TestQueuedReadsEndWithTheirConnection(t *testing.T) {
	for name, end := range map[string]func(*cluster, *peer){
		"the peer leaves": func(_ *cluster, p *peer) { p.nc.Close() },
		"the server is cut": func(c *cluster, _ *peer) {
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			c.Close(ctx)
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := start(t, Limits{})
			shard(t, c.store, ref(9, 0), 4<<20)
			if err := c.SetClass(16, qos.Params{Limit: qos.Rate{Bytes: 4096}}); err != nil {
				t.Fatal(err)
			}
			p := c.connect(t)
			for range 5 { // more than an hour's worth
				p.send(frame.Request{Kind: frame.Read, Class: 16}, readMeta(ref(9, 0), frame.ReadRange{Length: 4 << 20}), nil)
			}
			waitFor(t, func() bool {
				_, waiting := c.devices.all[0].memory.Usage()
				return c.Stats()[0].Waiting >= 4*maxParts && waiting == 1
			})
			end(c, p)
			waitFor(t, func() bool { return c.Counters.Connections.Load() == 0 })
			if waiting := c.Stats()[0].Waiting; waiting > 0 || !c.holdsNoMemory() {
				t.Errorf("%d parts are still queued, or memory is still taken", waiting)
			}
		})
	}
}

func TestLargeAppendsOfOneConnectionAreAtTheDeviceTogether(t *testing.T) {
	const size = 128 << 10
	c := start(t, Limits{})
	c.store.holdAppend, c.store.entered = make(chan struct{}), make(chan struct{}, 2*maxLargeAppends)
	shard(t, c.store, ref(9, 0), 4<<20)
	p := c.connect(t)
	for seq := range layout.Seq(maxLargeAppends) {
		meta, payload := unit(ref(9, 0), seq+1, layout.ShardOffset(seq)*size, size)
		p.send(frame.Request{Kind: frame.Append, Epoch: 1}, meta, payload)
	}
	p.send(frame.Request{Kind: frame.Sync, Epoch: 1}, syncMeta(1, ref(9, 0)), nil)
	waitFor(t, func() bool { return len(c.store.entered) == maxLargeAppends })
	for range maxLargeAppends - 1 {
		c.store.holdAppend <- struct{}{}
	}
	p.send(frame.Request{Kind: frame.Ping, ID: 500}, nil, nil)
	replies := maxLargeAppends + 1
	for rep, _, _ := p.receive(); rep.ID != 500; rep, _, _ = p.receive() {
		replies--
	}
	if c.store.syncs.Load() != 0 {
		t.Error("the sync overtook an append")
	}
	close(c.store.holdAppend)
	for range replies {
		if rep, _, _ := p.receive(); rep.Status != errs.OK {
			t.Errorf("%v: %v", rep.Kind, rep.Status)
		}
	}
}

// A degraded read asks one shard for headers. If that request alone went to the drive, it would set the read's latency.
func TestAReadWithHeadersUsesTheCache(t *testing.T) {
	s := openStoreWith(t, memfs.New(memfs.Options{}), cached())
	data, c := sealedShard(t, s, ref(9, 0), 1), start(t, Limits{}, s)
	p := c.connect(t)
	for range 3 {
		rep, headers, got := p.call(frame.Request{Kind: frame.Read, Flags: frame.Headers}, readMeta(ref(9, 0), frame.ReadRange{Length: 4096}), nil)
		if rep.Status != errs.OK || len(headers) <= 4 || !bytes.Equal(got, data[:4096]) {
			t.Fatalf("%v, %d bytes of headers, or wrong bytes", rep.Status, len(headers))
		}
	}
	if s.Counters().CacheHitBytes == 0 {
		t.Error("the third read did not come from the cache")
	}
}
