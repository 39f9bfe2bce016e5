// Package mux lets a metadata server's two protocols share one port.
//
// A raft connection begins with an RPC number from 0 to 4. A gRPC connection begins with the HTTP/2 preface, whose
// first byte is 'P'. Mux reads that byte and hands the connection to the matching listener. It closes connections
// that begin with any other byte. An operator therefore configures only one list of addresses. TLS is terminated
// below Mux, and Mux accepts raft connections only from metadata servers.
//
// One goroutine accepts connections. Each connection also has a goroutine until it sends its first byte, and
// network.Policy.ListenFor limits their number. Close stops them all. It also closes every raft connection that was
// handed out, because raft's transport does not stop its own readers.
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
	// raftHeaderBytes is smaller than any raft request. A peer without TLS is admitted once it has sent
	// this many bytes.
	raftHeaderBytes = 64
	// prefaceByte begins the HTTP/2 preface.
	prefaceByte = 'P'
	// acceptPause is the delay after a failed accept, as when file descriptors run out.
	acceptPause = 10 * time.Millisecond
)

// Mux routes the connections of one listener by protocol.
type Mux struct {
	below      net.Listener
	policy     network.Policy
	raft, grpc *subListener
	closed     chan struct{}
	wg         sync.WaitGroup

	mu    sync.Mutex
	conns map[net.Conn]struct{} // guarded by mu: raft connections and those not yet routed
	done  bool                  // guarded by mu
}

// New is NewWithPolicy for a listener without TLS.
func New(below net.Listener) *Mux { return NewWithPolicy(below, network.Policy{}) }

// NewWithPolicy takes ownership of a listener and starts routing its connections.
func NewWithPolicy(below net.Listener, policy network.Policy) *Mux {
	m := &Mux{below: below, policy: policy, closed: make(chan struct{}), conns: map[net.Conn]struct{}{}}
	m.raft, m.grpc = newSubListener(m), newSubListener(m)
	m.wg.Add(1)
	go m.accept()
	return m
}

// Raft returns the listener for raft connections.
func (m *Mux) Raft() net.Listener { return m.raft }

// GRPC returns the listener for gRPC connections.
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
		go m.route(conn)
	}
}

// adopt makes Close responsible for conn and for the goroutine that routes it.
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

// route reads the first byte and hands conn to the matching listener.
func (m *Mux) route(conn net.Conn) {
	defer m.wg.Done()
	var first [1]byte
	_, err := conn.Read(first[:])
	peeked := &peekedConn{Conn: conn, mux: m, first: first[0], unread: true}
	peer, _ := m.policy.Peer(conn) // a rejected peer has no role
	switch {
	case err == nil && first[0] <= lastRaftByte && peer.Is(identity.Meta):
		peeked.toAdmit = raftHeaderBytes
		m.raft.offer(peeked)
	case err == nil && first[0] == prefaceByte:
		m.forget(conn)
		m.grpc.offer(peeked)
	default:
		m.forget(conn)
		conn.Close()
	}
}
