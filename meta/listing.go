package meta

import (
	"context"
	"time"

	"strake/internal/discovery"
	"strake/internal/errs"
)

// cellIDPollInterval is the interval at which the state is polled for the cell's id.
const cellIDPollInterval = 200 * time.Millisecond

// register registers the server in etcd, if that is configured. It records the cell's id there as soon as
// the id is known.
func (s *Server) register(ctx context.Context) error {
	if s.cfg.Directory == "" {
		return nil
	}
	a, err := discovery.Parse(s.cfg.Directory)
	if err != nil {
		return err
	}
	a.Policy = s.cfg.Policy
	if s.listing, err = discovery.Register(a, s.cfg.Advertise, s.cfg.Logger); err != nil {
		return err
	}
	s.wg.Go(func() {
		for ctx.Err() == nil {
			if id := s.machine.View().Cell().ID; id != 0 {
				s.listing.SetCell(uint64(id))
				return
			}
			select {
			case <-ctx.Done():
			case <-time.After(cellIDPollInterval):
			}
		}
	})
	return nil
}

// findPeers looks up in etcd which servers form the cell, unless they were configured. Error: Canceled.
func (s *Server) findPeers(ctx context.Context) error {
	if len(s.founders()) > 0 {
		return nil
	}
	list, err := s.listing.Founders(ctx, s.cfg.Bootstrap, s.waitFor)
	if err != nil {
		return errs.Wrap(err, "join the cell")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.peers = list
	return nil
}

// founders returns the servers that form the cell, or nil until etcd has supplied them.
func (s *Server) founders() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.peers
}
