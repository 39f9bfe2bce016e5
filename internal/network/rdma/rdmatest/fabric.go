package rdmatest

import (
	"errors"
	"sync"
	"testing/fstest"
	"time"

	"strake/internal/network/rdma"
	"strake/internal/network/rdma/flow"
	"strake/internal/network/rdma/verbs"
)

// retryTimeout is how long an adapter takes to give up on a message.
const retryTimeout = 2 * time.Second

// Fabric connects adapters. The zero value is ready.
type Fabric struct {
	mu     sync.Mutex
	queues []*queue
	cut    bool
	bytes  map[uint8]int // by DSCP
}

// Device is the name of every adapter.
const Device = "test0"

// Adapters returns those of a new machine. A host must name the Device, because its address is on loopback.
func (f *Fabric) Adapters() *rdma.Adapters {
	sysfs := fstest.MapFS{}
	for name, text := range map[string]string{"state": "4: ACTIVE", "link_layer": "Ethernet", "gids/0": "::ffff:127.0.0.1", "gid_attrs/types/0": "RoCE v2"} {
		sysfs[Device+"/ports/1/"+name] = &fstest.MapFile{Data: []byte(text)}
	}
	return &rdma.Adapters{Sysfs: sysfs, Open: f.open}
}

// Host returns a host on a new machine.
func (f *Fabric) Host(s rdma.Settings) *rdma.Host {
	s.Device.Name = Device
	h, _ := rdma.New(s, f.Adapters(), nil) // it fails only without adapters
	return h
}

// Cut makes the fabric drop all messages, or deliver them again.
func (f *Fabric) Cut(cut bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.cut = cut
}

// Bytes returns how much data has been delivered with a DSCP.
func (f *Fabric) Bytes(dscp uint8) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.bytes[dscp]
}

// Open counts the queues that have not been closed.
func (f *Fabric) Open() (n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, q := range f.queues {
		if q.memory != nil {
			n++
		}
	}
	return n
}

func (f *Fabric) open(port verbs.Port) (verbs.Queue, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	q := &queue{fabric: f, memory: make([]byte, flow.Bytes), event: make(chan struct{}, 1), interrupted: make(chan struct{}),
		own: verbs.Endpoint{GID: port.GID, Pair: uint32(len(f.queues)), MTU: 4096}}
	f.queues = append(f.queues, q)
	if f.bytes == nil {
		f.bytes = map[uint8]int{}
	}
	return q, nil
}

// queue is guarded by the fabric's mutex.
type queue struct {
	fabric      *Fabric
	own         verbs.Endpoint
	peer        *queue
	dscp        uint8
	memory      []byte
	receives    []int
	done        []verbs.Completion
	lost        *time.Timer // a message was dropped, so no later one can arrive
	err         error
	event       chan struct{}
	interrupted chan struct{}
}

func (q *queue) Memory() []byte           { return q.memory }
func (q *queue) Endpoint() verbs.Endpoint { return q.own }
func (q *queue) Interrupt()               { close(q.interrupted) }

func (q *queue) Connect(peer verbs.Endpoint, dscp uint8) error {
	q.fabric.mu.Lock()
	defer q.fabric.mu.Unlock()
	q.peer, q.dscp = q.fabric.queues[peer.Pair], dscp
	return nil
}

func (q *queue) Post(work flow.Work) error {
	q.fabric.mu.Lock()
	defer q.fabric.mu.Unlock()
	q.receives = append(q.receives, work.Receives...)
	for _, s := range work.Sends {
		to := q.peer
		if q.lost == nil && (q.fabric.cut || to.memory == nil) {
			q.lost = time.AfterFunc(retryTimeout, q.giveUp)
		}
		if q.lost != nil {
			return nil
		}
		q.fabric.bytes[q.dscp] += copy(to.memory[to.receives[0]:], q.memory[s.Data.Offset:][:s.Data.Length])
		to.receives = to.receives[1:]
		to.done, q.done = append(to.done, verbs.Completion{Length: s.Data.Length, Credits: s.Credits}), append(q.done, verbs.Completion{Sends: 1})
		to.notify()
		q.notify()
	}
	return nil
}

func (q *queue) giveUp() {
	q.fabric.mu.Lock()
	defer q.fabric.mu.Unlock()
	q.err = errors.New("retry count exceeded")
	q.notify()
}

func (q *queue) notify() {
	select {
	case q.event <- struct{}{}:
	default:
	}
}

func (q *queue) Poll(list []verbs.Completion) ([]verbs.Completion, error) {
	q.fabric.mu.Lock()
	defer q.fabric.mu.Unlock()
	list, q.done = append(list, q.done...), nil
	return list, q.err
}

func (q *queue) Wait() error {
	select {
	case <-q.event:
		return nil
	case <-q.interrupted:
		return errors.New("interrupted")
	}
}

func (q *queue) Close() {
	q.fabric.mu.Lock()
	defer q.fabric.mu.Unlock()
	q.memory = nil
	if q.lost != nil {
		q.lost.Stop()
	}
}
