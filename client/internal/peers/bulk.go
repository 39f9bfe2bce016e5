package peers

import (
	"context"
	"sync"

	"strake/internal/backlog"
	"strake/internal/layout"
	"strake/proto/transport"
)

// One goroutine receives a connection's bytes, and decrypts them. A core does about 2 GB/s of that,
// so large reads use further connections to a server once the first has a backlog. Small reads
// and all writes stay on the first.

const (
	// extraConnections is how many more a lane may have to each server.
	extraConnections = 3
	// busyBytes is the backlog from which a connection is busy.
	busyBytes = 2 << 20
	// coreRate is the least that a core receives, in bytes a second. A slower connection is limited by
	// a link. Another would gain nothing, and a crowd of such readers would use up a server's connections.
	coreRate = 256 << 20
)

// bulkPool holds one further connection for each server and lane.
type bulkPool struct {
	Pool
	dialing sync.Map // has a bulkKey while a task opens that connection
}

type bulkKey struct {
	address string
	lane    transport.Lane
}

// ForRead returns the open connection that should carry a read, or nil if there is none. It never
// waits: if another connection would help, it opens that for later reads.
func (s *Peers) ForRead(server layout.ServerID, lane transport.Lane, bytes int) transport.Conn {
	best := s.Peek(server, lane)
	meter, measured := best.(backlog.Meter)
	if bytes < largeRead || !measured {
		return best
	}
	first := meter.Backlog()
	least := first.Expected
	for i := 0; i < len(s.bulk) && least >= busyBytes; i++ {
		conn := s.peekIn(s.bulk[i], server, lane)
		if conn == nil {
			if mayBeLimitedByACore(first) {
				s.openLater(s.bulk[i], server, lane)
			}
			break
		}
		if expected := conn.(backlog.Meter).Backlog().Expected; expected < least {
			best, least = conn, expected
		}
	}
	return best
}

// mayBeLimitedByACore judges a connection by all that it has received. RDMA is left out, because each
// of its connections takes a part of a fixed amount of locked memory.
func mayBeLimitedByACore(s backlog.State) bool {
	return !s.RDMA && s.Received >= busyBytes && float64(s.Received) >= coreRate*s.Transferring.Seconds()
}

// openLater opens a connection in the background. After a failure the pool backs off, and reads go
// on with the connections that they have.
func (s *Peers) openLater(pool *bulkPool, server layout.ServerID, lane transport.Lane) {
	address, _ := s.Session.Places.Address(server)
	key := bulkKey{address.Data, lane}
	if _, begun := pool.dialing.LoadOrStore(key, true); begun {
		return
	}
	s.Go(func() {
		defer pool.dialing.Delete(key)
		_, _ = pool.GetLane(s.Session.Context(), key.address, lane)
	})
}

// DeliverRead is Deliver for a read for which ForRead has chosen a connection, which may be nil.
func (s *Peers) DeliverRead(ctx context.Context, chosen transport.Conn, t Target, lane transport.Lane, submit func(transport.Conn) error) error {
	if chosen != nil && chosen != s.Peek(t.Server, lane) && s.deliverOn(ctx, chosen, t, submit) == nil {
		return nil
	}
	return s.Deliver(ctx, t, lane, submit)
}
