package fusemount

import (
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"strake/files/fusemount/ledger"
)

// These bound the number of workers that may wait for a request.
const minReaders, readerLimit = 3, 16

// server reads the kernel's requests, and has a file system answer them. The server of go-fuse cannot do that for a mount that
// another process takes over: it begins with the kernel's first request, cannot pause, and loses the requests that it has read.
//
// A worker reads a request and answers it itself, which saves a switch of threads. Before it answers, it starts another
// worker unless one is reading.
type server struct {
	// After a takeover, these three are not set until Start replaces the interim server (interim.go).
	fs        fuse.RawFileSystem
	protocol  *fuse.ProtocolServer
	immutable bool

	interim *interim       // nil in a mount's first process
	ledger  *ledger.Ledger // nil if no other process can take over
	kernel  *Kernel
	device  int // stays open until done is closed
	slots   *slots
	log     *slog.Logger
	// done is closed when the mount has ended, and all workers with it.
	done       chan struct{}
	maxReaders int
	children   atomic.Pointer[childWatch] // nil except in Connection.UsedByChildDuring

	mu        sync.Mutex // guards all below
	free      []int      // a stack of free request slots (slots.go), so that few are ever touched
	inputs    []int      // likewise the free inputs, which are the slots' overflow buffers
	inputUses [inputCount]inputUse
	workers   int
	readers   int // the workers that wait for a request
	paused    bool
	ended     bool
	waits     map[uint64]*lockWait // by the number of their request
	parked    []int                // the slots of the waits that a pause has ended
}

func newServer(c *Connection, log *slog.Logger) *server {
	return &server{
		ledger:     c.Ledger,
		kernel:     &Kernel{Device: c.Device(), device: c.device, arrivals: newArrivals()},
		device:     int(c.device.Fd()),
		slots:      c.slots,
		log:        log,
		done:       make(chan struct{}),
		maxReaders: min(max(minReaders, runtime.GOMAXPROCS(0)+1), readerLimit),
		waits:      map[uint64]*lockWait{},
	}
}

// handshake answers the kernel's first request. If an earlier process has done that, it only learns the settings from it.
func (s *server) handshake() error {
	first := s.slots.at(initSlot)
	isNew := first.length() == 0
	if isNew {
		first.setInput(0)
		if _, err := s.read(first); err != nil {
			return err
		}
	}
	s.kernel.settings = *copyOf[fuse.InitIn](first.request())
	reply := make([]byte, maxReplyHeader)
	n, _ := s.protocol.HandleRequest([][]byte{first.request()}, [][]byte{reply})
	if status := copyOf[fuse.OutHeader](reply).Status; status != 0 {
		return unix.Errno(-status)
	}
	if !isNew {
		return nil
	}
	return s.kernel.write(reply[:n])
}

// start serves the requests that earlier processes have left unanswered, and new ones.
func (s *server) start(inherited bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var unanswered []int
	for index := slotCount - 1; index > initSlot; index-- {
		if inherited && s.slots.at(index).length() > 0 {
			unanswered = append(unanswered, index)
		} else {
			s.free = append(s.free, index)
		}
	}
	var used [inputCount]bool
	for _, index := range unanswered {
		if input, ok := s.slots.at(index).input(); ok && s.slots.at(index).overflows() {
			used[input] = true
		}
	}
	for input := inputCount - 1; input >= 0; input-- {
		if !used[input] {
			s.inputs = append(s.inputs, input)
		}
	}
	s.run(unanswered)
	go s.trimInputs()
}

// run starts a worker for new requests, and one for each slot that has an unanswered request. The caller
// holds mu.
func (s *server) run(unanswered []int) {
	s.workers += 1 + len(unanswered)
	appended := map[int]func(){}
	for _, index := range unanswered {
		appended[index] = s.kernel.arrivals.noteAppend(index, s.slots.at(index).request())
	}
	for _, index := range unanswered {
		go func() {
			answered := s.answerAgain(s.slots.at(index))
			appended[index]()
			s.finish(index, answered)
			s.work()
		}()
	}
	go s.work()
}

