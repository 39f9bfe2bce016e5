package cli

import (
	"io"
	"os"
	"sync"

	"strake/internal/errs"
)

// sink is the command's standard output. It remembers the first failed write, usually to a
// full disk, so that commands need not check each line and still do not exit 0 with incomplete
// output. It is safe for concurrent use if the underlying writer is.
type sink struct {
	to io.Writer

	mu  sync.Mutex
	err error // guarded by mu
}

// Write implements io.Writer.
func (s *sink) Write(p []byte) (int, error) {
	n, err := s.to.Write(p)
	if err != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.err == nil {
			s.err = err
		}
	}
	return n, err
}

// OnTerminal reports whether standard output is a terminal.
func (a *App) OnTerminal() bool {
	f, ok := a.stdout().(*os.File)
	return ok && isTerminal(f)
}

// OutputErr returns the first error in writing standard output, or nil.
func (a *App) OutputErr() error {
	s, ok := a.Out.(*sink)
	if !ok {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return errs.As(s.err, errs.Unavailable, "write to standard output")
}
