// Package mux lets a metadata server's two protocols share one port.
//
// This package is frozen and not for users: released names stay, and new code goes under internal.
//
// A raft connection begins with an RPC number, 0 to 4; a gRPC connection begins
// with the HTTP/2 preface, whose first byte is 'P'. Mux reads that one byte and
// hands the connection to the listener that understands it; what begins with
// any other byte is closed. So the address list is all that an operator
// configures. TLS ends below Mux, which lets only metadata servers speak raft.
//
// One goroutine accepts, and one for each connection that has not sent its
// first byte yet; network.Policy.ListenFor limits those. Close ends them all
// and closes every raft connection that was handed out: raft's transport does
// not end its readers by itself.
package mux

import (
	"net"
	"sync"
	"time"

	"strake/internal/identity"
	"strake/internal/network"
)

const (
	// lastRaftByte is the highest RPC number of raft's network transport.
	lastRaftByte = 4
	// raftHeaderBytes is less than any raft request. A peer without TLS is admitted when it
	// has sent as much.
	raftHeaderBytes = 64
	// prefaceByte begins the HTTP/2 preface.
	prefaceByte = 'P'
	// acceptPause is the wait after an accept that failed for want of descriptors.
	acceptPause = 10 * time.Millisecond
)

// Mux sorts the connections of one listener.
type Mux struct {
	below      net.Listener
	policy     network.Policy
	raft, grpc *half
	closed     chan struct{}
	wg         sync.WaitGroup

	mu    sync.Mutex
	conns map[net.Conn]struct{} // guarded by mu: unsorted and raft connections
	done  bool                  // guarded by mu
}

// New is NewWithPolicy for a listener without TLS.
func New(below net.Listener) *Mux { return NewWithPolicy(below, network.Policy{}) }

// NewWithPolicy starts sorting the connections of a listener, which it owns from now on.
func NewWithPolicy(below net.Listener, policy network.Policy) *Mux {
	m := &Mux{below: below, policy: policy, closed: make(chan struct{}), conns: map[net.Conn]struct{}{}}
	m.raft, m.grpc = newHalf(m), newHalf(m)
	m.wg.Add(1)
	go m.accept()
	return m
}

// Raft is the listener of raft's connections.
func (m *Mux) Raft() net.Listener { return m.raft }

// GRPC is the listener of gRPC's connections.
func (m *Mux) GRPC() net.Listener { return m.grpc }

// Close closes the listener and every connection that is not gRPC's, and waits
// for the goroutines.
func (m *Mux) Close() error {
	m.mu.Lock()
	if m.done {
		m.mu.Unlock()
		return nil
	}
	m.done = true
	close(m.closed)
	for c := range m.conns {
		c.Close()
	}
	m.mu.Unlock()
	err := m.below.Close()
	m.wg.Wait()
	return err
}

func (m *Mux) accept() {
	defer m.wg.Done()
	for {
		conn, err := m.below.Accept()
		if err != nil {
			select {
			case <-m.closed:
				return
			case <-time.After(acceptPause):
				continue
			}
		}
		if !m.adopt(conn) {
			conn.Close()
			return
		}
		go m.sort(conn)
	}
}

// adopt makes Close responsible for conn and for the goroutine that sorts it.
func (m *Mux) adopt(conn net.Conn) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.done {
		return false
	}
	m.conns[conn] = struct{}{}
	m.wg.Add(1)
	return true
}

func (m *Mux) forget(conn net.Conn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.conns, conn)
}

// sort reads the first byte and hands conn on.
func (m *Mux) sort(conn net.Conn) {
	defer m.wg.Done()
	var first [1]byte
	_, err := conn.Read(first[:])
	sorted := &sortedConn{Conn: conn, mux: m, first: first[0], unread: true}
	peer, _ := m.policy.Peer(conn) // one that is refused has no role
	switch {
	case err == nil && first[0] <= lastRaftByte && peer.Is(identity.Meta):
		sorted.toAdmit = raftHeaderBytes
		m.raft.offer(sorted)
	case err == nil && first[0] == prefaceByte:
		m.forget(conn)
		m.grpc.offer(sorted)
	default:
		m.forget(conn)
		conn.Close()
	}
}
