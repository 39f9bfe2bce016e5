package fusemount

import (
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// The kernel keeps its requests in one queue, but several workers read them, and any worker can be
// held up. So a file system cannot tell by itself that it has seen all earlier requests. This file
// determines that with a notification that the kernel answers through the same queue.

// arrivalPolling is the polling interval while waiting for a stalled worker.
const arrivalPolling = time.Millisecond

// arrivals tracks the requests on their way to the file system. It is safe for concurrent use.
type arrivals struct {
	mu sync.Mutex // guards all below
	// reads numbers the workers' reads of the device.
	reads uint64
	// pending maps a request slot (slots.go) to the number of the read that fills it, for as long as the
	// slot holds, or may hold, an unanswered write-back.
	pending map[int]uint64
	// appends has the unanswered appends, by their slots.
	appends map[int]pendingAppend
	// retrievals has the waiters for the kernel's answers to notifications, by notification number.
	retrievals map[uint64]chan []byte
	stopped    bool // No worker is reading.
}

type pendingAppend struct {
	node, unique uint64
	answered     chan struct{}
}

func newArrivals() *arrivals {
	return &arrivals{pending: map[int]uint64{}, appends: map[int]pendingAppend{}, retrievals: map[uint64]chan []byte{}}
}

// Retrieve returns what the kernel's pages hold in a range of a node, up to the first page that it
// lacks, or to the file's end. It waits for no lock of a page. It reports false if the node is
// forgotten, or the mount has paused or ended.
func (k *Kernel) Retrieve(node, offset uint64, length uint32) (data []byte, ok bool) {
	// The highest bit distinguishes the number from those of requests, and the random bits from those of earlier
	// processes.
	number := rand.Uint64() | 1<<63
	answer := k.arrivals.expect(number)
	body := fuse.NotifyRetrieveOut{NotifyUnique: number, Nodeid: node, Offset: offset, Size: length}
	err := k.send(0, -fuse.NOTIFY_RETRIEVE_CACHE, bytesOf(&body))
	if err != nil {
		k.arrivals.deliver(number, nil)
		return nil, false
	}
	data, ok = <-answer
	return data, ok
}

// AwaitWriteBacks waits until the file system has answered each write-back of mapped pages that is
// in the kernel's queue now. node must be a regular file, because some kernels refuse Retrieve for
// a directory. It returns early if the mount pauses or ends.
func (k *Kernel) AwaitWriteBacks(node uint64) {
	if k.backlogServed != nil {
		<-k.backlogServed
	}
	_, ok := k.Retrieve(node, 0, 0)
	// Workers have now taken all earlier requests from the queue. A worker that is still reading
	// may have one of those, or be idle. The kernel's answer to each further Retrieve wakes the worker that
	// has been idle for the longest time, which ends that worker's read.
	last := k.arrivals.lastRead()
	for round := 0; ok && k.arrivals.isPending(last); round++ {
		if round > readerLimit {
			time.Sleep(arrivalPolling)
		}
		_, ok = k.Retrieve(node, 0, 0)
	}
}

// AwaitEarlierAppends waits for the answers to all appends to a node that the kernel sent before the
// request unique.
func (k *Kernel) AwaitEarlierAppends(node, unique uint64) {
	// Workers have already taken those appends from the queue, but may not have examined them yet.
	last := k.arrivals.lastRead()
	for round := 0; k.arrivals.isPending(last); round++ {
		if round > readerLimit {
			time.Sleep(arrivalPolling)
		}
		k.Retrieve(node, 0, 0) // That wakes an idle worker, and so does a pause.
	}
	for _, answered := range k.arrivals.appendsBefore(node, unique) {
		<-answered
	}
}

// noteAppend tracks a request if it is an append. It must be called before settle, and the returned
// function must be called after the request is answered.
func (a *arrivals) noteAppend(slot int, request []byte) (answered func()) {
	in := copyOf[fuse.WriteIn](request)
	if in.Opcode != opWrite || in.Flags&syscall.O_APPEND == 0 {
		return func() {}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.appends[slot] = pendingAppend{in.NodeId, in.Unique, make(chan struct{})}
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		close(a.appends[slot].answered)
		delete(a.appends, slot)
	}
}

func (a *arrivals) appendsBefore(node, unique uint64) (answered []chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, other := range a.appends {
		if other.node == node && other.unique < unique {
			answered = append(answered, other.answered)
		}
	}
	return answered
}

// beginRead must precede a worker's read into a slot.
func (a *arrivals) beginRead(slot int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.reads++
	a.pending[slot] = a.reads
}

// settle records that the request in a slot has been answered, or is not a write-back.
func (a *arrivals) settle(slot int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.pending, slot)
}

func (a *arrivals) lastRead() uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.reads
}

// isPending reports whether any read up to the given one is not settled.
func (a *arrivals) isPending(last uint64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, read := range a.pending {
		if read <= last {
			return true
		}
	}
	return false
}

// expect returns a channel that gets the answer to a notification, or is closed if no worker will read the
// answer.
func (a *arrivals) expect(number uint64) <-chan []byte {
	a.mu.Lock()
	defer a.mu.Unlock()
	answer := make(chan []byte, 1)
	if a.stopped {
		close(answer)
	} else {
		a.retrievals[number] = answer
	}
	return answer
}

// deliver passes the data in an answer to its waiter, if there still is one.
func (a *arrivals) deliver(number uint64, data []byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if answer := a.retrievals[number]; answer != nil {
		answer <- slices.Clone(data)
		delete(a.retrievals, number)
	}
}

// setStopped says whether the workers have stopped reading. Stopping ends all waits.
func (a *arrivals) setStopped(stopped bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.stopped = stopped
	for _, answer := range a.retrievals {
		close(answer)
	}
	clear(a.retrievals)
}

// retrievedData returns the data in the kernel's answer to Retrieve.
func retrievedData(request []byte) []byte { return request[unsafe.Sizeof(fuse.NotifyRetrieveIn{}):] }

// isWriteBack reports whether a request has pages of a shared map.
func isWriteBack(request []byte) bool {
	in := copyOf[fuse.WriteIn](request)
	return in.Opcode == opWrite && in.WriteFlags&fuse.WRITE_CACHE != 0
}
