package pipeline

import (
	"context"

	"strake/internal/membudget"
)

// Pipeline is for one goroutine, which also runs the finish functions.
type Pipeline struct {
	start       func(work Work, j *job)
	depth       int
	bufferBytes int
	running     []*job // oldest first
}

// Work is the concurrent part of a job. The buffer holds what an earlier job left in it.
type Work func(ctx context.Context, buf []byte) error

type job struct {
	buf    []byte
	finish func(buf []byte) error
	then   []func() error
	done   chan error
}

// Run calls produce, which starts jobs with Go, and waits for them. At most depth jobs run at
// once. The first failure cancels the others and is returned.
func Run(ctx context.Context, depth, bufferBytes int, produce func(*Pipeline) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	p := &Pipeline{depth: depth, bufferBytes: bufferBytes}
	p.start = func(work Work, j *job) {
		err := work(ctx, j.buf)
		if err != nil {
			cancel(err)
			err = context.Cause(ctx) // the first failure, and not the cancellation that it caused
		}
		j.done <- err
	}
	err := produce(p)
	for err == nil && len(p.running) > 0 {
		_, err = p.finishOldest()
	}
	cancel(err)
	for _, j := range p.running {
		<-j.done
	}
	return err
}

// RunWide is Run with a depth that grows from least with the machine's cores and memory.
func RunWide(ctx context.Context, least, bufferBytes int, produce func(*Pipeline) error) error {
	depth, release := membudget.ReserveCopyWindow(least, int64(bufferBytes))
	defer release()
	return Run(ctx, depth, bufferBytes, produce)
}

// Depth returns how many jobs may run at once.
func (p *Pipeline) Depth() int { return p.depth }

// Go starts a job. If the pipeline is full, it first finishes the oldest one and returns its
// error. finish may be nil.
func (p *Pipeline) Go(work Work, finish func(buf []byte) error) (err error) {
	j := &job{finish: finish, done: make(chan error, 1)}
	if len(p.running) < p.depth {
		j.buf = make([]byte, p.bufferBytes)
	} else if j.buf, err = p.finishOldest(); err != nil {
		return err
	}
	p.running = append(p.running, j)
	go p.start(work, j)
	return nil
}

// Then runs f after the jobs that were started before it have finished.
func (p *Pipeline) Then(f func() error) error {
	if len(p.running) == 0 {
		return f()
	}
	last := p.running[len(p.running)-1]
	last.then = append(last.then, f)
	return nil
}

func (p *Pipeline) finishOldest() ([]byte, error) {
	j := p.running[0]
	p.running = p.running[1:]
	err := <-j.done
	if err == nil && j.finish != nil {
		err = j.finish(j.buf)
	}
	for i := 0; err == nil && i < len(j.then); i++ {
		err = j.then[i]()
	}
	return j.buf, err
}
