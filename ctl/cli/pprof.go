package cli

import (
	"context"
	"errors"
	"net/http"
	"net/http/pprof"

	"github.com/spf13/cobra"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/network"
)

// WithPprof gives a daemon the flag --pprof, and serves Go's profiles there while
// the daemon runs.
func (a *App) WithPprof(c *cobra.Command) *cobra.Command {
	address := c.Flags().String("pprof", "", "serve Go pprof profiles at HOST:PORT; loopback only")
	run := c.RunE
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if *address == "" {
			return run(cmd, args)
		}
		stop, err := a.serveProfiles(cmd.Context(), *address)
		if err != nil {
			return err
		}
		return errors.Join(run(cmd, args), stop())
	}
	return c
}

// serveProfiles serves profiles until stop is called. Profiles reveal a lot and are served without
// authentication, so an address other than loopback is refused (PermissionDenied). Other errors are those of
// network.Policy.Listen.
func (a *App) serveProfiles(ctx context.Context, address string) (stop func() error, err error) {
	l, _, err := network.Policy{}.ListenForHTTP(ctx, address)
	if err != nil {
		return nil, errs.Wrap(err, "serve profiles")
	}
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", pprof.Index) // heap, goroutine, allocs, block, mutex
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	s := network.HTTPServer(identity.Admin, mux)
	done := make(chan error, 1)
	go func() { done <- s.Serve(l) }()
	a.Logger().Info("serving pprof profiles", "address", l.Addr().String())
	return func() error {
		err := s.Close()
		if served := <-done; !errors.Is(served, http.ErrServerClosed) {
			err = errors.Join(err, served)
		}
		return errs.As(err, errs.Internal, "serve profiles")
	}, nil
}
