package mount

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/task"
)

// slowKernel takes some time to drop pages.
type slowKernel struct {
	Kernel
	delay time.Duration
}

func (k slowKernel) Invalidate(uint64, int64, int64) { time.Sleep(k.delay) }

func TestAWaitForTheKernelIsCountedAndLoggedOnlyIfItExpires(t *testing.T) {
	for delay, want := range map[time.Duration]struct{ count, lines int }{unlockedWait / 2: {0, 0}, 2 * unlockedWait: {5, 3}} {
		synctest.Test(t, func(t *testing.T) {
			var log bytes.Buffer
			f := &fileSystem{background: background{rt: task.Real}, kernel: slowKernel{delay: delay}, waits: newWaits(task.Real, slog.New(slog.NewTextHandler(&log, nil)))}
			for range 5 {
				f.dropPages(t.Context(), 2, byteRange{0, 1}, unlockedWait, stalePages)
			}
			time.Sleep(delay)
			count, lines := int(f.waits.expired[stalePages]), strings.Count(log.String(), string(stalePages))
			if count != want.count || lines != want.lines {
				t.Errorf("a delay of %v gives %d expired waits in %d lines, want %+v", delay, count, lines, want)
			}
		})
	}
}
