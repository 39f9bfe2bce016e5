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
	"strake/internal/network"
	"strake/meta/backup"
	"strake/meta/state"
	"strake/proto/pb"
	"strake/proto/rpc"
)

// AnyChunkServer is the entry in Restoration.Gone that stands for all chunk servers.
const AnyChunkServer = "chunk-servers"

const (
	// minSilence is how long every chunk server must have been without contact to a metadata server. It is
	// longer than a metadata server takes to restart, or the others to elect a new leader.
	minSilence = 10 * time.Second
	// silencePoll is how often a chunk server is polled while its last contact is more recent than minSilence.
	silencePoll = 500 * time.Millisecond
	// maxConcurrentQueries is how many chunk servers are asked at a time.
	maxConcurrentQueries = 64
)

// survivorSearch looks for a metadata server of a cell that is about to be restored from a backup.
// If one has survived, the restore would leave two metadata services in charge of the same chunk servers.
//
// A timeout proves nothing, because a paused process or a partitioned machine serves again when it
// comes back. An address is ruled out only if it refuses the connection, if what answers there does not
// belong to the cell, or if the administrator declares it gone.
type survivorSearch struct {
	cell layout.CellID
	// gone lists the addresses that the administrator has declared permanently lost.
	gone   []string
	pool   *rpc.Pool
	policy network.Policy

	// mu guards the fields below while the queries run.
	mu sync.Mutex
	// unconfirmed lists the addresses that could be neither confirmed nor ruled out.
	unconfirmed []string
	// reasons has a line for each of those addresses, which says why.
	reasons []string
}

