package console

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"strake/client"
	"strake/ctl/console/watch"
	"strake/internal/errs"
	"strake/internal/network"
)

const (
	// DefaultAddress is where a console listens by default.
	DefaultAddress = "127.0.0.1:7480"

	headerTimeout = 10 * time.Second
	writeTimeout  = time.Minute
	idleTimeout   = 2 * time.Minute
	// maxHeaderBytes leaves room for the cookies of other programs on localhost.
	maxHeaderBytes = 64 << 10
)

// Config configures a console.
type Config struct {
	Listen   string
	Cell     client.Config
	Interval time.Duration // between polls of the cell, and between refreshes of a page
	TLS      *tls.Config   // nil means plain HTTP
	Password string        // empty means no login
	Version  string
	Logger   *slog.Logger
}

// Console is a running console.
type Console struct {
	url    string
	server *http.Server
	stop   context.CancelFunc
	tasks  sync.WaitGroup
}

// Start starts a console. It does not wait for the cell, which may be down. Errors:
// PermissionDenied for an address beyond loopback without TLS and a password, Busy for a
// port in use, InvalidArgument.
func Start(ctx context.Context, cfg Config) (*Console, error) {
	l, err := listen(ctx, cfg)
	if err != nil {
		return nil, errs.Wrap(err, "start the console")
	}
	cfg.Cell.Owner = "strake console at " + l.Addr().String()
	watcher := watch.New(cfg.Cell, cfg.Interval)
	ctx, stop := context.WithCancel(ctx)
	c := &Console{url: urlOf(l.Addr(), cfg), stop: stop, server: &http.Server{
		Handler: guard(newSite(watcher, cfg), cfg), BaseContext: func(net.Listener) context.Context { return ctx },
		ReadTimeout: headerTimeout, WriteTimeout: writeTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeaderBytes,
		ErrorLog: slog.NewLogLogger(cfg.Logger.Handler(), slog.LevelInfo),
	}}
	c.tasks.Go(func() { watcher.Run(ctx) })
	c.tasks.Go(func() {
		if err := c.server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			cfg.Logger.Error("console stopped", "err", err)
		}
	})
	return c, nil
}

func listen(ctx context.Context, cfg Config) (net.Listener, error) {
	secured := cfg.TLS != nil && cfg.Password != ""
	l, err := network.Policy{Network: cfg.Cell.Network, Insecure: secured}.Listen(ctx, cfg.Listen)
	switch {
	case errs.KindOf(err) == errs.PermissionDenied:
		return nil, errs.New(errs.PermissionDenied, "listen on "+cfg.Listen, "beyond loopback the console needs TLS and a login").
			WithHint("listen on 127.0.0.1, or run `strake console` with --tls-cert, --tls-key and --password-file")
	case errors.As(err, new(*net.AddrError)):
		return nil, errs.New(errs.InvalidArgument, "", "%v", err).WithHint("write HOST:PORT, such as %s", DefaultAddress)
	case err == nil && cfg.TLS != nil:
		l = tls.NewListener(l, cfg.TLS)
	}
	return l, err
}

// urlOf returns the URL of a listener, with the host as the user named it.
func urlOf(addr net.Addr, cfg Config) string {
	host, _, _ := net.SplitHostPort(cfg.Listen)
	bound, port, _ := net.SplitHostPort(addr.String())
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "localhost"
	} else if cfg.Password == "" && !loopbackHost(host) {
		host = bound // the guard would refuse this name of a loopback address
	}
	if cfg.TLS != nil {
		return "https://" + net.JoinHostPort(host, port)
	}
	return "http://" + net.JoinHostPort(host, port)
}

// URL returns the address for a browser. A nil console has none.
func (c *Console) URL() string {
	if c == nil {
		return ""
	}
	return c.url
}

// Close stops the console and ends its session with the cell. It does nothing for nil.
func (c *Console) Close() {
	if c == nil {
		return
	}
	c.stop()
	c.server.Close()
	c.tasks.Wait()
}
