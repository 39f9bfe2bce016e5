package hardware

import (
	"context"
	"math/rand/v2"
	"net"
	"syscall"
	"time"
)

const (
	// jumboFrame is the size of a full packet, in bytes.
	jumboFrame = 9000
	// A lost packet is sent again after firstRetry, which then doubles. The connection ends after connectionTimeout.
	firstRetry        = 200 * time.Millisecond
	connectionTimeout = 5 * time.Second
)

// Fault says which packets a host's link drops. The zero value drops none.
type Fault struct {
	MTU  int     // larger packets are dropped; 0 means no limit
	Loss float64 // the share of all packets that is dropped
	// Inbound and Outbound select the connections to and from the host that a firewall blocks, by the address that is dialed.
	Inbound, Outbound func(address string) bool
}

// SetFault replaces the fault of the host's link. It applies to open connections too.
func (h *Host) SetFault(f Fault) { h.fault.Store(&f) }

// route is the network path of a connection.
type route struct {
	dialer, listener *Host
	address          string
}

// connect waits for the first packet of a connection.
func (h *Host) connect(ctx context.Context, address string) error {
	h.sw.mu.Lock()
	l := h.sw.listeners[address]
	h.sw.mu.Unlock()
	if l == nil {
		return nil // The network refuses it.
	}
	return route{h, l.host, address}.deliver(1, ctx.Done())
}

// deliver waits until n bytes have got through, as TCP would.
func (r route) deliver(n int, canceled <-chan struct{}) error {
	for ; n > 0; n -= jumboFrame {
		for waited := time.Duration(0); r.drops(min(n, jumboFrame)); {
			if waited == connectionTimeout {
				return syscall.ETIMEDOUT
			}
			wait := min(waited+firstRetry, connectionTimeout-waited)
			select {
			case <-canceled:
				return net.ErrClosed
			case <-time.After(wait):
				waited += wait
			}
		}
	}
	return nil
}

func (r route) drops(packet int) bool {
	if r.dialer == r.listener {
		return false
	}
	from, to := r.dialer.fault.Load(), r.listener.fault.Load()
	return from != nil && from.drops(packet, from.Outbound, r.address) || to != nil && to.drops(packet, to.Inbound, r.address)
}

func (f *Fault) drops(packet int, blocked func(string) bool, address string) bool {
	return f.MTU > 0 && packet > f.MTU || blocked != nil && blocked(address) || rand.Float64() < f.Loss
}
