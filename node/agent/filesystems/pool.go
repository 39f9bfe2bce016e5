package filesystems

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"sync"
	"time"

	"strake/client"
	"strake/files/node"
	"strake/files/paths"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
)

const (
	// A node is closed after connectedIdle, or after goneIdle if all connections that used it have ended.
	connectedIdle, goneIdle = time.Minute, time.Second
	closeTimeout            = 20 * time.Second
	// maxNodes limits the nodes of one tenant. A snapshot's node holds its whole index.
	maxNodes = 256
)

// Caller is the connection that a request came on.
type Caller struct {
	Cell  *client.Cell // confined to its tenant, and labelled with its job
	Class string       // the default
	User  paths.User
	Gone  <-chan struct{} // closed when the connection ends
}

type key struct {
	tenant, job, class string
	name               layout.VolumeName
	snapshot           uint64 // its ID, because a name can be used again
}

type shared struct {
	opening *task.Semaphore
	// These are set under opening. data is nil if the agent has no cache.
	fs     *node.FS
	reader *paths.PrefetchReader
	data   *Data

	// guarded by Pool.mu
	users   int
	lastUse time.Time
	callers map[<-chan struct{}]bool
}

// Pool holds an agent's nodes. It is safe for concurrent use.
type Pool struct {
	// MaxOpen is as in node.Config. It must be set before the first request.
	MaxOpen int

	log     *slog.Logger
	data    *dataVolumes
	stop    context.CancelFunc
	running sync.WaitGroup

	mu      sync.Mutex
	current map[key]*shared    // guarded by mu
	all     map[*shared]string // guarded by mu; maps each node to its tenant, even if its file system was removed
}

// NewPool returns an empty Pool, which the caller must close. wrap is nil if the agent has no cache.
func NewPool(log *slog.Logger, wrap Wrap) *Pool {
	p := &Pool{log: log, data: newDataVolumes(wrap), current: map[key]*shared{}, all: map[*shared]string{}}
	var ctx context.Context
	ctx, p.stop = context.WithCancel(context.Background())
	p.running.Go(func() {
		for task.Real.Sleep(ctx, goneIdle/2) == nil {
			p.closeIf((*shared).idle)
			p.data.closeIdle(connectedIdle)
		}
	})
	return p
}

// Close closes all nodes. No request may be in progress, and no File open.
func (p *Pool) Close() {
	p.stop()
	p.closeIf(func(*shared) bool { return true })
	p.running.Wait()
	p.data.closeIdle(0)
}

// idle reports whether the node has been unused long enough to be closed. The caller holds Pool.mu.
func (s *shared) idle() bool {
	maps.DeleteFunc(s.callers, func(gone <-chan struct{}, _ bool) bool { return isClosed(gone) })
	unused := time.Since(s.lastUse)
	return s.users == 0 && (unused > connectedIdle || unused > goneIdle && len(s.callers) == 0)
}

func isClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}

func (p *Pool) closeIf(due func(*shared) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for s := range p.all {
		if !due(s) {
			continue
		}
		delete(p.all, s)
		maps.DeleteFunc(p.current, func(_ key, other *shared) bool { return other == s })
		if s.fs != nil {
			p.running.Go(func() {
				ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
				defer cancel()
				s.reader.Close()
				_ = s.fs.Close(ctx) // it has no open file, and its session expires at worst
			})
		}
	}
}

// use returns the node of a file system. The caller must release it.
func (p *Pool) use(ctx context.Context, c Caller, name, class string) (*shared, error) {
	k, err := keyOf(ctx, c, name, class)
	if err != nil {
		return nil, err
	}
	for {
		s, err := p.hold(k, c)
		if err != nil {
			return nil, err
		}
		if err := p.open(ctx, s, k, c); err != nil {
			p.release(s)
			return nil, err
		}
		if !s.fs.Removed() {
			return s, nil
		}
		p.mu.Lock()
		s.users--
		if p.current[k] == s {
			delete(p.current, k)
		}
		p.mu.Unlock()
	}
}

func keyOf(ctx context.Context, c Caller, name, class string) (k key, err error) {
	k = key{tenant: c.Cell.Tenant(), job: c.Cell.Job(), class: class}
	if k.name, err = layout.ParseVolumeNameIn(k.tenant, name); err != nil {
		return k, errs.As(err, errs.InvalidArgument, "")
	}
	if k.name.Snapshot != "" {
		var info client.SnapshotInfo
		info, err = c.Cell.Snapshot(ctx, name)
		k.snapshot = info.ID
	}
	return k, err
}

func (p *Pool) hold(k key, c Caller) (*shared, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.current[k]
	if s == nil {
		held := 0
		for _, tenant := range p.all {
			if tenant == k.tenant {
				held++
			}
		}
		if held >= maxNodes {
			return nil, errs.New(errs.Overloaded, "", "a tenant may use at most %d file systems at once through an agent", maxNodes)
		}
		s = &shared{opening: task.NewSemaphore(task.Real, 1), callers: map[<-chan struct{}]bool{}}
		p.current[k], p.all[s] = s, k.tenant
	}
	s.users++
	s.callers[c.Gone] = true
	return s, nil
}

func (p *Pool) release(s *shared) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s.users, s.lastUse = s.users-1, time.Now()
	if s.users == 0 && s.fs == nil { // it failed to open
		s.lastUse = time.Time{}
	}
}

func (p *Pool) open(ctx context.Context, s *shared, k key, c Caller) (err error) {
	if err := s.opening.Acquire(ctx); err != nil {
		return err
	}
	defer s.opening.Release()
	if s.fs != nil {
		return nil
	}
	host, _ := os.Hostname()
	cfg := node.Config{RT: task.Real, Log: p.log.With("file_system", k.name.String()), Name: k.name, MaxOpen: p.MaxOpen,
		Cell: c.Cell.ForJob(k.job, k.class).Internal().Files(), Owner: fmt.Sprintf("%s through the agent on %s", k.job, host)}
	if p.data.wrap != nil {
		s.data = &Data{volumes: p.data, cell: c.Cell, class: k.class}
		cfg.Cache = s.data
	}
	s.fs, err = node.Open(ctx, cfg)
	if err != nil {
		return err
	}
	s.reader = paths.NewPrefetchReader(cfg.Log)
	if s.data != nil { // Setting these after the open is safe, because opening reads no data.
		s.data.tenant, s.data.id = s.fs.Name().Tenant, s.fs.ID()
	}
	return nil
}
