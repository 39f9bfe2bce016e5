package fusemount

import (
	"bytes"
	"context"
	"log/slog"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/files/fusemount/ledger"
	"strake/internal/errs"
)

// interimDelay is how long a process that takes over leaves the requests with the kernel. It usually has its file system by then.
// If it fails instead, the next process can serve all those requests, and not only the repeatable ones.
const interimDelay = time.Second

// InterimOptions configure Connection.ServeInterim.
type InterimOptions struct {
	// Timeout is the timeout of the file system's Requests.
	Timeout time.Duration
	Logger  *slog.Logger
	// Mutable is as in Options.
	Mutable bool
	// Idle has the handles of a mutable file system whose close commits nothing and releases no lock.
	Idle map[uint64]bool
}

// interim stands in for the file system in a process that has taken a mount over, until that process has
// reached the cell. It treats the requests as a file system does during an outage. Most requests wait.
// Those that must not wait are answered at once, and put into the backlog (backlog.go), which the file
// system executes later.
type interim struct {
	InterimOptions
	ledger   *ledger.Ledger
	requests *Requests
	// begin starts the server, once.
	begin func()
	// ready is closed when the server has its file system.
	ready chan struct{}
	// abandoned is closed if the mount has ended before the server is ready, and no longer needs a file system.
	abandoned chan struct{}
	// releasing has a channel for each node with releases in the backlog, which is closed after them. It is set before ready.
	releasing map[uint64]chan struct{}

	mu      sync.Mutex // guards the field below, and is held to close ready
	backlog backlog
}

// ServeInterim serves an inherited mount until Start, which it must precede. The channel is closed if the mount ends before then,
// and has left no data to write.
func (c *Connection) ServeInterim(o InterimOptions) (abandoned <-chan struct{}) {
	c.releasing = c.slots.releasing()
	s := newServer(c, o.Logger)
	s.interim = &interim{
		InterimOptions: o,
		ledger:         c.Ledger,
		requests:       NewRequests(context.Background(), o.Timeout, nil, o.Logger),
		begin:          sync.OnceFunc(func() { s.start(true) }),
		ready:          make(chan struct{}),
		abandoned:      make(chan struct{}),
		backlog:        openBacklog(c.Ledger),
	}
	s.kernel.backlogServed = s.interim.ready
	s.workers++
	go s.replayReleases()
	time.AfterFunc(interimDelay, s.interim.begin)
	c.server = s
	return s.interim.abandoned
}

// blockedUntil returns a channel that is closed when the file system may get a request, or nil if it may now. The
// caller must ask again once that channel is closed. i may be nil.
func (i *interim) blockedUntil(header *fuse.InHeader) <-chan struct{} {
	if i == nil {
		return nil
	}
	if !isClosed(i.ready) {
		return i.ready
	}
	switch header.Opcode {
	case opFlush, opRelease, opSetLk, opSetLkw: // A late release would end a new lock, or find its handle closed.
		if released := i.releasing[header.NodeId]; released != nil && !isClosed(released) {
			return released
		}
	}
	return nil
}

