package cli

import (
	"cmp"
	"errors"
	"io"
	"os"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"strake/client"
	"strake/ctl/hostio"
	"strake/ctl/profile/iotrace"
	"strake/internal/errs"
)

// traceFlushInterval bounds how far the trace of a running command lags behind.
const traceFlushInterval = time.Second

// OnlyUsage describes the flag that selects a part of a trace.
const OnlyUsage = "use only the requests to this file, device or volume, named as the profile lists it"

// Tracing reports whether --trace is given.
func (a *App) Tracing() bool { return a.trace != "" }

// RefuseTrace rejects --trace for a command whose I/O runs in other processes.
func (a *App) RefuseTrace() error {
	if a.trace == "" {
		return nil
	}
	return Usagef("--trace %s: a bench reads and writes in worker processes, which are not traced", a.trace)
}

// WithTrace runs f with the trace that --trace asks for, or with nil.
func (a *App) WithTrace(f func(*client.Trace) error) error {
	if a.trace == "" {
		return f(nil)
	}
	if hostio.SameStream(a.trace, a.stdout()) || hostio.SameStream(a.trace, a.Err) {
		return Usagef("--trace %s: the trace would be mixed with the command's output; name another file", a.trace)
	}
	file, err := createTrace(a.trace)
	if err != nil {
		return err
	}
	t, done := client.NewTrace(file), make(chan struct{})
	var flusher sync.WaitGroup
	flusher.Go(func() { a.keepFlushed(t, done) })
	err = f(t)
	close(done)
	flusher.Wait()
	return cmp.Or(err, t.Close(), errs.As(cmp.Or(hostio.Sync(file), file.Close()), errs.Unavailable, "write the trace %s", a.trace))
}

// createTrace creates or truncates a trace file. It fails if another command is recording in the file, or
// if the file exists and is not a trace.
func createTrace(path string) (*os.File, error) {
	const op = "create the trace file"
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o666)
	if err != nil {
		return nil, errs.As(err, errs.Unavailable, op)
	}
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return f, nil
	}
	if errors.Is(unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB), unix.EWOULDBLOCK) {
		f.Close()
		return nil, errs.New(errs.Busy, op, "another process is recording in %s", path).WithHint("name another file")
	}
	head := make([]byte, len(iotrace.Magic))
	if n, _ := f.ReadAt(head, 0); n > 0 && string(head) != iotrace.Magic {
		f.Close()
		return nil, errs.New(errs.AlreadyExists, op, "%s exists and is not a trace", path).WithHint("name another file, or remove this one")
	}
	if err := f.Truncate(0); err != nil {
		f.Close()
		return nil, errs.As(err, errs.Unavailable, op)
	}
	return f, nil
}

func (a *App) keepFlushed(t *client.Trace, done <-chan struct{}) {
	ticker := time.NewTicker(traceFlushInterval)
	defer ticker.Stop()
	for {
		select {
		case <-done:
			return
		case <-ticker.C:
		}
		if err := t.Flush(); err != nil {
			a.Logger().Warn("the trace has stopped; I/O continues", "err", err)
			return
		}
	}
}

// InputName returns the name of an input file for use in messages.
func InputName(path string) string {
	if path == "-" {
		return "standard input"
	}
	return path
}

// ReadIOTrace is iotrace.Read for a file or standard input, with progress.
func (a *App) ReadIOTrace(cmd *cobra.Command, path, only string, visit func(iotrace.Record) error) (iotrace.Info, error) {
	source, err := hostio.OpenSource(cmd.Context(), path, hostio.SourceOptions{MayChange: true, Stdin: cmd.InOrStdin(), Note: a.NewNotes().Add})
	if err != nil {
		return iotrace.Info{}, err
	}
	defer source.Close()
	progress := a.NewProgress("reading", max(source.Size, 0))
	defer progress.Finish()
	info, err := iotrace.Read(io.TeeReader(source.Reader(cmd.Context()), progressWriter{progress}), only, visit)
	return info, errs.Wrap(err, "read %s", InputName(path))
}

type progressWriter struct{ *Progress }

// Write implements io.Writer.
func (w progressWriter) Write(p []byte) (int, error) {
	w.Add(int64(len(p)))
	return len(p), nil
}
