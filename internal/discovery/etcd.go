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
	"golang.org/x/sync/singleflight"
	"google.golang.org/grpc"

	"strake/internal/errs"
	"strake/internal/network"
)

const (
	// callTimeout bounds one call to etcd.
	callTimeout = 3 * time.Second
	// minBackoff and maxBackoff are the shortest and longest delay after a failure. The delay doubles each time. The
	// longest is short because the servers and etcd may start together.
	minBackoff = 200 * time.Millisecond
	maxBackoff = time.Second

	prefix = "/strake/cells/"
)

// dial makes the TCP connection to etcd.
func (a Address) dial(ctx context.Context, addr string) (net.Conn, error) {
	return a.Policy.ConnectWithin(network.RPCConnectWait).Dial(ctx, addr)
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
		Username: a.User, Password: password, Logger: zap.NewNop(), DialTimeout: network.AttemptTimeout,
		DialKeepAliveTime: 2 * callTimeout, DialKeepAliveTimeout: callTimeout,
		DialOptions: []grpc.DialOption{network.ReconnectOption(), grpc.WithContextDialer(a.dial), grpc.WithNoProxy()},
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

// handle opens a client on first use. It is safe for concurrent use.
type handle struct {
	cfg     clientv3.Config
	cancel  context.CancelFunc // ends cfg.Context
	opening singleflight.Group

	mu     sync.Mutex       // held while the client is opened, so that close waits for that
	client *clientv3.Client // guarded by mu
}

func newHandle(cfg clientv3.Config) *handle {
	h := &handle{cfg: cfg}
	h.cfg.Context, h.cancel = context.WithCancel(context.Background())
	return h
}

// get returns the client. With a password, opening it connects and authenticates. That goes on in the
// background if it takes longer than callTimeout. Otherwise the client connects on first use.
func (h *handle) get() (*clientv3.Client, error) {
	select {
	case opened := <-h.opening.DoChan("", h.open):
		client, _ := opened.Val.(*clientv3.Client)
		return client, failed(opened.Err, "connect to etcd")
	case <-time.After(callTimeout):
		return nil, failed(context.DeadlineExceeded, "connect to etcd")
	}
}

func (h *handle) open() (_ any, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.cfg.Context.Err() != nil {
		return nil, errs.New(errs.Canceled, "", "the client is closed")
	}
	if h.client == nil {
		h.client, err = clientv3.New(h.cfg)
	}
	return h.client, err
}

// close closes the client, which ends any calls that are blocked on it.
func (h *handle) close() {
	h.cancel()
	h.mu.Lock()
	defer h.mu.Unlock()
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
