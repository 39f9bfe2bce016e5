package server

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"log/slog"
	"sync"

	"strake/files"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/task"
	"strake/proto/filespb"
)

// Dial opens a session for one name server. end closes it.
type Dial func(ctx context.Context) (cell files.Cell, end func(), err error)

// Host runs the name servers of a chunk server. It implements filespb.NameServersServer.
type Host struct {
	filespb.UnimplementedNameServersServer
	dial    Dial
	log     *slog.Logger
	ctx     context.Context
	cancel  context.CancelFunc
	running task.Scope

	mu      sync.RWMutex
	servers map[uint64]*hosted // by the ID of the file system; guarded by mu
}

// hosted is a name server from its start until it has released its lease.
type hosted struct {
	*Server               // nil while it is connecting
	done    chan struct{} // closed when it has released its lease
}

// NewHost returns a Host without servers. The caller must close it.
func NewHost(dial Dial, log *slog.Logger) *Host {
	h := &Host{dial: dial, log: log, servers: map[uint64]*hosted{}}
	h.ctx, h.cancel = context.WithCancel(context.Background())
	return h
}

// Close stops all name servers, and waits for them.
func (h *Host) Close() {
	h.cancel()
	h.running.Close()
}

// StartNameServer implements filespb.NameServersServer.
func (h *Host) StartNameServer(_ context.Context, r *filespb.StartNameServerRequest) (*filespb.StartNameServerReply, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.servers[r.GetId()] != nil {
		return nil, errs.New(errs.Busy, "", "a name server of this file system is starting or stopping here")
	}
	one := &hosted{done: make(chan struct{})}
	started := h.running.Go(func() { h.run(r, one) })
	if !started {
		return nil, errs.New(errs.Unavailable, "", "the chunk server is stopping")
	}
	h.servers[r.GetId()] = one
	return &filespb.StartNameServerReply{}, nil
}

func (h *Host) run(r *filespb.StartNameServerRequest, one *hosted) {
	log := h.log.With("file_system", r.GetTenant()+"/"+r.GetName())
	err := h.serve(r, one, log)
	if kind := errs.KindOf(err); kind == errs.Canceled || kind == errs.LeaseHeld {
		log.Info("name server stopped", "reason", err)
	} else {
		log.Warn("name server failed", "err", err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.servers, r.GetId())
	close(one.done)
}

// serve runs a name server on a session of its own, and returns why it has ended.
func (h *Host) serve(r *filespb.StartNameServerRequest, one *hosted, log *slog.Logger) error {
	cell, end, err := h.dial(h.ctx)
	if err != nil {
		return err
	}
	defer end()
	s := New(h.ctx, Config{
		RT:          task.Real,
		Log:         log,
		Cell:        cell,
		ID:          r.GetId(),
		Tenant:      r.GetTenant(),
		Name:        r.GetName(),
		ChunkServer: r.GetServer(),
		Secret:      []byte(rand.Text()),
	})
	h.mu.Lock()
	one.Server = s
	h.mu.Unlock()
	return s.Run()
}

func (h *Host) find(id uint64) (hosted, error) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if one := h.servers[id]; one != nil && one.Server != nil {
		return *one, nil
	}
	return hosted{}, errElsewhere()
}

func errElsewhere() error { return errs.New(errs.Unavailable, "", "the name server is not here") }

// StopNameServer implements filespb.NameServersServer.
func (h *Host) StopNameServer(ctx context.Context, r *filespb.StopNameServerRequest) (*filespb.StopNameServerReply, error) {
	one, err := h.find(r.GetId())
	if err == nil {
		err = one.Stop(ctx, r.GetForce())
	}
	if err == nil {
		err = task.Real.Wait(ctx, one.done)
	}
	return &filespb.StopNameServerReply{}, err
}

// Call implements filespb.NameServersServer. The secret shows that the leader has let the caller see the file system.
func (h *Host) Call(ctx context.Context, r *filespb.Request) (*filespb.Reply, error) {
	one, err := h.find(r.GetFileSystem())
	if err != nil {
		return nil, err
	}
	knowsSecret := subtle.ConstantTimeCompare(r.GetSecret(), one.cfg.Secret) == 1
	if !knowsSecret || !identity.FromContext(ctx).ActsFor(one.cfg.Tenant) {
		return nil, errElsewhere() // The caller asks the leader again, and learns nothing about other tenants.
	}
	return one.Call(ctx, r)
}
