package agent

import (
	"sync/atomic"

	"golang.org/x/sys/unix"

	"strake/internal/errs"
)

const bufferHint = "create the buffer with memfd_create(MFD_ALLOW_SEALING), set its size, and add F_SEAL_SHRINK"

// mapping is an application's buffer in the agent's address space.
type mapping struct {
	memory []byte
	quota  *quota
	users  atomic.Int32 // the session's table, and each request that uses it
}

// register maps the memfd that came with r.
func (c *session) register(r *request) error {
	if r.file < 0 {
		return errs.New(errs.InvalidArgument, "register a buffer", "the request came without a memfd").WithHint(bufferHint)
	}
	defer unix.Close(r.file)
	m, err := mapBuffer(r.file, &c.quota)
	if err != nil {
		return errs.Wrap(err, "register a buffer")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	number := c.nextNumber()
	c.buffers[number], r.value = m, uint64(number)
	return nil
}

func mapBuffer(fd int, q *quota) (*mapping, error) {
	size, err := sealedSize(fd)
	if err != nil {
		return nil, err
	}
	if err := q.take(buffers, 1); err != nil {
		return nil, err
	}
	if err := q.take(mappedBytes, size); err != nil {
		q.release(buffers, 1)
		return nil, err
	}
	memory, err := unix.Mmap(fd, 0, int(size), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		q.release(buffers, 1)
		q.release(mappedBytes, size)
		return nil, errs.New(errs.InvalidArgument, "", "cannot map it for writing: %v", err).WithHint("pass a writable memfd without F_SEAL_WRITE")
	}
	m := &mapping{memory: memory, quota: q}
	m.users.Store(1)
	return m, nil
}

// sealedSize returns the size of a memfd that is safe to map. Access to a page that was
// truncated away, or to a huge page that the pool cannot supply, would kill the agent with
// SIGBUS. The seal is checked before the size, so that the size can no longer drop.
func sealedSize(fd int) (int64, error) {
	var fs unix.Statfs_t
	var stat unix.Stat_t
	problem := ""
	switch seals, err := unix.FcntlInt(uintptr(fd), unix.F_GET_SEALS, 0); {
	case err != nil || seals&unix.F_SEAL_SHRINK == 0:
		problem = "it is not sealed against shrinking"
	case unix.Fstatfs(fd, &fs) != nil || fs.Type != unix.TMPFS_MAGIC:
		problem = "huge pages are not supported"
	case unix.Fstat(fd, &stat) != nil || stat.Size == 0:
		problem = "it is empty"
	default:
		return stat.Size, nil
	}
	return 0, errs.New(errs.InvalidArgument, "", "%s", problem).WithHint(bufferHint)
}

func (c *session) unregister(number uint32) error {
	c.mu.Lock()
	m := c.buffers[number]
	delete(c.buffers, number)
	c.mu.Unlock()
	if m == nil {
		return notOpen("buffer", number)
	}
	m.release()
	return nil
}

// useBuffer returns a registered buffer, which stays mapped until the caller releases it.
func (c *session) useBuffer(number uint32) (*mapping, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := c.buffers[number]
	if m == nil {
		return nil, notOpen("buffer", number)
	}
	m.users.Add(1)
	return m, nil
}

func (m *mapping) release() {
	if m.users.Add(-1) == 0 {
		_ = unix.Munmap(m.memory) // fails only for memory that is not mapped
		m.quota.release(mappedBytes, int64(len(m.memory)))
		m.quota.release(buffers, 1)
	}
}

// slice returns length bytes at an offset of the buffer.
func (m *mapping) slice(at, length uint64) ([]byte, error) {
	if size := uint64(len(m.memory)); at > size || length > size-at {
		return nil, errs.New(errs.InvalidArgument, "", "%d bytes at %d are outside the buffer's %d bytes", length, at, size).WithHint("use a larger buffer")
	}
	return m.memory[at : at+length : at+length], nil
}
