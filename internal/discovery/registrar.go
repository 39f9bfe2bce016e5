package discovery

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/naming/endpoints"

	"strake/internal/errs"
	"strake/internal/network"
	"strake/internal/task"
)

const (
	// leaseSeconds is how long a dead server stays registered.
	leaseSeconds = 10
	// foundersPollInterval is the interval at which Founders polls the registered servers.
	foundersPollInterval = 300 * time.Millisecond
	// maxServers limits how many of a cell's servers are read.
	maxServers = 64
)

// Registrar keeps one metadata server registered in etcd while it runs.
type Registrar struct {
	etcd *handle
	cell string
	self string
	log  *slog.Logger

	stop context.CancelFunc
	done sync.WaitGroup

	mu    sync.Mutex
	lease clientv3.LeaseID // guarded by mu: the lease of the registration; 0 if not registered
	id    uint64           // guarded by mu: the cell's id, 0 as long as it is not known
	known chan struct{}    // closed when id is known
}

// Register registers the server that advertises the address self. It returns immediately and keeps trying until
// Close. Error: InvalidArgument.
func Register(a Address, self string, log *slog.Logger) (*Registrar, error) {
	if err := a.named(); err != nil {
		return nil, err
	}
	cfg, err := config(a)
	if err != nil {
		return nil, err
	}
	r := &Registrar{etcd: newHandle(cfg), cell: a.Cell, self: self, log: log, known: make(chan struct{})}
	ctx, cancel := context.WithCancel(context.Background())
	r.stop = cancel
	r.done.Go(func() { r.run(ctx) })
	return r, nil
}

// run registers the server, and does so again whenever the registration is lost.
func (r *Registrar) run(ctx context.Context) {
	warned := false
	for wait := minBackoff; ctx.Err() == nil; wait = min(2*wait, maxBackoff) {
		err := r.registerAndRenew(ctx, func() {
			wait, warned = minBackoff, false
			r.log.Info("registered in etcd", "cell", r.cell, "peer", r.self)
		})
		if ctx.Err() != nil {
			return
		}
		if !warned {
			r.log.Warn("etcd registration failed, retrying; the cell keeps serving", "cell", r.cell, "err", err)
			warned = true
		}
		_ = task.Real.Sleep(ctx, network.Jitter(wait)) // the loop checks ctx
	}
}

// registerAndRenew registers the server and renews its lease until the lease is lost. It calls registered
// once the registration has succeeded.
func (r *Registrar) registerAndRenew(ctx context.Context, registered func()) error {
	client, err := r.etcd.get()
	if err != nil {
		return err
	}
	claimed, err := r.claim(ctx, client)
	if err != nil {
		return err
	}
	call, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	grant, err := client.Grant(call, leaseSeconds)
	if err != nil {
		return failed(err, "take a lease in etcd")
	}
	manager, err := endpoints.NewManager(client, endpointsOf(r.cell))
	if err != nil {
		return failed(err, "register in etcd")
	}
	key := endpointsOf(r.cell) + "/" + r.self
	if err := manager.AddEndpoint(call, key, endpoints.Endpoint{Addr: r.self}, clientv3.WithLease(grant.ID)); err != nil {
		return failed(err, "register in etcd")
	}
	r.setLease(grant.ID)
	registered()
	return r.keep(ctx, client, grant.ID, claimed)
}

// keep renews the lease until it is lost or ctx ends. When the cell's id becomes
// known meanwhile, the name is claimed for it.
func (r *Registrar) keep(ctx context.Context, client *clientv3.Client, lease clientv3.LeaseID, claimed bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	alive, err := client.KeepAlive(ctx, lease)
	if err != nil {
		return failed(err, "renew the lease in etcd")
	}
	known := r.known
	if claimed {
		known = nil
	}
	for {
		select {
		case _, ok := <-alive:
			if !ok {
				return errs.New(errs.Unavailable, "renew the lease in etcd", "etcd is unreachable or the lease expired")
			}
		case <-known:
			if _, err := r.claim(ctx, client); err != nil {
				return err
			}
			known = nil
		}
	}
}

