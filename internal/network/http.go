package network

import (
	"context"
	"net"
	"net/http"
	"time"

	"strake/internal/identity"
)

const (
	httpHeaderBytes = 8 << 10
	httpIdle        = 2 * time.Minute // between two requests on one connection
)

// ListenForHTTP is like ListenFor, but returns a listener for a server created by HTTPServer. On loopback
// it accepts plaintext even if the policy requires TLS. It also returns the URL's scheme.
func (p Policy) ListenForHTTP(ctx context.Context, addr string) (l net.Listener, scheme string, err error) {
	p.Insecure, p.TrustedFabric = p.Insecure || isLoopback(addr), false
	l, err = p.ListenFor(ctx, addr, Port{Protocol: Private})
	if p.RequiresTLS() {
		return l, "https", err
	}
	return l, "http", err
}

// HTTPServer returns a server that passes a request to handler only if the peer has one of the given roles.
func HTTPServer(roles identity.Role, handler http.Handler) *http.Server {
	type connKey struct{}
	return &http.Server{
		ReadHeaderTimeout: pendingTimeout / 2, IdleTimeout: httpIdle, MaxHeaderBytes: httpHeaderBytes,
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, connKey{}, ConnOf(c))
		},
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			c := r.Context().Value(connKey{}).(*Conn)
			if !c.peer.Is(roles) {
				http.Error(w, "this needs a certificate with the role "+roles.String(), http.StatusForbidden)
				return
			}
			Admit(c)
			handler.ServeHTTP(w, r.WithContext(identity.NewContext(r.Context(), c.peer.Identity)))
		}),
	}
}
