package peers

import (
	"context"
	"time"

	"strake/client/internal/peers/lateness"
	"strake/internal/layout"
	"strake/proto/transport"
)

// One goroutine receives a connection's bytes, and decrypts them. One core can do that at about 2 GB/s,
// so large reads use further connections to a server once the first has a backlog. Small reads stay on the
// first connection, as do all reads while the server reports Crowded. For writes, see uploads.go.

const (
	// extraConnections is how many additional connections a lane may have to each server.
	extraConnections = 3
	// busyBytes is the backlog from which a connection is busy.
	busyBytes = 2 << 20
	// coreRate is the minimum rate at which one core can receive, in bytes a second. A slower connection is
	// limited by a link. A second connection would gain nothing, and many such readers would use up a
	// server's connections.
	coreRate = 256 << 20
	// openWait is how long a read waits for a further connection, before it takes a busy one.
	openWait = 5 * time.Millisecond
)

// ForRead returns the open connection that should carry a read. It returns nil if one should be
// opened first, which DeliverRead does.
func (s *Peers) ForRead(server layout.ServerID, lane transport.Lane, bytes int) transport.Conn {
	conn, toOpen := s.leastBusy(s.Peek(server, lane), server, lane, bytes)
	if toOpen != nil {
		return nil
	}
	return conn
}

// DeliverRead is like Deliver, for a read of the given size.
func (s *Peers) DeliverRead(ctx context.Context, t Target, lane transport.Lane, bytes int, submit func(transport.Conn) error) error {
	first, err := s.connect(ctx, t, lane)
	if err != nil {
		return err
	}
	conn, toOpen := s.leastBusy(first, t.Server, lane, bytes)
	for opened := 0; opened < extraConnections && toOpen != nil; opened++ {
		if err := s.open(ctx, toOpen, t.Server, lane); err != nil {
			break
		}
		conn, toOpen = s.leastBusy(first, t.Server, lane, bytes)
	}
	return s.deliverOn(ctx, conn, t, submit)
}

// leastBusy chooses among a lane's first connection, which may be nil, and its extra connections. If all
// are busy and another would help, it also returns the pool in which to open it.
func (s *Peers) leastBusy(first transport.Conn, server layout.ServerID, lane transport.Lane, bytes int) (best transport.Conn, toOpen Pool) {
	meter, measured := first.(transport.BacklogMeter)
	if bytes < lateness.Large || !measured {
		return first, nil
	}
	state := meter.Backlog()
	if state.Crowded { // The extra connections close once they are idle.
		return first, nil
	}
	best, least := first, state.Expected
	for i := 0; i < len(s.bulk) && least >= busyBytes; i++ {
		switch conn := s.peekIn(s.bulk[i], server, lane); {
		case conn == nil && s.mayBeLimitedByACore(state):
			return best, s.bulk[i]
		case conn == nil:
			return best, nil
		default:
			if expected := conn.(transport.BacklogMeter).Backlog().Expected; expected < least {
				best, least = conn, expected
			}
		}
	}
	return best, nil
}

// mayBeLimitedByACore reports whether a connection's average receive rate reaches coreRate. A new
// connection gets the result of the last one that was evaluated. RDMA is excluded, because each of its
// connections takes a part of a fixed amount of locked memory.
func (s *Peers) mayBeLimitedByACore(state transport.Backlog) bool {
	if state.Received >= busyBytes {
		s.fastLinks.Store(float64(state.Received) >= coreRate*state.Transferring.Seconds())
	}
	return !state.RDMA && s.fastLinks.Load()
}

// open waits briefly for a further connection. The pool goes on dialing after that, and backs off if it fails.
func (s *Peers) open(ctx context.Context, pool Pool, server layout.ServerID, lane transport.Lane) error {
	ctx, cancel := s.Session.RT.WithTimeout(ctx, openWait)
	defer cancel()
	address, _ := s.Session.Places.Address(server) // The address is known, because the first connection used it.
	_, err := pool.GetLane(ctx, address.Data, lane)
	return err
}
