package mount

import "time"

// keptLogInterval is how often the mount checks whether the node has committed a kept log.
const keptLogInterval = time.Second

// closeKeptLogs closes the kept logs once their changes are committed. A kept log is a file that a process of release 0.6.0
// has held open after the kernel released it, because there was no space for its last lines.
func (f *fileSystem) closeKeptLogs() {
	for _, h := range f.allHandles() {
		if h.kept {
			f.rt.Go(func() { f.closeWhenCommitted(h) })
		}
	}
}

func (f *fileSystem) closeWhenCommitted(h *handle) {
	for closed := false; !closed && f.rt.Sleep(f.mountCtx, keptLogInterval) == nil; {
		f.background.UnlessStopped(func() {
			closed = !h.HasChanges()
			if closed {
				a, _ := h.Attr()
				f.releaseNumber(h.number)
				f.inodes.forget(a.Inode, 1) // That process has counted a lookup for it.
			}
		})
	}
}
