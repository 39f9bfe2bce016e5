package mount

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"strake/files/coherence"
	"strake/internal/errs"
	"strake/internal/task"
)

// slowKernel takes some time to drop pages.
type slowKernel struct {
	Kernel
	delay time.Duration
}

func (k slowKernel) Invalidate(uint64, int64, int64) { time.Sleep(k.delay) }

func TestAWaitForTheKernelFailsAndIsLoggedOnlyIfItExpires(t *testing.T) {
	for delay, want := range map[time.Duration]struct{ count, lines int }{kernelWaitLimit / 2: {0, 0}, 2 * kernelWaitLimit: {5, 3}} {
		synctest.Test(t, func(t *testing.T) {
			var log bytes.Buffer
			f := &fileSystem{rt: task.Real, background: newBackgroundWork(task.Real), kernel: slowKernel{delay: delay}, waits: newKernelWaits(task.Real, slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug})))}
			for range 5 {
				err := f.dropPages(t.Context(), 2, coherence.Span(0, 1))
				if expires := delay > kernelWaitLimit; expires != (errs.KindOf(err) == errs.Unavailable) {
					t.Errorf("a delay of %v gives the error %v", delay, err)
				}
			}
			time.Sleep(delay)
			count, lines := strings.Count(log.String(), string(DroppingPages)), strings.Count(log.String(), "WARN")
			if count != want.count || lines != want.lines {
				t.Errorf("a delay of %v gives %d expired waits with %d warnings, want %+v", delay, count, lines, want)
			}
		})
	}
}
