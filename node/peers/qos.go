package peers

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/peer"

	"strake/client"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/internal/qos"
	"strake/internal/task"
	"strake/node/agent/cached"
)

const (
	// burst is how long the node may save up its rate.
	burst = 20 * time.Millisecond
	// classesLifetime is how long the node uses a list of the cell's classes.
	classesLifetime = time.Minute
)

// rateLimit paces all that a node sends. Callers take turns in the order of their arrival.
type rateLimit struct {
	rate  float64 // bytes a second
	began time.Time

	mu     sync.Mutex
	bucket qos.TokenBucket // guarded by mu
}

func (l *rateLimit) wait(ctx context.Context, bytes int) error {
	l.mu.Lock()
	l.bucket.Refill(time.Since(l.began), l.rate, l.rate*burst.Seconds())
	delay := l.bucket.Delay(float64(bytes), l.rate)
	l.bucket.Tokens -= float64(bytes)
	l.mu.Unlock()
	if delay == 0 {
		return nil
	}
	return task.Real.Sleep(ctx, delay)
}

// marks knows the network marks of the cell's classes. The zero value is ready.
type marks struct {
	mu      sync.Mutex
	classes []client.Class // guarded by mu
	expires time.Time      // guarded by mu
}

// lookUp returns the DSCP of a class. If allowed is not empty and lacks the class, it takes the first of those instead.
func (m *marks) lookUp(ctx context.Context, cell *client.Cell, name string, allowed []layout.Class) (dscp uint8) {
	for _, class := range m.list(ctx, cell) {
		number := layout.Class(class.Number)
		if class.Name == name && (len(allowed) == 0 || slices.Contains(allowed, number)) {
			return uint8(class.DSCP)
		}
		if len(allowed) > 0 && number == allowed[0] {
			dscp = uint8(class.DSCP)
		}
	}
	return dscp
}

// list returns the classes. One caller at a time renews them, and waits only briefly for the leader.
func (m *marks) list(ctx context.Context, cell *client.Cell) []client.Class {
	m.mu.Lock()
	classes, due := m.classes, !time.Now().Before(m.expires)
	if due && classes != nil {
		m.expires = time.Now().Add(classesLifetime)
	}
	m.mu.Unlock()
	if !due {
		return classes
	}
	ctx, cancel := context.WithTimeout(ctx, heartbeatEvery)
	defer cancel()
	fresh, err := cell.Classes(ctx)
	if err != nil {
		return classes
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.classes, m.expires = fresh, time.Now().Add(classesLifetime)
	return fresh
}

// className returns the class of the offer's prefetch. A tenant cannot look up the volume of a tag that is shared with
// it, and then takes the default of all volumes.
func (o *offer) className(ctx context.Context, tag *cached.Volume) string {
	if o.tag.Class != "" {
		return o.tag.Class
	}
	ctx, cancel := context.WithTimeout(ctx, heartbeatEvery)
	defer cancel()
	name, _, _ := strings.Cut(tag.Name(), "@")
	if volume, err := o.tag.Cell.Volume(ctx, name); err == nil {
		return volume.Class
	}
	return layout.ClassTraining.String()
}

// markingListener lets a handler mark its connection. gRPC shows a handler only the connection's addresses, so the
// local address carries the marker.
type markingListener struct{ net.Listener }

type markedConn struct {
	net.Conn
	local *markedAddr
}

type markedAddr struct {
	net.Addr
	mu     sync.Mutex
	marker network.Marker // guarded by mu
}

// Accept implements net.Listener.
func (l markingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return markedConn{conn, &markedAddr{Addr: conn.LocalAddr(), marker: network.NewMarker(conn)}}, nil
}

// LocalAddr implements net.Conn.
func (c markedConn) LocalAddr() net.Addr { return c.local }

// NetConn lets network.ConnOf find the peer's identity.
func (c markedConn) NetConn() net.Conn { return c.Conn }

// markConnection marks the packets of a handler's connection.
func markConnection(ctx context.Context, dscp uint8) {
	caller, _ := peer.FromContext(ctx)
	local := caller.LocalAddr.(*markedAddr)
	local.mu.Lock()
	defer local.mu.Unlock()
	local.marker.Mark(dscp)
}
