package telemetry

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/network"
)

const (
	scrapeTimeout = 10 * time.Second
	maxScrapes    = 4 // concurrent scrapes
)

// Endpoint serves /metrics. The caller must close it.
type Endpoint struct {
	listener net.Listener
	server   *http.Server
	scheme   string
	done     chan struct{}
}

// Listen serves the metrics of roles, the Go runtime and the process at HOST:PORT/metrics.
// It follows the policy of every listener: beyond loopback it needs TLS, or the
// insecure flag. Errors: InvalidArgument, Unavailable, and those of the policy.
func Listen(ctx context.Context, policy network.Policy, addr string, log *slog.Logger, roles ...prometheus.Collector) (*Endpoint, error) {
	return listen(ctx, policy, addr, log, policy.RequiresTLS(), roles)
}

// ListenAmongTenants is Listen for a machine whose users belong to different tenants. Listen assumes such a
// machine only with TLS. Users without a certificate get no series that names a tenant, volume or job.
func ListenAmongTenants(ctx context.Context, policy network.Policy, addr string, log *slog.Logger, roles ...prometheus.Collector) (*Endpoint, error) {
	return listen(ctx, policy, addr, log, !policy.Insecure, roles)
}

func listen(ctx context.Context, policy network.Policy, addr string, log *slog.Logger, tenants bool, roles []prometheus.Collector) (*Endpoint, error) {
	l, scheme, err := policy.ListenForHTTP(ctx, addr)
	if err != nil {
		return nil, errs.Wrap(err, "serve metrics")
	}
	registry := prometheus.NewRegistry()
	roles = append(roles, collectors.NewGoCollector(collectors.WithGoCollectorRuntimeMetrics(collectors.MetricsGC, collectors.MetricsScheduler)),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), networkCollector{}, certificateCollector{policy.Credentials})
	for _, r := range roles {
		if err := registry.Register(r); err != nil {
			l.Close()
			return nil, errs.As(err, errs.Internal, "serve metrics")
		}
	}
	mux, handler := http.NewServeMux(), handlerFor(registry)
	if tenants && policy.Network == nil {
		handler = hideNames(handler, registry, log)
	}
	mux.Handle("/metrics", handler)
	e := &Endpoint{listener: l, done: make(chan struct{}), server: network.HTTPServer(identity.Admin|identity.Monitor, mux), scheme: scheme}
	go func() {
		defer close(e.done)
		if err := e.server.Serve(l); err != nil && err != http.ErrServerClosed {
			log.Error("metrics server stopped", "err", err)
		}
	}()
	return e, nil
}

func handlerFor(g prometheus.Gatherer) http.Handler {
	return promhttp.HandlerFor(g, promhttp.HandlerOpts{MaxRequestsInFlight: maxScrapes, Timeout: scrapeTimeout})
}

// Address returns the address that the endpoint listens on.
func (e *Endpoint) Address() string { return e.listener.Addr().String() }

// URL returns the URL to scrape, or "" for a nil endpoint.
func (e *Endpoint) URL() string {
	if e == nil {
		return ""
	}
	return e.scheme + "://" + e.Address() + "/metrics"
}

// Close ends the scrapes in flight and waits for the endpoint's goroutine. It does nothing for a nil endpoint.
func (e *Endpoint) Close() {
	if e == nil {
		return
	}
	e.server.Close()
	<-e.done
}

// ListenOnLoopback is Listen for commands that have no insecure flag. Its error for other addresses therefore does not
// recommend that flag.
func ListenOnLoopback(ctx context.Context, address string, log *slog.Logger, roles ...prometheus.Collector) (*Endpoint, error) {
	e, err := ListenAmongTenants(ctx, network.Policy{}, address, log, roles...)
	if errs.KindOf(err) == errs.PermissionDenied {
		err = errs.New(errs.PermissionDenied, "serve metrics at "+address, "this command listens on loopback only").WithHint("use --metrics 127.0.0.1:PORT")
	}
	return e, err
}
