package server

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"strake/chunkd/sched"
	"strake/chunkd/sched/mclock"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/proto/frame"
)

var (
	crowdFlow = mclock.Key{Class: layout.ClassTraining, Tenant: 7}
	// bystanders must not notice what crowdFlow exhausts.
	bystanders = []mclock.Key{{Class: layout.ClassInference, Tenant: 7}, {Class: layout.ClassTraining, Tenant: 8}}
	// The crowd uses one shard, and the bystanders another.
	crowdShard, otherShard = ref(8, 0), ref(9, 0)
)

func storeForCrowd(t *testing.T) *fakeStore {
	store := newFakeStore()
	shard(t, store, crowdShard, 4<<20)
	shard(t, store, otherShard, 4<<20)
	return store
}

// request encodes a read, an append or a list of so many bytes.
func (p *peer) request(flow mclock.Key, kind frame.Kind, shard frame.ShardRef, bytes int) []byte {
	var meta, payload []byte
	switch kind {
	case frame.Read:
		meta = readMeta(shard, frame.ReadRange{Length: uint32(bytes)})
	case frame.Append:
		meta, payload = unit(shard, 1, 0, bytes)
	case frame.List:
		meta = (&frame.ListBody{Shard: shard, Most: uint32(bytes)}).AppendTo(nil)
	}
	return p.encode(frame.Request{Kind: kind, Epoch: 1, Class: flow.Class, Tenant: flow.Tenant}, meta, payload)
}

// flood sends the crowd's requests in the background.
func (p *peer) flood(kind frame.Kind, bytes, count int) {
	request := p.request(crowdFlow, kind, crowdShard, bytes)
	go func() {
		for range count {
			p.nc.Write(request)
		}
	}()
}

// wantBystandersServed checks that every kind of request is answered before any fake time passes.
func wantBystandersServed(t *testing.T, connect func() *peer) {
	t.Helper()
	synctest.Wait()
	for _, flow := range bystanders {
		p := connect()
		p.nc.SetDeadline(time.Now().Add(time.Microsecond))
		for _, kind := range []frame.Kind{frame.Read, frame.Append, frame.List} {
			for _, bytes := range []int{4 << 10, 64 << 10, 1 << 20} {
				p.nc.Write(p.request(flow, kind, otherShard, bytes))
				if reply, _, _, err := p.next(); err != nil || reply.Status != errs.OK {
					t.Errorf("%+v: %v of %d bytes: %v (%v)", flow, kind, bytes, reply.Status, err)
					return
				}
			}
		}
	}
}

func TestACrowdThatWaitsForItsLimitHoldsUpNobodyElse(t *testing.T) {
	for _, kind := range []frame.Kind{frame.Read, frame.Append, frame.List} {
		for _, bytes := range []int{4 << 10, 1 << 20} {
			t.Run(fmt.Sprint(kind, "-", bytes), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s, connect := serveInMemory(t, Limits{Memory: 32 << 20}, Device{ID: testDevice, Store: storeForCrowd(t)})
					defer s.closeConns()
					limitCrowd(t, s, qos.Rate{Ops: 1})
					connect().flood(frame.Read, 4096, 1) // This uses up the limit for a second.
					synctest.Wait()
					for range 8 {
						connect().flood(kind, bytes, 64)
					}
					wantBystandersServed(t, connect)
				})
			})
		}
	}
}

func limitCrowd(t *testing.T, s *Server, limit qos.Rate) {
	if err := s.SetFlow(testDevice, crowdFlow, qos.Params{Limit: limit}); err != nil {
		t.Fatal(err)
	}
}

func TestACrowdThatTakesNoRepliesHoldsUpNobodyElse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, connect := serveInMemory(t, Limits{Memory: 32 << 20}, Device{ID: testDevice, Store: storeForCrowd(t)})
		defer s.closeConns()
		for range 8 {
			connect().flood(frame.Read, 1<<20, 16)
		}
		wantBystandersServed(t, connect)
	})
}

