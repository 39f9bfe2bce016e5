package rdmatest

import (
	"errors"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"strake/internal/network/rdma"
	"strake/internal/network/rdma/flow"
	"strake/internal/network/rdma/verbs"
)

// retryTimeout is how long an adapter retries a message before it fails.
const retryTimeout = 2 * time.Second

// Fabric connects adapters. The zero value is ready.
type Fabric struct {
	mu       sync.Mutex
	queues   []*queue
	cut      bool
	machines uint16
	bytes    map[uint8]int // by DSCP
	levels   [16]int       // bytes by service level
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

// BytesAtLevel returns how much data has been delivered with a service level. On Ethernet that is the
// priority, because the adapters do not trust the DSCP, as mlx5 does not by default.
func (f *Fabric) BytesAtLevel(level uint8) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.levels[level]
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

func (f *Fabric) open(a Adapter, lid uint16, port verbs.Port) verbs.Queue {
	f.mu.Lock()
	defer f.mu.Unlock()
	q := &queue{fabric: f, adapter: a, memory: make([]byte, flow.Bytes), event: make(chan struct{}, 1), interrupted: make(chan struct{}),
		own: verbs.Endpoint{GID: port.GID, Pair: uint32(len(f.queues)), MTU: 4096}}
	if a.infiniBand() {
		q.own.LID, q.own.NeedsGRH, q.own.PKey = lid, a.NeedsGRH, port.PKey
	}
	f.queues = append(f.queues, q)
	if f.bytes == nil {
		f.bytes = map[uint8]int{}
	}
	return q
}

// queue is guarded by the fabric's mutex.
type queue struct {
	fabric      *Fabric
	own         verbs.Endpoint
	peer        *queue
	adapter     Adapter
	path        verbs.Path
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

func (q *queue) Connect(path verbs.Path) error {
	q.fabric.mu.Lock()
	defer q.fabric.mu.Unlock()
	if !q.adapter.accepts(path) {
		return unix.EINVAL
	}
	q.peer, q.path = q.fabric.queues[path.Peer.Pair], path
	return nil
}

func (q *queue) Post(work flow.Work) error {
	q.fabric.mu.Lock()
	defer q.fabric.mu.Unlock()
	q.receives = append(q.receives, work.Receives...)
	for _, s := range work.Sends {
		to := q.peer
		if q.lost == nil && (q.fabric.cut || to.memory == nil || !q.reaches(to)) {
			q.lost = time.AfterFunc(retryTimeout, q.failRetries)
		}
		if q.lost != nil {
			return nil
		}
		n := copy(to.memory[to.receives[0]:], q.memory[s.Data.Offset:][:s.Data.Length])
		q.fabric.bytes[q.path.DSCP] += n
		q.fabric.levels[q.path.ServiceLevel] += n
		to.receives = to.receives[1:]
		to.done, q.done = append(to.done, verbs.Completion{Length: s.Data.Length, Credits: s.Credits}), append(q.done, verbs.Completion{Sends: 1})
		to.notify()
		q.notify()
	}
	return nil
}

func (q *queue) failRetries() {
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
