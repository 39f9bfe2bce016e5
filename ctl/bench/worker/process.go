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

	"strake/ctl/bench/localcell"
	"strake/internal/errs"
)

// stopTimeout bounds how long a worker may take to end after its input is closed.
const stopTimeout = 30 * time.Second

// Launcher starts worker processes, `BINARY bench worker`. Closing it kills those that still run.
type Launcher struct {
	*localcell.Spawner
	binary string
}

// NewLauncher returns a Launcher for a strake binary.
func NewLauncher(binary string) *Launcher { return &Launcher{localcell.NewSpawner(), binary} }

// Process is one worker process. It takes one request at a time.
type Process struct {
	Cmd      *exec.Cmd
	requests io.WriteCloser
	encoder  *json.Encoder
	replies  *json.Decoder
	stderr   *tail
}

// Start starts a worker. The caller must Stop it.
func (l *Launcher) Start() (*Process, error) {
	p := &Process{Cmd: exec.Command(l.binary, "bench", "worker"), stderr: &tail{}}
	p.Cmd.Stderr = p.stderr
	p.Cmd.Env = os.Environ()
	in, err := p.Cmd.StdinPipe()
	if err != nil {
		return nil, errs.As(err, errs.Unavailable, "start a worker")
	}
	out, err := p.Cmd.StdoutPipe()
	if err != nil {
		return nil, errs.As(err, errs.Unavailable, "start a worker")
	}
	p.requests, p.encoder, p.replies = in, json.NewEncoder(in), json.NewDecoder(out)
	if err := l.Spawner.Start(p.Cmd, false); err != nil {
		return nil, errs.As(err, errs.Unavailable, "start a worker")
	}
	return p, nil
}

// PID returns the process id.
func (p *Process) PID() int { return p.Cmd.Process.Pid }

// Do sends a request and waits for the reply. If ctx ends first the worker is
// killed.
func (p *Process) Do(ctx context.Context, req Request) (Reply, error) {
	stop := context.AfterFunc(ctx, func() { _ = p.Cmd.Process.Kill() })
	defer stop()
	var r Reply
	err := p.encoder.Encode(req)
	if err == nil {
		err = p.replies.Decode(&r)
	}
	switch {
	case ctx.Err() != nil:
		return r, errs.As(ctx.Err(), errs.KindOf(ctx.Err()), "bench %s", req.Do)
	case err != nil:
		return r, errs.As(err, errs.Unavailable, "a worker ended at order %q: %s", req.Do, p.stderr)
	case r.Error != "":
		return r, errs.New(r.Kind, "bench "+req.Do, "%s", r.Error)
	}
	return r, nil
}

// Stop asks the worker to exit and waits until it has.
func (p *Process) Stop() {
	p.requests.Close()
	killTimer := time.AfterFunc(stopTimeout, func() { _ = p.Cmd.Process.Kill() })
	defer killTimer.Stop()
	_, _ = io.Copy(io.Discard, p.replies.Buffered())
	_ = p.Cmd.Wait()
}

// Group is several workers that run at the same time.
type Group []*Process

// StartGroup starts n workers.
func (l *Launcher) StartGroup(n int) (Group, error) {
	var g Group
	for range n {
		p, err := l.Start()
		if err != nil {
			g.Stop()
			return nil, err
		}
		g = append(g, p)
	}
	return g, nil
}

// Stop stops all workers.
func (g Group) Stop() {
	var group sync.WaitGroup
	for _, p := range g {
		group.Go(p.Stop)
	}
	group.Wait()
}

// PIDs returns the process ids.
func (g Group) PIDs() (list []int) {
	for _, p := range g {
		list = append(list, p.PID())
	}
	return list
}

// All sends each worker its request and waits for all replies.
func (g Group) All(ctx context.Context, req func(i int) Request) ([]Reply, error) {
	replies := make([]Reply, len(g))
	group, ctx := errgroup.WithContext(ctx)
	for i, p := range g {
		group.Go(func() (err error) {
			replies[i], err = p.Do(ctx, req(i))
			return err
		})
	}
	return replies, group.Wait()
}

// Same returns a function for [Group.All] that sends every worker the same request.
func Same(req Request) func(int) Request { return func(int) Request { return req } }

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
