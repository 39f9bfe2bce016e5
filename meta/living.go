package meta

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/internal/discovery"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/backup"
	"strake/meta/state"
	"strake/proto/pb"
	"strake/proto/rpc"
)

const (
	// AnyChunkServer stands in Restoration.Gone for all chunk servers together.
	AnyChunkServer = "chunk-servers"
	// quiet is for how long no chunk server may have heard a metadata server: longer
	// than one takes to start again, and the others to elect another leader. What is
	// left of it is waited for; listenEvery is how often a chunk server is asked then.
	quiet       = 10 * time.Second
	listenEvery = 500 * time.Millisecond
	// askedAtOnce bounds the chunk servers that are asked side by side.
	askedAtOnce = 64
)

// life looks for a metadata server of a cell that still runs. Only a refused
// connection says that none does at an address: a process that stands still, or a
// machine that is cut off, serves on when it comes back.
type life struct {
	cell layout.CellID
	gone []string // what need not answer
	pool *rpc.Pool
	tcp  func(ctx context.Context, address string) error

	mu      sync.Mutex
	unclear []string // guarded by mu: addresses of which nothing is known
	why     []string // guarded by mu: the same, with what came of asking
}

// dead refuses unless the cell is gone, as far as it can be known: those that the backup
// names, those of `at` (addresses, or an etcd URL), and those that chunk servers heard
// last are asked.
func dead(ctx context.Context, cfg Config, about backup.About, view *state.View, at string, gone []string) error {
	l := &life{cell: layout.CellID(about.Cell), gone: gone, pool: rpc.NewPool(cfg.Policy)}
	defer l.pool.Close()
	l.pool.Bind(about.Cell) // another cell's chunk server hears its own leader
	l.tcp = func(ctx context.Context, address string) error {
		c, err := cfg.Policy.DialControl(ctx, address)
		if err == nil {
			c.Close()
		}
		return err
	}
	listed, err := l.listed(ctx, at)
	if err != nil {
		return err
	}
	heard, err := l.heard(ctx, view)
	if err != nil {
		return err
	}
	all := slices.Concat([]string{cfg.Advertise}, about.Members, listed, heard)
	slices.Sort(all)
	var group errgroup.Group
	for _, address := range slices.Compact(all) {
		group.Go(func() error { return l.server(ctx, address) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return l.known()
}

// listed gives the metadata servers at an address of the cell. In etcd it counts
// whichever name has the cell's id.
func (l *life) listed(ctx context.Context, at string) (list []string, err error) {
	if !discovery.IsURL(at) {
		return strings.FieldsFunc(at, func(r rune) bool { return r == ',' || r == ' ' }), nil
	}
	a, err := discovery.Parse(at)
	if err != nil {
		return nil, err
	}
	a.Policy = l.pool.Policy()
	cells, err := discovery.Cells(ctx, a)
	if err != nil {
		return nil, errs.New(errs.Conflict, "", "cannot determine whether the cell is still running: %v", err).
			WithHint("bring etcd back, or list the metadata servers directly: --cell HOST:PORT[,HOST:PORT...]")
	}
	for _, c := range cells {
		if layout.CellID(c.ID) == l.cell || c.Name == a.Cell {
			list = append(list, c.Addresses...)
		}
	}
	return list, nil
}

// server asks one address. Error: Conflict, when a server of the cell is there.
func (l *life) server(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, peekTimeout)
	defer cancel()
	err := l.tcp(ctx, address)
	if errors.Is(err, syscall.ECONNREFUSED) {
		return nil
	}
	var p *pb.PeekReply
	if err == nil {
		p, err = peekAt(ctx, l.pool, address)
	}
	switch {
	case err != nil:
		l.doubt(address, err)
	case layout.CellID(p.GetCell()) == l.cell:
		return errs.New(errs.Conflict, "", "the cell is still running: a metadata server of it answers at %s", address).
			WithHint("add servers to it instead: strake meta add ADDRESS; if a majority is permanently lost, stop the others, then: strake meta recover")
	case p.GetCell() == 0 && p.GetFormed():
		l.doubt(address, errs.New(errs.Unavailable, "", "a metadata server is starting there and has not reported its cell yet"))
	}
	return nil
}

func peekAt(ctx context.Context, pool *rpc.Pool, address string) (*pb.PeekReply, error) {
	conn, err := pool.Get(address)
	if err != nil {
		return nil, err
	}
	p, err := pb.NewMetaClient(conn).Peek(ctx, &pb.PeekRequest{})
	return p, pb.FromStatus(err)
}

// doubt notes an address that may have a server of the cell, unless people said that it
// has none.
func (l *life) doubt(address string, why error) {
	if slices.Contains(l.gone, address) {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unclear = append(l.unclear, address)
	l.why = append(l.why, fmt.Sprintf("%s: %v", address, why))
}

// known refuses while an address is in doubt.
func (l *life) known() error {
	if len(l.unclear) == 0 {
		return nil
	}
	slices.Sort(l.unclear)
	slices.Sort(l.why)
	return errs.New(errs.Conflict, "", "the cell may still be running: %s", strings.Join(l.why, "; ")).
		WithHint("if these are permanently lost, add --gone %s", strings.Join(append(l.unclear, l.gone...), ","))
}

// heard asks the backup's chunk servers for the metadata server that each heard last:
// the cell may have moved to others since. Error: Conflict, when one goes on hearing it.
func (l *life) heard(ctx context.Context, view *state.View) (list []string, err error) {
	servers := view.Servers()
	var group errgroup.Group
	group.SetLimit(askedAtOnce)
	var mu sync.Mutex
	told := 0
	for _, s := range servers {
		group.Go(func() error {
			address, ok, err := l.listen(ctx, s.ControlAddress)
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			if ok {
				told++
			}
			if address != "" {
				list = append(list, address)
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	if told == 0 && len(servers) > 0 {
		l.doubt(AnyChunkServer, errs.New(errs.Unavailable, "", "none of %d reports whether it reaches a metadata server", len(servers)))
	}
	return list, nil
}

// listen asks a chunk server until it has heard nobody for long enough.
func (l *life) listen(ctx context.Context, control string) (address string, ok bool, err error) {
	for begun := time.Now(); ; {
		address, ago, ok := l.lastHeard(ctx, control)
		switch {
		case address == "" || ago >= quiet:
			return address, ok, nil
		case ago < time.Since(begun):
			return "", false, errs.New(errs.Conflict, "", "the cell is still running: the chunk server at %s hears its metadata server at %s", control, address).
				WithHint("add servers to it instead: strake meta add ADDRESS")
		}
		select {
		case <-ctx.Done():
			return "", false, errs.As(ctx.Err(), errs.KindOf(ctx.Err()), "query the chunk servers")
		case <-time.After(listenEvery):
		}
	}
}

// lastHeard asks a chunk server. ok: it runs and answered, or it does not run.
func (l *life) lastHeard(ctx context.Context, control string) (address string, ago time.Duration, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, peekTimeout)
	defer cancel()
	if err := l.tcp(ctx, control); err != nil {
		return "", 0, errors.Is(err, syscall.ECONNREFUSED)
	}
	conn, err := l.pool.Get(control)
	if err != nil {
		return "", 0, false
	}
	r, err := pb.NewChunkClient(conn).ChunkStatus(ctx, &pb.ChunkStatusRequest{})
	if err != nil || r.GetMeta() == "" { // an older program does not say
		return "", 0, false
	}
	return r.Meta, time.Duration(r.MetaMs) * time.Millisecond, true
}
