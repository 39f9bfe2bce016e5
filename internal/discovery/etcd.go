package discovery

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"strake/internal/errs"
)

const (
	// callTimeout bounds one call to etcd.
	callTimeout = 3 * time.Second
	// connectTimeout bounds the lookup of etcd's name and the TCP connection to it.
	connectTimeout = time.Second
	// minBackoff and maxBackoff are the shortest and longest delay after a failure. The delay doubles each time. The
	// longest is short because the servers and etcd may start together.
	minBackoff = 200 * time.Millisecond
	maxBackoff = time.Second

	prefix = "/strake/cells/"
)

// reconnect is the backoff for reconnecting to etcd. gRPC's defaults would wait one second between the first
// attempts, and two minutes between later ones.
var reconnect = grpc.ConnectParams{
	Backoff:           backoff.Config{BaseDelay: minBackoff / 2, Multiplier: 1.6, Jitter: 0.2, MaxDelay: maxBackoff},
	MinConnectTimeout: callTimeout,
}

// dial connects to etcd. Its short timeout ends a name lookup that hangs.
func (a Address) dial(ctx context.Context, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	return a.Policy.Dial(ctx, addr)
}

// The keys of a cell.
func endpointsOf(cell string) string { return prefix + cell + "/meta" }
func foundersOf(cell string) string  { return prefix + cell + "/founders" }
func idOf(cell string) string        { return prefix + cell + "/id" }

// config returns the configuration of an etcd client. Error: InvalidArgument if a file can't be read.
func config(a Address) (cfg clientv3.Config, err error) {
	password, err := a.password()
	if err != nil {
		return cfg, err
	}
	cfg = clientv3.Config{
		Username: a.User, Password: password, Logger: zap.NewNop(), DialTimeout: callTimeout,
		DialKeepAliveTime: 2 * callTimeout, DialKeepAliveTimeout: callTimeout,
		DialOptions: []grpc.DialOption{grpc.WithConnectParams(reconnect), grpc.WithContextDialer(a.dial), grpc.WithNoProxy()},
	}
	web := "http://"
	if a.CA != "" || a.Cert != "" {
		web = "https://"
		info := transport.TLSInfo{TrustedCAFile: a.CA, CertFile: a.Cert, KeyFile: a.Key}
		if cfg.TLS, err = info.ClientConfig(); err != nil {
			return cfg, errs.As(err, errs.InvalidArgument, "read etcd's certificates")
		}
	}
	for _, h := range a.Hosts {
		cfg.Endpoints = append(cfg.Endpoints, web+h)
	}
	return cfg, nil
}

// open creates a client. With a password, the client authenticates immediately, and etcd must respond within
// callTimeout. Otherwise it connects on first use.
func open(cfg clientv3.Config) (*clientv3.Client, error) {
	c, err := clientv3.New(cfg)
	return c, failed(err, "connect to etcd")
}

// handle opens a client on first use. It is safe for concurrent use.
type handle struct {
	cfg clientv3.Config

	mu     sync.Mutex       // held while the client is opened, so that only one is created
	client *clientv3.Client // guarded by mu
	closed bool             // guarded by mu
}

func (h *handle) get() (*clientv3.Client, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return nil, errs.New(errs.Canceled, "connect to etcd", "the client is closed")
	}
	if h.client != nil {
		return h.client, nil
	}
	c, err := open(h.cfg)
	if err == nil {
		h.client = c
	}
	return c, err
}

// close closes the client, which ends any calls that are blocked on it.
func (h *handle) close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.closed = true
	if h.client != nil {
		h.client.Close()
	}
}

// failed assigns a kind to an error from etcd. The default is Unavailable.
func failed(err error, op string) error {
	if err == nil {
		return nil
	}
	var typed *errs.Error
	switch {
	case errors.As(err, &typed):
		return errs.Wrap(err, "%s", op)
	case errors.Is(err, rpctypes.ErrAuthFailed), errors.Is(err, rpctypes.ErrPermissionDenied),
		errors.Is(err, rpctypes.ErrUserEmpty), errors.Is(err, rpctypes.ErrInvalidAuthToken):
		return errs.As(err, errs.PermissionDenied, "%s", op).(*errs.Error).
			WithHint("add user=NAME&password-file=FILE for an etcd user with read and write access to %s", prefix)
	case errors.Is(err, context.Canceled):
		return errs.As(err, errs.Canceled, "%s", op)
	}
	return errs.As(err, errs.Unavailable, "%s", op).(*errs.Error).WithHint("check that etcd is reachable at the hosts in --cell")
}
