package ublk

import (
	"context"
	"encoding/binary"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"

	"strake/internal/vfs/uring"
	"strake/node/export"
)

// wakeup is the user data of the poll on a queue's eventfd. Other operations carry their tag.
const wakeup = 1 << 32

// queue serves one hardware queue.
type queue struct {
	disk       export.Disk
	id         uint16
	charFD     int
	maxRequest int

	ring     *uring.Ring[submission]
	shared   []byte    // the mapping behind requests
	requests []request // by tag
	buffers  []byte    // maxRequest bytes for each tag, outside the Go heap

	results  chan queueCommand // from the requests' goroutines; has room for every tag
	eventFD  int
	signaled atomic.Bool // eventFD has been written since the thread last read it
	handlers sync.WaitGroup

	fetching int // tags that the kernel holds
	serving  int // tags that a goroutine holds
}

func newQueue(d export.Disk, info deviceInfo, id uint16, charFD int) *queue {
	return &queue{disk: d, id: id, charFD: charFD, maxRequest: int(info.maxRequest), eventFD: -1,
		results: make(chan queueCommand, info.depth)}
}

// run serves the queue until the kernel stops it. It reports on ready whether the queue
// has fetched all its tags.
func (q *queue) run(ctx context.Context, ready chan<- error) error {
	runtime.LockOSThread() // never unlocked: the thread belongs to the queue and exits with it
	// Memory reclaim on this thread must not wait for writeback to its own device.
	_ = unix.Prctl(unix.PR_SET_IO_FLUSHER, 1, 0, 0, 0)
	defer q.release()
	err := q.open()
	ready <- err
	for err == nil && q.fetching+q.serving > 0 {
		if err = q.ring.Enter(1); err == nil {
			err = q.dispatch(ctx)
		}
	}
	return err
}

func (q *queue) open() (err error) {
	depth := cap(q.results)
	size := wholePages(depth * int(unsafe.Sizeof(request{})))
	offset := int64(q.id) * int64(wholePages(descriptorStride))
	if q.shared, err = unix.Mmap(q.charFD, offset, size, unix.PROT_READ, unix.MAP_SHARED); err != nil {
		return os.NewSyscallError("mmap", err)
	}
	q.requests = unsafe.Slice(uring.View[request](q.shared), depth)
	const private = unix.MAP_PRIVATE | unix.MAP_ANONYMOUS | unix.MAP_NORESERVE
	if q.buffers, err = unix.Mmap(-1, 0, depth*q.maxRequest, unix.PROT_READ|unix.PROT_WRITE, private); err != nil {
		return os.NewSyscallError("mmap", err)
	}
	// With huge pages, a 4 KiB request would commit the buffers of two tags.
	_ = unix.Madvise(q.buffers, unix.MADV_NOHUGEPAGE)
	if q.eventFD, err = unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK); err != nil {
		return os.NewSyscallError("eventfd", err)
	}
	if q.ring, err = newRing(depth + 1); err != nil {
		return err
	}
	q.poll()
	for tag := range uint16(depth) {
		q.fetch(cmdFetch, queueCommand{tag: tag})
	}
	if err := q.ring.Enter(0); err != nil {
		return err
	}
	if c, ok := q.ring.Peek(); ok && c.Result < 0 {
		return os.NewSyscallError("fetch requests", unix.Errno(-c.Result))
	}
	return nil
}

// dispatch handles the completions that have arrived.
func (q *queue) dispatch(ctx context.Context) error {
	for c, ok := q.ring.Pop(); ok; c, ok = q.ring.Pop() {
		switch {
		case c.UserData == wakeup:
			q.commit()
		case c.Result == 0:
			q.fetching--
			q.serving++
			tag := uint16(c.UserData)
			r := q.requests[tag]
			q.handlers.Go(func() { q.post(tag, serve(ctx, q.disk, r, q.buffer(tag))) })
		case c.Result == -int32(unix.ENODEV): // the device is stopping
			q.fetching--
		default:
			return os.NewSyscallError("fetch a request", unix.Errno(-c.Result))
		}
	}
	return nil
}

// post hands a result to the queue's thread.
func (q *queue) post(tag uint16, result int32) {
	q.results <- queueCommand{tag: tag, result: result}
	if !q.signaled.Swap(true) {
		var one [8]byte
		binary.NativeEndian.PutUint64(one[:], 1)
		_, _ = unix.Write(q.eventFD, one[:]) // can't fail: the counter never exceeds 1
	}
}

// commit queues the posted results for the kernel.
func (q *queue) commit() {
	var count [8]byte
	_, _ = unix.Read(q.eventFD, count[:])
	q.signaled.Store(false)
	q.poll()
	for range len(q.results) {
		q.serving--
		q.fetch(cmdCommitAndFetch, <-q.results)
	}
}

func (q *queue) poll() {
	q.ring.Push(submission{opcode: ringOpPoll, fd: int32(q.eventFD), events: unix.POLLIN, userData: wakeup})
}

func (q *queue) fetch(op uint32, c queueCommand) {
	c.queue, c.addr = q.id, uint64(uintptr(unsafe.Pointer(&q.buffer(c.tag)[0])))
	s := command(q.charFD, op, c)
	s.userData = uint64(c.tag)
	q.ring.Push(s)
	q.fetching++
}

func (q *queue) buffer(tag uint16) []byte {
	return q.buffers[int(tag)*q.maxRequest:][:q.maxRequest:q.maxRequest]
}

func (q *queue) release() {
	q.handlers.Wait()
	if q.ring != nil {
		q.ring.Close()
	}
	if q.eventFD >= 0 {
		unix.Close(q.eventFD)
	}
	unmap(q.buffers)
	unmap(q.shared)
}

func wholePages(n int) int {
	page := os.Getpagesize()
	return (n + page - 1) / page * page
}