// slowIndex holds the lookups of the crowd's shard until resume is closed.
type slowIndex struct {
	*fakeStore
	resume chan struct{}
}

func (s slowIndex) CRCs(shard frame.ShardRef, ranges []frame.ReadRange, dst []uint32) ([]uint32, error) {
	if shard == crowdShard {
		<-s.resume
	}
	return s.fakeStore.CRCs(shard, ranges, dst)
}

func TestACrowdThatWaitsForTheIndexHoldsUpNobodyElse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := slowIndex{storeForCrowd(t), make(chan struct{})}
		defer close(store.resume)
		_, connect := serveInMemory(t, Limits{}, Device{ID: testDevice, Store: store})
		connect().flood(frame.Read, 4096, 64)
		wantBystandersServed(t, connect)
	})
}

func TestMoreReadsThanTheSchedulerHoldsAllSucceed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, connect := serveInMemory(t, Limits{}, Device{ID: testDevice, Store: storeForCrowd(t)})
		limitCrowd(t, s, qos.Rate{Ops: 1000})
		const readers, reads = 50, 64
		results := make(chan frame.Reply, readers*reads)
		for range readers {
			p := connect()
			p.flood(frame.Read, 4096, reads)
			go func() {
				for range reads {
					reply, _, _, _ := p.next()
					results <- reply
				}
			}()
		}
		served, crowded := 0, 0
		for range cap(results) {
			reply := <-results
			served += reply.Payload / 4096
			if reply.Crowded {
				crowded++
			}
		}
		if served != cap(results) || crowded < served/2 {
			t.Errorf("%d of %d reads were served, and %d replies mentioned the crowd", served, cap(results), crowded)
		}
	})
}

func TestAReadThatWaitsForMemoryKeepsItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, connect := serveInMemory(t, Limits{Memory: 32 << 20}, Device{ID: testDevice, Store: storeForCrowd(t)})
		defer s.closeConns()
		limitCrowd(t, s, qos.Rate{Ops: 1})
		for range 4 {
			connect().flood(frame.Read, 1<<20, 16)
		}
		synctest.Wait()
		began := time.Now()
		read := frame.Request{Kind: frame.Read, Class: crowdFlow.Class, Tenant: crowdFlow.Tenant, Deadline: time.Millisecond}
		connect().refused(errs.Deadline, read, readMeta(crowdShard, frame.ReadRange{Length: 1 << 20}), nil)
		if took := time.Since(began); took > read.Deadline {
			t.Errorf("it was refused after %v", took)
		}
	})
}

func TestACrowdThatHasAllConnectionsLocksOutOnlyItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 8
		s, connect := serveInMemory(t, Limits{Connections: limit}, Device{ID: testDevice, Store: storeForCrowd(t)})
		read := func() (frame.Reply, error) {
			p := connect()
			p.flood(frame.Read, 4096, 1)
			reply, _, _, err := p.next()
			return reply, err
		}
		for i := range limit {
			if reply, err := read(); err != nil || reply.Crowded != (i >= limit*3/4) {
				t.Fatalf("connection %d: crowded is %v (%v)", i, reply.Crowded, err)
			}
		}
		if _, err := read(); err == nil {
			t.Error("the crowd has exceeded the limit")
		}
		hello := frame.Request{Kind: frame.Hello, Class: crowdFlow.Class, Tenant: crowdFlow.Tenant}
		reply, text, _ := connect().call(hello, (&frame.HelloBody{Cell: testCell}).AppendTo(nil), nil)
		if err := frame.DecodeError(reply.Status, text); reply.Status != errs.Unavailable || !strings.Contains(err.Error(), "too many connections") {
			t.Errorf("a hello that names the crowd's flow got: %v", err)
		}
		wantBystandersServed(t, connect)
		time.Sleep(10 * time.Second)
		if _, err := read(); err != nil {
			t.Errorf("an idle connection did not make room: %v", err)
		}
		synctest.Wait()
		if open, refused := s.Counters.Connections.Load(), s.Counters.Refused.Load(); open != limit || refused != 4 {
			t.Errorf("%d connections are open, and %d were refused or closed; want %d and 4", open, refused, limit)
		}
	})
}

