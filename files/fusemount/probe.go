package fusemount

import (
	"runtime"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Prober finds out which handles of the mount a process has open. /proc does not show that, so the mount
// duplicates each of the process's descriptors with pidfd_getfd(2), and calls F_OFD_GETLK on the duplicate.
// The kernel then sends the mount a request that names the handle. The zero value is ready, and it is safe
// for concurrent use.
type Prober struct {
	mu      sync.Mutex
	threads map[uint32]chan uint64 // the mount's own probing threads, each with the channel that receives its handle
}

// Intercept must be called first for each GETLK and FLUSH. It reports whether the request comes from a
// probe, which must then succeed without any effect.
func (p *Prober) Intercept(thread uint32, handle uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	found, probes := p.threads[thread]
	select {
	case found <- handle:
	default:
	}
	return probes
}

// Has reports whether a thread or an ancestor has a descriptor for the given handle. Only descriptors that
// match opens are probed. known is false if the mount may not borrow their descriptors, or gets no request
// in time. start runs a probe, during which the process must not be replaced. The probe may end after the
// caller's own request, because Linux can take the inode's lock to close a descriptor.
func (p *Prober) Has(thread uint32, opens Opened, handle uint64, start func(probe func())) (has, known bool) {
	known = true
	for ; thread > 1; thread = numberIn(statusOf(thread), "PPid") {
		list, err := descriptorsOf(thread, opens)
		known = known && err == nil
		for _, d := range list {
			found := make(chan uint64, 1)
			start(func() { p.probe(d, found) })
			select {
			case got, ok := <-found:
				if ok && got == handle {
					return true, true
				}
				known = known && ok
			case <-time.After(compareWait):
				return false, false
			}
		}
	}
	return false, known
}

// probe causes the handle of a descriptor to be sent to found, if it can, and then closes found.
func (p *Prober) probe(d descriptor, found chan uint64) {
	defer close(found)
	syscall.ForkLock.RLock() // A child would close its copy while this process waits for its exec.
	defer syscall.ForkLock.RUnlock()
	borrowed, err := d.borrow()
	if err != nil {
		return
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	thread := uint32(unix.Gettid())
	p.setThread(thread, found)
	defer p.setThread(thread, nil)
	defer unix.Close(borrowed)
	_ = unix.FcntlFlock(uintptr(borrowed), unix.F_OFD_GETLK, &unix.Flock_t{Type: unix.F_RDLCK}) // Only the request matters.
}

func (p *Prober) setThread(thread uint32, found chan uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if found == nil {
		delete(p.threads, thread)
		return
	}
	if p.threads == nil {
		p.threads = map[uint32]chan uint64{}
	}
	p.threads[thread] = found
}

// borrow returns a duplicate, which the caller must close.
func (d descriptor) borrow() (borrowed int, _ error) {
	process, err := unix.PidfdOpen(int(ProcessOf(d.thread)), 0)
	if err != nil {
		return 0, err
	}
	defer unix.Close(process)
	err = AsOriginalUser(func() (err error) {
		borrowed, err = unix.PidfdGetfd(process, d.number, 0)
		return err
	})
	return borrowed, err
}
