package links

import (
	"context"
	"sync"

	"google.golang.org/grpc"

	"strake/internal/errs"
	"strake/proto/pb"
)

// Dial connects to a server's control address.
type Dial = func(address string) (grpc.ClientConnInterface, error)

// Guard returns a Dial whose calls in flight fail with Unavailable when their server's link is found
// faulty. Every job on a chunk server lasts as long as such a call, so its controller retries it elsewhere.
func (m *Monitor) Guard(dial Dial) Dial {
	return func(address string) (grpc.ClientConnInterface, error) {
		conn, err := dial(address)
		if err != nil {
			return nil, err
		}
		return guardedConn{conn, address, &m.calls}, nil
	}
}

type guardedConn struct {
	grpc.ClientConnInterface
	address string
	calls   *calls
}

// Invoke implements grpc.ClientConnInterface.
func (c guardedConn) Invoke(ctx context.Context, method string, request, reply any, options ...grpc.CallOption) error {
	abortable, cancel := context.WithCancel(ctx)
	defer cancel()
	inFlight := &call{c.address, cancel}
	c.calls.Store(inFlight, nil)
	defer c.calls.Delete(inFlight)
	err := c.ClientConnInterface.Invoke(abortable, method, request, reply, options...)
	if err != nil && abortable.Err() != nil && ctx.Err() == nil {
		return pb.ToStatus(errs.New(errs.Unavailable, "", "its network link is faulty"))
	}
	return err
}

// calls is the set of each *call in flight.
type calls struct{ sync.Map }

type call struct {
	address string
	cancel  context.CancelFunc
}

func (c *calls) abort(address string) {
	for key := range c.Range {
		if one := key.(*call); one.address == address {
			one.cancel()
		}
	}
}
