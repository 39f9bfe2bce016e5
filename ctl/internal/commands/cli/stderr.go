package cli

import (
	"io"
	"os"
	"sync"
)

// forConcurrentUse returns a writer that a command's progress line and its client's log can share.
// A file is one already, and must stay a file so that a terminal is recognized.
func forConcurrentUse(w io.Writer) io.Writer {
	if _, isFile := w.(*os.File); isFile {
		return w
	}
	return &lockedWriter{to: w}
}

type lockedWriter struct {
	mu sync.Mutex
	to io.Writer
}

func (w *lockedWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.to.Write(p)
}