// awaitReady reports false if canceled is closed before the file system may get a request. i may be nil.
func (i *interim) awaitReady(header *fuse.InHeader, canceled <-chan struct{}) bool {
	for unblocked := i.blockedUntil(header); unblocked != nil; unblocked = i.blockedUntil(header) {
		select {
		case <-unblocked:
		case <-canceled:
			return false
		}
	}
	return true
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// answerInterim answers a request that the file system cannot take yet. It reports false if the request is
// to be served as usual.
func (s *server) answerInterim(header *fuse.InHeader, request []byte) (answered bool) {
	switch {
	case header.Opcode == opInterrupt || header.Opcode == opNotifyReply:
		return false
	case header.Opcode == opSetLkw && !isUnlock(request): // It waits without a timeout, and any signal ends it.
		return false
	case isForget(request):
		// It can be dropped: after a crash it refers to lookups that the file system does not know, and
		// otherwise it only frees memory.
		return true
	case header.Opcode == opRelease || header.Opcode == opReleaseDir || isWriteBack(request):
		return s.accept(header, request)
	}
	body, status, known := s.interim.knownAnswer(header, request)
	if known {
		s.kernel.reply(header.Unique, status, body)
		return true
	}
	return s.hold(header, request)
}

// accept acknowledges a release or a write-back at once, and puts it into the backlog. These must not wait:
// no signal can end them, the kernel sends only maxBackground of them at a time, and even a killed process
// waits for the write-back of its mappings.
func (s *server) accept(header *fuse.InHeader, request []byte) (answered bool) {
	if !s.interim.postpone(request) {
		return !s.interim.awaitReady(header, s.interim.requests.ctx.Done())
	}
	var body []byte
	if isWriteBack(request) {
		body = bytesOf(&fuse.WriteOut{Size: copyOf[fuse.WriteIn](request).Size})
	}
	s.kernel.reply(header.Unique, fuse.OK, body)
	return true
}

// hold makes a request wait until the file system can take it, and fails it if that takes too long or its
// process is killed. A close or an unlock then still takes effect later.
func (s *server) hold(header *fuse.InHeader, request []byte) (answered bool) {
	status := s.interim.requests.Run(header, func(ctx context.Context) error {
		if s.interim.awaitReady(header, ctx.Done()) {
			return nil
		}
		return errs.Wrap(ctx.Err(), "wait for the cell after a takeover")
	})
	if status == fuse.OK {
		return false
	}
	if header.Opcode == opFlush || isUnlock(request) {
		if !s.interim.postpone(markIfKilled(request)) && isClosed(s.interim.ready) {
			return false
		}
	}
	s.kernel.reply(header.Unique, status)
	return true
}

func isUnlock(request []byte) bool {
	in := copyOf[fuse.LkIn](request)
	return (in.Opcode == opSetLk || in.Opcode == opSetLkw) && in.Lk.Typ == syscall.F_UNLCK
}

// The ledger (see Connection) has the last replies to the requests that df and the tools that manage mounts
// need.
const (
	statFsKey  = "statfs"
	rootKey    = "root-attributes"
	interimDir = 1 << 63 // sets the handles of the interim's directories apart from those of a file system
)

// knownAnswer returns the answer to a request that needs no cell.
func (i *interim) knownAnswer(header *fuse.InHeader, request []byte) (body []byte, status fuse.Status, known bool) {
	switch header.Opcode {
	case opFlush:
		return nil, fuse.OK, !i.Mutable || i.Idle[copyOf[fuse.FlushIn](request).Fh]
	case opOpenDir: // A file system lists a directory whose handle it does not know, as after any crash.
		out := &fuse.OpenOut{Fh: interimDir | header.Unique}
		if !i.Mutable {
			out.OpenFlags = fuse.FOPEN_CACHE_DIR | fuse.FOPEN_KEEP_CACHE
		}
		return bytesOf(out), fuse.OK, true
	case opStatx: // No strake file system supports statx, so the kernel asks for the attributes instead.
		return nil, fuse.ENOSYS, true
	}
	key := keyOfReply(header)
	if key == "" {
		return nil, fuse.OK, false
	}
	body = i.ledger.Get(key)
	return body, fuse.OK, body != nil
}

// keyOfReply returns the key under which the ledger keeps the reply to a request, or "" if it does not.
func keyOfReply(header *fuse.InHeader) string {
	switch {
	case header.Opcode == opStatFs:
		return statFsKey
	case header.Opcode == opGetAttr && header.NodeId == fuse.FUSE_ROOT_ID:
		return rootKey
	}
	return ""
}

// remember keeps a reply for the interim of a later process, if an interim would need it.
func (s *server) remember(header *fuse.InHeader, reply []byte) {
	key := keyOfReply(header)
	ofTop := header.NodeId == fuse.FUSE_ROOT_ID // Another directory may have a quota of its own.
	if key == "" || !ofTop || s.ledger == nil || copyOf[fuse.OutHeader](reply).Status != 0 {
		return
	}
	body := reply[outHeaderBytes:]
	if key == rootKey { // The kernel must not cache old attributes.
		body = bytesOf(&fuse.AttrOut{Attr: copyOf[fuse.AttrOut](body).Attr})
	}
	if !bytes.Equal(body, s.ledger.Get(key)) {
		_ = s.ledger.Put(key, bytes.Clone(body)) // If this fails, an older reply is good enough.
	}
}
