package store

import (
	"context"
	"os"
	"os/exec"
	"runtime/pprof"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"
)

// TestCloseLeavesNoGoroutine runs in a process of its own: nobody waits for
// Pebble's goroutines of a device that failed in another test (see index).
func TestCloseLeavesNoGoroutine(t *testing.T) {
	const key = "STRAKE_TEST_LEAK"
	if os.Getenv(key) == "" {
		cmd := exec.Command(os.Args[0], "-test.run=^TestCloseLeavesNoGoroutine$") // #nosec G204
		cmd.Env = append(os.Environ(), key+"=1")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v:\n%s", err, out)
		}
		return
	}
	defer goleak.VerifyNone(t)
	s := opened(t, formatted(t, newMem()))
	ok(t, s.Create(testSpec(1)))
	ok(t, s.Append(unitOf(1, 5, 1, 0, 4096)))
	ok(t, s.Close())
}

// goroutines are those that some work has started, and that they have, known by the
// profiler's label that they inherit. So tests side by side don't count each other's.
type goroutines string

// traced does work under a label that no other has.
func traced(label string, work func()) goroutines {
	pprof.Do(context.Background(), pprof.Labels("work", label), func(context.Context) { work() })
	return goroutines(label)
}

// end fails the test unless all of them end. It has to wait, as nobody else does for
// the index of a device that failed.
func (g goroutines) end(t *testing.T) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
		left := g.stacks(t)
		if len(left) == 0 {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("goroutines are left behind:\n%s", strings.Join(left, "\n\n"))
		}
	}
}

func (g goroutines) stacks(t *testing.T) (out []string) {
	t.Helper()
	var all strings.Builder
	ok(t, pprof.Lookup("goroutine").WriteTo(&all, 1))
	for stack := range strings.SplitSeq(all.String(), "\n\n") {
		if strings.Contains(stack, strconv.Quote(string(g))) {
			out = append(out, stack)
		}
	}
	return out
}
