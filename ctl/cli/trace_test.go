package cli

import (
	"errors"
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

func TestATraceReplacesOnlyATrace(t *testing.T) {
	a := &App{Out: io.Discard, Err: io.Discard, trace: filepath.Join(t.TempDir(), "trace")}
	record := func() error { return a.WithTrace(func(*client.Trace) error { return nil }) }
	if err := errors.Join(record(), record(), os.WriteFile(a.trace, []byte("key"), 0o600)); err != nil {
		t.Fatal(err)
	}
	err := record()
	if text, _ := os.ReadFile(a.trace); errs.KindOf(err) != errs.AlreadyExists || string(text) != "key" {
		t.Errorf("got %v, and the file holds %q", err, text)
	}
}