func TestAFullServerTakesAFewConnectionsThatReplaceOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 8
		_, connect := serveInMemory(t, Limits{Connections: limit}, Device{ID: testDevice, Store: storeForCrowd(t)})
		greet := func(successor bool) (p *peer, accepted bool) {
			p = connect()
			hello := frame.Request{Kind: frame.Hello, Class: crowdFlow.Class, Tenant: crowdFlow.Tenant, Successor: successor}
			reply, _, _ := p.call(hello, (&frame.HelloBody{Cell: testCell}).AppendTo(nil), nil)
			return p, reply.Status == errs.OK
		}
		oldest, _ := greet(false)
		for range limit - 1 {
			greet(false)
		}
		for i, want := range []bool{true, true, false} {
			if _, accepted := greet(true); accepted != want {
				t.Fatalf("successor %d: accepted is %v, want %v", i, accepted, want)
			}
		}
		oldest.nc.Close()
		synctest.Wait()
		if _, accepted := greet(false); accepted {
			t.Error("an ordinary connection was accepted beyond the limit")
		}
		if _, accepted := greet(true); !accepted {
			t.Error("a successor was refused after a predecessor had closed")
		}
	})
}

// Clients of every class send their probes and lists in the inference class.
func TestInferenceDoesNotWaitBehindTheProbesOfACrowd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := storeForCrowd(t)
		store.holdRead = make(chan struct{})
		defer close(store.holdRead)
		s, connect := serveInMemory(t, Limits{}, Device{ID: testDevice, Store: store, Sched: sched.NewQoS(mclock.Options{MaxWidth: 1})})
		defer s.closeConns()
		read := frame.Request{Kind: frame.Read, Class: layout.ClassInference}
		probe, block := read, readMeta(crowdShard, frame.ReadRange{Length: 4096})
		probe.Flags = frame.NoCRCs
		for range 20 {
			connect().send(probe, block, nil)
		}
		synctest.Wait()
		p := connect()
		p.send(read, block, nil)
		for range 3 {
			synctest.Wait()
			store.holdRead <- struct{}{}
		}
		p.nc.SetDeadline(time.Now().Add(time.Microsecond))
		if _, _, _, err := p.next(); err != nil {
			t.Errorf("it was not among the first three reads: %v", err)
		}
	})
}

func TestTheListsAndProbesOfACrowdTakeNoConnectionFromInference(t *testing.T) {
	for _, kind := range []frame.Kind{frame.List, frame.Read} {
		synctest.Test(t, func(t *testing.T) {
			const limit = 8
			_, connect := serveInMemory(t, Limits{Connections: limit}, Device{ID: testDevice, Store: storeForCrowd(t)})
			read, block := frame.Request{Kind: frame.Read, Class: layout.ClassInference}, readMeta(crowdShard, frame.ReadRange{Length: 4096})
			service, meta := frame.Request{Kind: frame.Read, Class: layout.ClassInference, Flags: frame.NoCRCs}, block
			if kind == frame.List {
				service, meta = frame.Request{Kind: frame.List, Class: layout.ClassInference}, (&frame.ListBody{Shard: crowdShard, Most: 4096}).AppendTo(nil)
			}
			wantServed := func(who string, p *peer, r frame.Request, meta []byte) {
				p.nc.Write(p.encode(r, meta, nil))
				if reply, _, _, err := p.next(); err != nil || reply.Status != errs.OK {
					t.Fatalf("beside requests of kind %v, %s got %v (%v)", kind, who, reply.Status, err)
				}
				time.Sleep(time.Millisecond)
			}
			oldest := connect()
			wantServed("the first client", oldest, read, block)
			wantServed("the first client", oldest, service, meta)
			for range limit - 1 {
				wantServed("the crowd", connect(), service, meta)
			}
			wantServed("a new inference client", connect(), read, block)
			wantServed("the oldest inference client", oldest, read, block)
		})
	}
}
