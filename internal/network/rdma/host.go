package rdma

import (
	"cmp"
	"errors"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/network/rdma/flow"
	"strake/internal/network/rdma/verbs"
)

const (
	// searchEvery is the minimum interval between searches for a missing port. One search reads thousands
	// of files on a GPU node.
	searchEvery = time.Second
	// minRetryDelay and maxRetryDelay bound the wait before RDMA to a server is tried again.
	minRetryDelay = 2 * time.Second
	maxRetryDelay = 2 * time.Minute
)

// Adapters are a machine's RDMA devices.
type Adapters struct {
	Root   fs.FS                          // the root directory, for /sys and /dev
	IPoIB  func(netip.Addr) net.Interface // the IP-over-InfiniBand interface with an address, or the zero value
	Open   func(verbs.Port) (verbs.Queue, error)
	locked atomic.Int64 // bytes of all queues that are open
}

// machine holds this machine's adapters, and is nil in a program without RDMA. All hosts that use it share
// one memory limit.
var machine = func() *Adapters {
	if !verbs.Built {
		return nil
	}
	return &Adapters{Root: os.DirFS("/"), IPoIB: ipoibInterface, Open: verbs.Open}
}()

// Host makes the RDMA connections of a client or a server. A nil Host makes none.
// It is safe for concurrent use.
type Host struct {
	settings Settings
	adapters *Adapters
	warn     Warn

	searching sync.Mutex
	ports     map[netip.Addr]search // by local address; guarded by searching

	mu       sync.Mutex
	failures map[string]*failure // by server; guarded by mu
	warned   map[Reason]bool     // since RDMA last worked everywhere; guarded by mu
}

type search struct {
	port verbs.Port
	why  *Fallback
	at   time.Time
}

// failure records that the latest attempt to use RDMA with a server failed, and when to retry.
type failure struct {
	why   *Fallback
	pause time.Duration
	retry time.Time
}

// Warn is called when connections to a server do not use RDMA, once for each reason. It may be nil.
type Warn func(server string, why *Fallback)

// New returns a host for the given adapters, or for the machine's adapters if a is nil.
// Error: InvalidArgument if RDMA is required of a program without it.
func New(s Settings, a *Adapters, warn Warn) (*Host, error) {
	a = cmp.Or(a, machine)
	switch {
	case a == nil && s.Mode == Require:
		return nil, errs.New(errs.InvalidArgument, "", "RDMA is required, and this program was built without it").WithHint(Install)
	case a == nil:
		return nil, nil
	}
	s.Memory = cmp.Or(s.Memory, DefaultMemory)
	return &Host{settings: s, adapters: a, warn: warn, ports: map[netip.Addr]search{}, failures: map[string]*failure{}, warned: map[Reason]bool{}}, nil
}

// Disabled returns why the host never uses RDMA, or nil.
func (h *Host) Disabled() *Fallback {
	switch {
	case h == nil && machine == nil:
		return fallback(NotBuilt, "the program was built without RDMA")
	case h == nil || h.settings.Mode == Off:
		return fallback(TurnedOff, "RDMA is off")
	}
	return nil
}

// Requires reports whether connections without RDMA are refused.
func (h *Host) Requires() bool { return h != nil && h.settings.Mode == Require }

// Port returns the port for connections with a local TCP address, or any port if the address is invalid.
func (h *Host) Port(local netip.Addr) (verbs.Port, *Fallback) {
	if why := h.Disabled(); why != nil {
		return verbs.Port{}, why
	}
	local = local.Unmap().WithZone("")
	h.searching.Lock()
	defer h.searching.Unlock()
	devices := sysfs{h.adapters.Root}
	s, known := h.ports[local]
	if !known || s.why == nil && !devices.usable(s.port) || s.why != nil && time.Since(s.at) >= searchEvery {
		s.port, s.why = devices.find(h.settings, local, devices.ipoib(h.adapters.IPoIB(local)))
		s.at = time.Now()
		h.ports[local] = s
	}
	return s.port, s.why
}

// Check is Port, and also tests that a connection could be created there.
func (h *Host) Check(local netip.Addr) (verbs.Port, *Fallback) {
	port, why := h.Port(local)
	if why == nil {
		var c *Conn
		c, why = h.open(local)
		if why == nil {
			c.Close()
			<-c.released
		}
	}
	return port, why
}

// open creates one end of a connection.
func (h *Host) open(local netip.Addr) (*Conn, *Fallback) {
	port, why := h.Port(local)
	if why != nil {
		return nil, why
	}
	release := func() { h.adapters.locked.Add(-flow.Bytes) }
	if h.adapters.locked.Add(flow.Bytes) > h.settings.Memory {
		release()
		return nil, fallback(NoMemory, "other connections use all of rdma-memory, %s", layout.SizeText(uint64(h.settings.Memory)))
	}
	queue, err := h.adapters.Open(port)
	if err != nil {
		release()
		return nil, h.explain(port, err)
	}
	return newConn(port, queue, release), nil
}

// explain says why a queue pair could not be opened.
func (h *Host) explain(port verbs.Port, err error) *Fallback {
	abi := sysfs{h.adapters.Root}.kernelABI(port.Device)
	var limit unix.Rlimit
	limited := unix.Getrlimit(unix.RLIMIT_MEMLOCK, &limit) == nil && limit.Cur != unix.RLIM_INFINITY
	switch {
	case limited && (errors.Is(err, unix.ENOMEM) || errors.Is(err, unix.EPERM) && limit.Cur == 0):
		return fallback(NoMemory, "the process may lock only %s of memory, and each connection needs %s", layout.SizeText(limit.Cur), layout.SizeText(flow.Bytes))
	case errors.Is(err, unix.ENODEV) && abi != "":
		return fallback(NoDriver, "libibverbs has no driver for %s, whose kernel driver has ABI version %s", port.Device, abi)
	case errors.Is(err, unix.ENODEV), errors.Is(err, unix.ENOSYS), errors.Is(err, unix.ENOENT), errors.Is(err, fs.ErrPermission):
		return fallback(NoDevice, "%s is missing from /dev/infiniband, or is not accessible (%v)", port.Device, err)
	}
	return fallback(Failed, "%s: %v", port, err)
}

// Due reports whether a connection to a server should be replaced now to try RDMA. After a failure it
// returns true once per backoff interval.
func (h *Host) Due(server string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	f, now := h.failures[server], time.Now()
	if f == nil {
		return true
	}
	if now.Before(f.retry) {
		return false
	}
	f.pause = min(2*f.pause, maxRetryDelay)
	f.retry = now.Add(f.pause)
	return true
}

// Failure returns why the last connection to a server did not use RDMA, or nil.
func (h *Host) Failure(server string) *Fallback {
	h.mu.Lock()
	defer h.mu.Unlock()
	return cmp.Or(h.failures[server], &failure{}).why
}

// record notes the outcome of an offer, and warns once for each reason.
func (h *Host) record(server string, why *Fallback) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if why == nil {
		delete(h.failures, server)
		if len(h.failures) == 0 {
			clear(h.warned)
		}
		return
	}
	f := cmp.Or(h.failures[server], &failure{pause: minRetryDelay, retry: time.Now().Add(minRetryDelay)})
	f.why, h.failures[server] = why, f
	if h.warn != nil && !h.warned[why.Reason] && (why.Reason != Loopback || why.Refuser != "") {
		h.warned[why.Reason] = true
		h.warn(server, why)
	}
}
