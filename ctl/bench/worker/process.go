package worker

import (
	"context"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/ctl/bench/cluster"
	"strake/internal/errs"
)

// stopTimeout bounds how long a worker may take to end after its input is closed.
const stopTimeout = 30 * time.Second

// Launcher starts worker processes, `BINARY bench worker`. Closing it kills those that still run.
type Launcher struct {
	*cluster.Spawner
	binary string
}

// NewLauncher returns a Launcher for a strake binary.
func NewLauncher(binary string) *Launcher { return &Launcher{cluster.NewSpawner(), binary} }

// Process is one worker process. It takes one request at a time.
type Process struct {
	Cmd      *exec.Cmd
	requests io.WriteCloser
	encoder  *json.Encoder
	replies  *json.Decoder
	stderr   *tail
}

// Start starts a worker. The caller must Stop it.
func (c *Launcher) Start() (*Process, error) {
	h := &Process{Cmd: exec.Command(c.binary, "bench", "worker"), stderr: &tail{}}
	h.Cmd.Stderr = h.stderr
	h.Cmd.Env = os.Environ()
	in, err := h.Cmd.StdinPipe()
	if err != nil {
		return nil, errs.As(err, errs.Unavailable, "start a worker")
	}
	out, err := h.Cmd.StdoutPipe()
	if err != nil {
		return nil, errs.As(err, errs.Unavailable, "start a worker")
	}
	h.requests, h.encoder, h.replies = in, json.NewEncoder(in), json.NewDecoder(out)
	if err := c.Spawner.Start(h.Cmd, false); err != nil {
		return nil, errs.As(err, errs.Unavailable, "start a worker")
	}
	return h, nil
}

// PID returns the process id.
func (h *Process) PID() int { return h.Cmd.Process.Pid }

// Do sends a request and waits for the reply. If ctx ends first the worker is
// killed.
func (h *Process) Do(ctx context.Context, o Request) (Reply, error) {
	stop := context.AfterFunc(ctx, func() { _ = h.Cmd.Process.Kill() })
	defer stop()
	var r Reply
	err := h.encoder.Encode(o)
	if err == nil {
		err = h.replies.Decode(&r)
	}
	switch {
	case ctx.Err() != nil:
		return r, errs.As(ctx.Err(), errs.KindOf(ctx.Err()), "bench %s", o.Do)
	case err != nil:
		return r, errs.As(err, errs.Unavailable, "a worker ended at order %q: %s", o.Do, h.stderr)
	case r.Error != "":
		return r, errs.New(r.Kind, "bench "+o.Do, "%s", r.Error)
	}
	return r, nil
}

// Stop ends the worker and waits for its end.
func (h *Process) Stop() {
	h.requests.Close()
	late := time.AfterFunc(stopTimeout, func() { _ = h.Cmd.Process.Kill() })
	defer late.Stop()
	_, _ = io.Copy(io.Discard, h.replies.Buffered())
	_ = h.Cmd.Wait()
}

// Group is several workers that run at the same time.
type Group []*Process

// StartGroup starts n workers.
func (c *Launcher) StartGroup(n int) (Group, error) {
	var t Group
	for range n {
		h, err := c.Start()
		if err != nil {
			t.Stop()
			return nil, err
		}
		t = append(t, h)
	}
	return t, nil
}

// Stop stops all workers.
func (t Group) Stop() {
	var group sync.WaitGroup
	for _, h := range t {
		group.Go(h.Stop)
	}
	group.Wait()
}

// PIDs returns the process ids.
func (t Group) PIDs() (list []int) {
	for _, h := range t {
		list = append(list, h.PID())
	}
	return list
}

// All sends each worker its request and waits for all replies.
func (t Group) All(ctx context.Context, o func(i int) Request) ([]Reply, error) {
	reports := make([]Reply, len(t))
	group, ctx := errgroup.WithContext(ctx)
	for i, h := range t {
		group.Go(func() (err error) {
			reports[i], err = h.Do(ctx, o(i))
			return err
		})
	}
	return reports, group.Wait()
}

// Same gives every worker the same request.
func Same(o Request) func(int) Request { return func(int) Request { return o } }

// maxTail bounds what is kept of a worker's stderr, in bytes.
const maxTail = 8 << 10

// tail keeps the end of what is written to it.
type tail struct {
	mu   sync.Mutex
	text []byte // guarded by mu
}

func (t *tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = append(t.text, p...)
	t.text = t.text[max(0, len(t.text)-maxTail):]
	return len(p), nil
}

func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return strings.TrimSpace(string(t.text))
}
