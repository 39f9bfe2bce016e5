package transport

import (
	"net"

	"strake/internal/cpuyield"
	"strake/internal/network/rdma"
)

// rdmaLink is a link over RDMA. It copies between the callers' buffers and the registered ones.
type rdmaLink struct {
	conn   *rdma.Conn
	closer net.Conn // the connection that wraps conn
	yield  *cpuyield.Yielder
}

func (l *rdmaLink) direct() bool  { return true }
func (l *rdmaLink) pending() bool { return false }
func (l *rdmaLink) wake()         { wake(l.conn) }
func (l *rdmaLink) Close() error  { return l.closer.Close() }

func (l *rdmaLink) send(step func() bool) error {
	for !step() {
		if err := l.conn.AwaitRoom(); err != nil {
			return err
		}
	}
	return nil
}

func (l *rdmaLink) receive(step func() bool) error {
	for !step() {
		if err := l.conn.AwaitData(); err != nil {
			return clearWake(l.conn, err)
		}
	}
	return nil
}

func (l *rdmaLink) writev(pieces [][]byte) (int, error) {
	n, err := l.conn.TryWritev(pieces)
	l.yield.After(n)
	return n, err
}

func (l *rdmaLink) readv(pieces [][]byte) (int, error) {
	n, err := l.conn.TryReadv(pieces)
	l.yield.After(n)
	return n, err
}