// claim writes the cell's id under its name, once it is known. A name that
// belongs to another cell is refused with WrongCell.
func (r *Registrar) claim(ctx context.Context, client *clientv3.Client) (claimed bool, err error) {
	id := r.cellID()
	if id == 0 {
		return false, nil
	}
	key, mine := idOf(r.cell), formatID(id)
	taken, err := putIfAbsent(ctx, client, key, mine)
	if err != nil {
		return false, failed(err, "write the cell's id into etcd")
	}
	if taken != mine {
		r.unregister(ctx, client)
		return false, errs.New(errs.WrongCell, "register in etcd", "the name %s belongs to cell %s, but this server belongs to cell %s", r.cell, taken, mine).
			WithHint("choose another cell name, or delete the key %s from etcd if that cell no longer exists", key)
	}
	return true, nil
}

// putIfAbsent writes a key unless it exists, and returns the key's resulting value.
func putIfAbsent(ctx context.Context, client *clientv3.Client, key, value string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	reply, err := client.Txn(ctx).If(clientv3.Compare(clientv3.CreateRevision(key), "=", 0)).
		Then(clientv3.OpPut(key, value)).Else(clientv3.OpGet(key)).Commit()
	if err != nil || reply.Succeeded {
		return value, err
	}
	return string(reply.Responses[0].GetResponseRange().Kvs[0].Value), nil
}

// Founders returns the servers that form the cell, sorted. They are the first n that registered, and
// need not include this one. It blocks until that many have registered or ctx ends, and calls waiting
// with the reason meanwhile. Error: Canceled.
func (r *Registrar) Founders(ctx context.Context, n int, waiting func(why string)) ([]string, error) {
	for {
		list, err := r.founders(ctx, n)
		switch {
		case err != nil:
			waiting("etcd: " + err.Error())
		case len(list) > 0:
			return list, nil
		default:
			waiting(fmt.Sprintf("etcd does not list %d metadata servers of cell %s yet", n, r.cell))
		}
		if task.Real.Sleep(ctx, foundersPollInterval) != nil {
			return nil, errs.As(ctx.Err(), errs.Canceled, "wait for the cell's initial members")
		}
	}
}

// founders makes one attempt. An empty list means that too few servers have registered.
func (r *Registrar) founders(ctx context.Context, n int) ([]string, error) {
	client, err := r.etcd.get()
	if err != nil {
		return nil, err
	}
	call, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	dir := endpointsOf(r.cell) + "/"
	reply, err := client.Txn(call).Then(clientv3.OpGet(foundersOf(r.cell)),
		clientv3.OpGet(dir, clientv3.WithPrefix(), clientv3.WithSort(clientv3.SortByCreateRevision, clientv3.SortAscend), clientv3.WithLimit(maxServers))).Commit()
	if err != nil {
		return nil, failed(err, "read the cell's initial members")
	}
	if kvs := reply.Responses[0].GetResponseRange().Kvs; len(kvs) > 0 {
		return strings.Split(string(kvs[0].Value), ","), nil
	}
	var there []string
	for _, kv := range reply.Responses[1].GetResponseRange().Kvs {
		there = append(there, strings.TrimPrefix(string(kv.Key), dir))
	}
	if len(there) < n || !slices.Contains(there, r.self) {
		return nil, nil
	}
	there = there[:n]
	slices.Sort(there)
	taken, err := putIfAbsent(ctx, client, foundersOf(r.cell), strings.Join(there, ","))
	if err != nil {
		return nil, failed(err, "write the cell's initial members")
	}
	return strings.Split(taken, ","), nil
}

// SetCell sets the id of the server's cell. Only the first call has an effect.
func (r *Registrar) SetCell(id uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.id == 0 && id != 0 {
		r.id = id
		close(r.known)
	}
}

func (r *Registrar) cellID() uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.id
}

func (r *Registrar) setLease(id clientv3.LeaseID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lease = id
}

// unregister revokes the lease, which deletes the registration.
func (r *Registrar) unregister(ctx context.Context, client *clientv3.Client) {
	r.mu.Lock()
	lease := r.lease
	r.lease = 0
	r.mu.Unlock()
	if lease == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, _ = client.Revoke(ctx, lease) // if this fails, the lease expires
}

// Close unregisters the server and waits for the goroutine. A second Close does nothing.
func (r *Registrar) Close() {
	r.stop()
	r.done.Wait()
	if client, err := r.etcd.get(); err == nil {
		r.unregister(context.Background(), client)
	}
	r.etcd.close()
}
