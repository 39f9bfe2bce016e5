package discovery

import (
	"context"
	"net/url"
	"slices"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/naming/resolver"
	grpcresolver "google.golang.org/grpc/resolver"
	"google.golang.org/grpc/serviceconfig"

	"strake/internal/errs"
	"strake/internal/network"
	"strake/internal/task"
)

// renewEvery is the minimum time between two lookups that ResolveNow triggers.
const renewEvery = 2 * time.Second

// Follower tracks the metadata servers of a cell through etcd's gRPC resolver. It is safe for concurrent use.
type Follower struct {
	addr Address
	etcd *handle
	stop context.CancelFunc
	done sync.WaitGroup
	kick chan struct{} // capacity 1

	mu      sync.Mutex
	list    []string      // guarded by mu: the last non-empty list, sorted
	changed chan struct{} // guarded by mu: closed and replaced when list changes
	why     error         // guarded by mu: why the list is empty
}

// Follow begins to follow a cell. It returns at once. Error: InvalidArgument.
func Follow(a Address) (*Follower, error) {
	if err := a.named(); err != nil {
		return nil, err
	}
	cfg, err := config(a)
	if err != nil {
		return nil, err
	}
	f := &Follower{addr: a, etcd: newHandle(cfg), kick: make(chan struct{}, 1), changed: make(chan struct{})}
	ctx, cancel := context.WithCancel(context.Background())
	f.stop = cancel
	f.done.Go(func() { f.run(ctx) })
	return f, nil
}

// run keeps a resolver running. etcd's resolver stops silently when its watch breaks, so run replaces it whenever
// ResolveNow is called.
func (f *Follower) run(ctx context.Context) {
	for wait := minBackoff; ctx.Err() == nil; {
		r, err := f.resolver(ctx)
		if err != nil {
			f.fail(err)
			_ = task.Real.Sleep(ctx, network.Jitter(wait)) // the loop checks ctx
			wait = min(2*wait, maxBackoff)
			continue
		}
		wait = minBackoff
		if task.Real.Sleep(ctx, renewEvery) == nil {
			select {
			case <-ctx.Done():
			case <-f.kick:
			}
		}
		r.Close()
	}
}

// resolver starts an etcd resolver that reports to this Follower.
func (f *Follower) resolver(ctx context.Context) (grpcresolver.Resolver, error) {
	client, err := f.etcd.get()
	if err != nil {
		return nil, err
	}
	if err := f.checkRegistered(ctx, client); err != nil {
		return nil, err
	}
	b, err := resolver.NewBuilder(client)
	if err != nil {
		return nil, failed(err, "watch the cell in etcd")
	}
	target := grpcresolver.Target{URL: url.URL{Scheme: b.Scheme(), Path: "/" + endpointsOf(f.addr.Cell)}}
	r, err := b.Build(target, sink{f: f}, grpcresolver.BuildOptions{})
	return r, failed(err, "watch the cell in etcd")
}

// checkRegistered checks that etcd responds and lists a metadata server of the cell.
func (f *Follower) checkRegistered(ctx context.Context, client *clientv3.Client) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	reply, err := client.Get(ctx, endpointsOf(f.addr.Cell)+"/", clientv3.WithPrefix(), clientv3.WithLimit(maxServers))
	if err != nil {
		return failed(err, "find cell "+f.addr.Cell+" in etcd")
	}
	if len(reply.Kvs) == 0 {
		return errs.New(errs.Unavailable, "find the cell", "etcd lists no metadata server of cell %s", f.addr.Cell).
			WithHint("`strake cell ls --cell %s` lists the cells", f.addr.Of(""))
	}
	return nil
}

// sink receives a resolver's updates.
type sink struct {
	grpcresolver.ClientConn // always nil; etcd's resolver may call only the methods below
	f                       *Follower
}

// UpdateState implements resolver.ClientConn.
func (s sink) UpdateState(state grpcresolver.State) error {
	var list []string
	for _, e := range state.Endpoints {
		for _, a := range e.Addresses {
			list = append(list, a.Addr)
		}
	}
	for _, a := range state.Addresses {
		list = append(list, a.Addr)
	}
	s.f.set(list)
	return nil
}

// ReportError implements resolver.ClientConn.
func (s sink) ReportError(err error) { s.f.fail(failed(err, "watch the cell in etcd")) }

// ParseServiceConfig implements resolver.ClientConn.
func (s sink) ParseServiceConfig(string) *serviceconfig.ParseResult { return nil }

// set stores a new list. It ignores an empty one, because servers that etcd no longer lists may still be running, and
// a caller with their addresses can find that out.
func (f *Follower) set(list []string) {
	slices.Sort(list)
	list = slices.Compact(list)
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(list) == 0 || slices.Equal(list, f.list) {
		return
	}
	f.list, f.why = list, nil
	close(f.changed)
	f.changed = make(chan struct{})
}

func (f *Follower) fail(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.why = err
}

// Addresses returns the cell's metadata servers, sorted. It waits until the first list is known. If ctx ends first,
// it returns the error that prevents the lookup, such as Unavailable or PermissionDenied.
func (f *Follower) Addresses(ctx context.Context) ([]string, error) {
	for {
		f.mu.Lock()
		list, changed, why := f.list, f.changed, f.why
		f.mu.Unlock()
		if len(list) > 0 {
			return list, nil
		}
		if errs.KindOf(why) == errs.PermissionDenied {
			return nil, why
		}
		select {
		case <-changed:
		case <-time.After(minBackoff): // why may have changed
		case <-ctx.Done():
			if why == nil {
				why = errs.New(errs.Unavailable, "find the cell", "etcd at %v does not answer", f.addr.Hosts).
					WithHint("check that etcd is reachable at the hosts in --cell")
			}
			return nil, why
		}
	}
}

// Known returns the last known addresses without waiting, or nil if there are none yet.
func (f *Follower) Known() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.list
}

// Remember supplies addresses that worked earlier, to be tried until etcd responds.
func (f *Follower) Remember(list []string) {
	if len(f.Known()) == 0 {
		f.set(slices.Clone(list))
	}
}

// ResolveNow asks for the list to be looked up again soon. Callers use it when none of the addresses works.
func (f *Follower) ResolveNow() {
	select {
	case f.kick <- struct{}{}:
	default:
	}
}

// Close stops the Follower and waits for its goroutine.
func (f *Follower) Close() {
	f.stop()
	f.etcd.close() // before the wait: a resolver may be waiting for etcd
	f.done.Wait()
}