// work runs a worker that the caller has already counted in s.workers.
func (s *server) work() {
	for {
		index, ok := s.beginRead()
		if !ok {
			return
		}
		s.serveNext(index)
	}
}

// beginRead returns a slot for the next request. If the worker is not needed, beginRead counts it as ended. A worker
// that finds no free slot is not needed either, because the worker that frees one reads next.
func (s *server) beginRead() (index int, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	full := len(s.free) == 0 || len(s.inputs) == 0
	if s.paused || s.ended || full || s.readers == s.maxReaders {
		s.workers--
		if s.ended && s.workers == 0 {
			close(s.done)
		}
		return 0, false
	}
	s.readers++
	last := len(s.free) - 1
	index, s.free = s.free[last], s.free[:last]
	last = len(s.inputs) - 1
	s.slots.at(index).setInput(s.inputs[last])
	s.inputs = s.inputs[:last]
	return index, true
}

func (s *server) serveNext(index int) {
	s.kernel.arrivals.beginRead(index)
	request, err := s.read(s.slots.at(index))
	appended := s.kernel.arrivals.noteAppend(index, request)
	writesBack := isWriteBack(request)
	if !writesBack {
		s.kernel.arrivals.settle(index)
	}
	s.endRead(s.slots.at(index), request, err)
	answered := err != nil || s.answer(request)
	appended()
	if writesBack {
		s.kernel.arrivals.settle(index)
	}
	s.finish(index, answered)
}

// read returns the next request. It lies in the slot if it fits there, and otherwise in its input.
func (s *server) read(into slot) (request []byte, err error) {
	index, _ := into.input()
	head, input := into.room(), s.slots.inputAt(index)
	n, err := unix.Readv(s.device, [][]byte{head, input[len(head):]})
	for err == unix.EINTR {
		n, err = unix.Readv(s.device, [][]byte{head, input[len(head):]})
	}
	switch {
	case err != nil:
		return nil, err
	case n <= len(head):
		return head[:n], nil
	}
	copy(input, head)
	return input[:n], nil
}

func (s *server) endRead(from slot, request []byte, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readers--
	if !from.overflows() {
		s.releaseInput(from)
	}
	switch err {
	case nil:
		if s.readers == 0 && !isForget(request) { // The kernel sends FORGETs without waiting, as fast as they are read.
			s.workers++
			go s.work()
		}
	case unix.EAGAIN, unix.ENOENT: // The server has paused, or the kernel has withdrawn the request.
	case unix.ENODEV, unix.ECONNABORTED:
		s.end()
	default:
		s.log.Error("reading the kernel's requests failed", "err", err)
		s.end()
	}
}

// end makes all workers end after their requests. The caller holds mu.
func (s *server) end() {
	s.ended = true
	if s.interim != nil {
		s.interim.requests.cancel()
	}
	s.kernel.arrivals.setStopped(true)
	for _, wait := range s.waits {
		wait.cancel()
	}
}

func (s *server) hasEnded() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ended
}

// releaseInput frees the input of a slot, if it has one. The caller holds mu.
func (s *server) releaseInput(of slot) {
	input, ok := of.input()
	if !ok {
		return
	}
	s.inputs = append(s.inputs, input)
	if of.overflows() {
		s.inputUses[input] = inputBusy
	}
}

// finish frees a slot, unless its request is still to be answered.
func (s *server) finish(index int, answered bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	request := s.slots.at(index)
	switch {
	case answered || s.ended:
		if request.overflows() {
			s.releaseInput(request)
		}
		request.empty()
		s.free = append(s.free, index)
	case s.paused:
		request.resetTakeovers()
		s.parked = append(s.parked, index)
	default: // The pause is over already.
		request.resetTakeovers()
		s.run([]int{index})
	}
}
