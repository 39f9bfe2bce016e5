package cli

import (
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"strake/client"
	"strake/internal/errs"
)

func TestARunningTraceIsReadableAndCannotBeReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := &App{Out: io.Discard, Err: io.Discard, trace: filepath.Join(t.TempDir(), "trace")}
		err := a.WithTrace(func(*client.Trace) error {
			time.Sleep(traceFlushInterval)
			synctest.Wait()
			if err := a.WithTrace(func(*client.Trace) error { return nil }); errs.KindOf(err) != errs.Busy {
				t.Errorf("a second trace in the file: %v", err)
			}
			f, err := os.Open(a.trace)
			if err != nil {
				return err
			}
			defer f.Close()
			_, err = client.ReadTrace(f, func(client.TraceRecord) error { return nil })
			return err
		})
		if err != nil {
			t.Error(err)
		}
	})
}
