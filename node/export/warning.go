package export

import (
	"fmt"
	"sync"
	"time"

	"strake/client"
)

// warningState holds what Warning reports.
type warningState struct {
	mu         sync.Mutex
	waiting    int    // guarded by mu: requests that are being retried
	retryCause error  // guarded by mu: the error that caused the latest retry
	failure    string // guarded by mu: describes the last request that failed
}

// Warning says why requests are being retried, or else why the last failed request failed. It
// is empty if there is nothing to report.
func (v *Volume) Warning() string {
	t := &v.warningState
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.waiting > 0 {
		return "I/O waits: " + t.retryCause.Error()
	}
	return t.failure
}

// wait records a request that will be retried. Each call with first set needs a matching call of leave.
func (t *warningState) wait(err error, first bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.retryCause = err
	if first {
		t.waiting++
	}
}

func (t *warningState) leave() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.waiting--
}

// fail records a failed request, unless the request itself was wrong.
func (t *warningState) fail(err error) {
	switch client.KindOf(err) {
	case client.ErrReadOnly, client.ErrOutOfRange, client.ErrInvalidArgument:
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.failure = fmt.Sprintf("a request failed at %s: %v", time.Now().Format(time.RFC3339), err)
}
