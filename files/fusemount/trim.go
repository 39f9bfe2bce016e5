package fusemount

import (
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// trimInterval is the minimum time for which an unused input (an overflow buffer for large requests; see
// slots.go) keeps its memory.
const trimInterval = 5 * time.Second

// inputUse says whether an input has memory, and has needed it since the last trim.
type inputUse uint8

const (
	inputIdle inputUse = iota // This is the initial state, because an earlier process may have used it.
	inputBusy
	inputEmpty
)

// trimInputs is the task that frees the memory which a burst of large writes has left in the inputs.
func (s *server) trimInputs() {
	for {
		select {
		case <-s.done:
			return
		case <-time.After(trimInterval):
		}
		for input := range inputCount {
			s.trimInput(input)
		}
	}
}

// trimInput holds mu throughout, so that no worker offers the input to the kernel meanwhile.
func (s *server) trimInput(input int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch use := &s.inputUses[input]; {
	case s.paused || s.ended: // The memory may belong to another process by now, or be unmapped.
	case *use == inputBusy:
		*use = inputIdle
	case *use == inputIdle && slices.Contains(s.inputs, input):
		*use = inputEmpty
		const punchHole = unix.FALLOC_FL_PUNCH_HOLE | unix.FALLOC_FL_KEEP_SIZE
		_ = unix.Fallocate(int(s.slots.file.Fd()), punchHole, int64(inputOffset(input)), inputBytes) // At worst the memory stays.
	}
}