// checkCellIsGone returns a Conflict error if a metadata server of the backup's cell is running, or may be.
// It tries this server's own address, the members in the backup, the servers at cellAddress (a list or an
// etcd URL), and the servers that the chunk servers last had contact with.
func checkCellIsGone(ctx context.Context, cfg Config, about backup.About, view *state.View, cellAddress string, gone []string) error {
	s := &survivorSearch{cell: layout.CellID(about.Cell), gone: gone, pool: rpc.NewPool(cfg.Policy), policy: cfg.Policy}
	defer s.pool.Close()
	// A chunk server of another cell must not answer, because it would report contact with its own leader.
	s.pool.Bind(about.Cell)

	listed, err := s.listedServers(ctx, cellAddress)
	if err != nil {
		return err
	}
	contacted, err := s.askChunkServers(ctx, view)
	if err != nil {
		return err
	}
	candidates := slices.Concat([]string{cfg.Advertise}, about.Members, listed, contacted)
	slices.Sort(candidates)
	var group errgroup.Group
	for _, address := range slices.Compact(candidates) {
		group.Go(func() error { return s.probe(ctx, address) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return s.checkAllRuledOut()
}

// listedServers returns the metadata servers that a cell address stands for. In etcd, it also takes those
// that are registered with the cell's ID under another name.
func (s *survivorSearch) listedServers(ctx context.Context, cellAddress string) (addresses []string, err error) {
	if !discovery.IsURL(cellAddress) {
		return strings.FieldsFunc(cellAddress, func(r rune) bool { return r == ',' || r == ' ' }), nil
	}
	etcd, err := discovery.Parse(cellAddress)
	if err != nil {
		return nil, err
	}
	etcd.Policy = s.pool.Policy()
	cells, err := discovery.Cells(ctx, etcd)
	if err != nil {
		return nil, errs.New(errs.Conflict, "", "cannot determine whether the cell is still running: %v", err).
			WithHint("bring etcd back, or list the metadata servers directly: --cell HOST:PORT[,HOST:PORT...]")
	}
	for _, c := range cells {
		if layout.CellID(c.ID) == s.cell || c.Name == etcd.Cell {
			addresses = append(addresses, c.Addresses...)
		}
	}
	return addresses, nil
}

// contact is a chunk server's last contact with a metadata server.
type contact struct {
	// known says that the chunk server has answered the question, or is certainly not running.
	known bool
	// address is the metadata server's address. It is empty if the chunk server has named none.
	address string
	silence time.Duration
}

// askChunkServers returns the metadata servers that the backup's chunk servers last had contact with, since
// the cell may have moved to other metadata servers after the backup. It returns a Conflict error if a
// chunk server is still in contact with one.
func (s *survivorSearch) askChunkServers(ctx context.Context, view *state.View) (addresses []string, err error) {
	servers := view.Servers()
	contacts := make([]contact, len(servers))
	var group errgroup.Group
	group.SetLimit(maxConcurrentQueries)
	for i, server := range servers {
		group.Go(func() (err error) {
			contacts[i], err = s.awaitSilence(ctx, server.ControlAddress)
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	for _, c := range contacts {
		if c.address != "" {
			addresses = append(addresses, c.address)
		}
	}
	anyKnown := slices.ContainsFunc(contacts, func(c contact) bool { return c.known })
	if len(servers) > 0 && !anyKnown {
		s.markUnconfirmed(AnyChunkServer, errs.New(errs.Unavailable, "", "none of %d reports whether it reaches a metadata server", len(servers)))
	}
	return addresses, nil
}

// awaitSilence polls a chunk server until its last contact is at least minSilence ago. It returns a
// Conflict error if the chunk server has a new contact in the meantime.
func (s *survivorSearch) awaitSilence(ctx context.Context, chunkServer string) (contact, error) {
	began := time.Now()
	for {
		last := s.lastContact(ctx, chunkServer)
		if last.address == "" || last.silence >= minSilence {
			return last, nil
		}
		newContact := last.silence < time.Since(began)
		if newContact {
			return contact{}, errs.New(errs.Conflict, "", "the cell is still running: the chunk server at %s hears its metadata server at %s", chunkServer, last.address).
				WithHint("add servers to it instead: strake meta add ADDRESS")
		}
		select {
		case <-ctx.Done():
			return contact{}, errs.As(ctx.Err(), errs.KindOf(ctx.Err()), "query the chunk servers")
		case <-time.After(silencePoll):
		}
	}
}

// lastContact asks a chunk server once.
func (s *survivorSearch) lastContact(ctx context.Context, chunkServer string) contact {
	ctx, cancel := context.WithTimeout(ctx, peekTimeout)
	defer cancel()
	if err := s.tryConnect(ctx, chunkServer); err != nil {
		return contact{known: errors.Is(err, syscall.ECONNREFUSED)}
	}
	conn, err := s.pool.Get(chunkServer)
	if err != nil {
		return contact{}
	}
	status, err := pb.NewChunkClient(conn).ChunkStatus(ctx, &pb.ChunkStatusRequest{})
	// A chunk server that has never reached a metadata server names none.
	if err != nil || status.GetMeta() == "" {
		return contact{}
	}
	return contact{known: true, address: status.Meta, silence: time.Duration(status.MetaMs) * time.Millisecond}
}

// probe returns a Conflict error if a metadata server of the cell answers at an address.
// If it cannot find out, it marks the address unconfirmed.
func (s *survivorSearch) probe(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, peekTimeout)
	defer cancel()
	err := s.tryConnect(ctx, address)
	if errors.Is(err, syscall.ECONNREFUSED) {
		return nil
	}
	if err != nil {
		s.markUnconfirmed(address, err)
		return nil
	}
	reply, err := peekAt(ctx, s.pool, address)
	switch {
	case err != nil:
		s.markUnconfirmed(address, err)
	case layout.CellID(reply.GetCell()) == s.cell:
		return errs.New(errs.Conflict, "", "the cell is still running: a metadata server of it answers at %s", address).
			WithHint("add servers to it instead: strake meta add ADDRESS; if a majority is permanently lost, stop the others, then: strake meta recover")
	case reply.GetCell() == 0 && reply.GetFormed():
		s.markUnconfirmed(address, errs.New(errs.Unavailable, "", "a metadata server is starting there and has not reported its cell yet"))
	}
	return nil
}

// tryConnect opens a connection and closes it again. A gRPC call would not distinguish a refused
// connection from other failures.
func (s *survivorSearch) tryConnect(ctx context.Context, address string) error {
	conn, err := s.policy.DialControl(ctx, address)
	if err != nil {
		return err
	}
	conn.Close()
	return nil
}

// markUnconfirmed records that a metadata server of the cell may be at an address, unless that is declared gone.
func (s *survivorSearch) markUnconfirmed(address string, why error) {
	if slices.Contains(s.gone, address) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unconfirmed = append(s.unconfirmed, address)
	s.reasons = append(s.reasons, fmt.Sprintf("%s: %v", address, why))
}

// checkAllRuledOut returns a Conflict error if any address is unconfirmed. All queries must have ended.
func (s *survivorSearch) checkAllRuledOut() error {
	if len(s.unconfirmed) == 0 {
		return nil
	}
	slices.Sort(s.unconfirmed)
	slices.Sort(s.reasons)
	return errs.New(errs.Conflict, "", "the cell may still be running: %s", strings.Join(s.reasons, "; ")).
		WithHint("if these are permanently lost, add --gone %s", strings.Join(slices.Concat(s.unconfirmed, s.gone), ","))
}

// peekAt asks the metadata server at an address for its own state. It need not be the leader.
func peekAt(ctx context.Context, pool *rpc.Pool, address string) (*pb.PeekReply, error) {
	conn, err := pool.Get(address)
	if err != nil {
		return nil, err
	}
	reply, err := pb.NewMetaClient(conn).Peek(ctx, &pb.PeekRequest{})
	return reply, pb.FromStatus(err)
}
