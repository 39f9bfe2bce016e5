package nbd

import (
	"context"
	"errors"
	"net"

	"strake/node/export"
)

// Guard authenticates a Server's clients and decides which exports they get. If it has a method
// ReadOnly(net.Conn) bool, that method decides which clients may not write. If it has a method
// Opened(ctx context.Context, c net.Conn, name string, write bool), that method is called for each client
// before it is served.
type Guard interface {
	// TLS reports whether clients may start TLS, and whether they must.
	TLS() (offered, required bool)
	// StartTLS runs the server's handshake, and returns the connection to use from then on.
	StartTLS(ctx context.Context, c net.Conn) (net.Conn, error)
	// Allows reports whether the client on c may see and use the disk with this name.
	Allows(c net.Conn, name string) bool
	// Admit is called when negotiation has succeeded. It returns the connection that carries
	// the requests, which may have a method Writev(net.Buffers) error.
	Admit(c net.Conn) net.Conn
}

// unguarded serves every disk to anyone, without TLS.
type unguarded struct{}

func (unguarded) TLS() (offered, required bool) { return false, false }
func (unguarded) Allows(net.Conn, string) bool  { return true }
func (unguarded) Admit(c net.Conn) net.Conn     { return c }

func (unguarded) StartTLS(context.Context, net.Conn) (net.Conn, error) {
	return nil, errors.ErrUnsupported
}

func (h *handshake) mayOnlyRead() bool {
	g, ok := h.server.Guard.(interface{ ReadOnly(net.Conn) bool })
	return ok && g.ReadOnly(h.conn)
}

func (h *handshake) announce(ctx context.Context) {
	if g, ok := h.server.Guard.(interface {
		Opened(ctx context.Context, c net.Conn, name string, write bool)
	}); ok {
		g.Opened(ctx, h.conn, h.disk.Name(), !h.disk.ReadOnly() && !h.mayOnlyRead())
	}
}

// readOnlyDisk describes a disk to a client that may not write.
type readOnlyDisk struct{ export.Disk }

func (readOnlyDisk) ReadOnly() bool { return true }

// startTLS answers NBD_OPT_STARTTLS.
func (h *handshake) startTLS(ctx context.Context, data []byte) (err error) {
	switch offered, _ := h.server.Guard.TLS(); {
	case !offered:
		h.refuse(repUnsupported, "this server has no credentials for TLS")
	case h.secure || len(data) > 0:
		h.refuse(repInvalid, "TLS can be started once, and the option takes no data")
	default:
		h.reply(repAck, nil)
		if err := h.send(); err != nil {
			return err
		}
		h.agreement, h.selected, h.secure = agreement{}, nil, true // anyone could have sent the earlier options
		h.conn, err = h.server.Guard.StartTLS(ctx, h.conn)
	}
	return err
}

// lacksTLS reports whether the client must start TLS before it sends the current option.
func (h *handshake) lacksTLS() bool {
	_, required := h.server.Guard.TLS()
	return required && !h.secure && h.option != optStartTLS && h.option != optAbort
}
