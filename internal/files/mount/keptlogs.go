package mount

import (
	"syscall"
	"time"

	"strake/internal/fusemount"
)

// While there is no space, the node keeps a file's last changes in its redo log, and each close fails. That
// suits programs which save files, but not shell scripts that append to a log file. Each of their commands
// closes a descriptor that the shell still has open, and the shell ends the redirection with a call such as
// dup2, which drops the error.
//
// So for a descriptor that appends, only the last close fails. If any close has left appended data
// uncommitted without reporting that, the mount keeps the file open until the data is committed (invariant
// F12 of package files). Such a file is called a kept log.

const (
	// maxKeptLogs bounds the number of files that are kept open. Further files lose their uncommitted lines.
	maxKeptLogs = 256
	// keptLogInterval is how often the mount checks whether the node has committed a kept log.
	keptLogInterval = time.Second
)

// flushedLog takes the result of the commit at a thread's close, and returns the result that the close
// should report.
func (f *fileSystem) flushedLog(h *handle, thread uint32, err error) error {
	if h.flags&syscall.O_APPEND == 0 {
		return err
	}
	if err == nil || !h.AwaitsSpace() {
		f.setUnreported(h, false)
		return err
	}
	if staysOpen := fusemount.CountOpens(thread, f.opensLike(h)) > 0; staysOpen {
		f.setUnreported(h, true)
		return nil
	}
	if fusemount.DropsCloseError(thread) {
		f.setUnreported(h, true)
	}
	return err
}

func (f *fileSystem) setUnreported(h *handle, unreported bool) {
	f.inodes.mu.Lock()
	defer f.inodes.mu.Unlock()
	if h.unreported != unreported {
		h.unreported = unreported
		f.recordHandle(h)
	}
}

// keepLog is called before a handle is released, and reports whether the release has to wait. One handle is
// enough to keep all changes of its file.
func (f *fileSystem) keepLog(h *handle) bool {
	c, in := f.inodes, h.inode
	c.mu.Lock()
	defer c.mu.Unlock()
	if in.keptLog == h { // An earlier process has kept it, and crashed before its reply.
		return true
	}
	if !h.unreported || in.keptLog != nil || c.keptLogs == maxKeptLogs || h.HasLocks() || !h.HasChanges() {
		return false
	}
	c.keep(h)
	in.lookups++ // The mount must keep the inode even after the kernel forgets it.
	f.recordHandle(h)
	f.closeWhenCommitted(h)
	return true
}

// keep makes a handle its file's kept log. The caller holds mu.
func (c *inodes) keep(h *handle) {
	h.inode.keptLog = h
	c.keptLogs++
}

// endKeeping undoes keep, unless the file still has changes.
func (c *inodes) endKeeping(h *handle) (ended bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if h.HasChanges() {
		return false
	}
	h.inode.keptLog = nil
	c.keptLogs--
	return true
}

// watchKeptLogs continues to wait for the commits of the logs that an earlier process has kept.
func (f *fileSystem) watchKeptLogs() {
	for _, h := range f.allHandles() {
		if h.inode.keptLog == h {
			f.closeWhenCommitted(h)
		}
	}
}

func (f *fileSystem) closeWhenCommitted(h *handle) {
	closed := false
	closeIfCommitted := func() {
		closed = f.inodes.endKeeping(h)
		if closed {
			a, _ := h.Attr()
			f.releaseNumber(h.number)
			f.inodes.forget(a.Inode, 1)
		}
	}
	f.rt.Go(func() {
		for !closed && f.rt.Sleep(f.mountCtx, keptLogInterval) == nil {
			f.background.UnlessStopped(closeIfCommitted)
		}
	})
}
