package server

import (
	"context"
	"time"

	"strake/internal/errs"
)

// A restore or recovery starts a new history of a cell under the same cell id. Metadata
// servers that come back on their old directories must not lead it a second time. Chunk
// servers remember the number of the latest restore, so an old leader can find out from them.

// supersededEvery is how often a leader asks the chunk servers that it does not hear from.
const supersededEvery = 2 * time.Second

// errSuperseded refuses a caller that knows a later restore than this server.
func errSuperseded(op string) error {
	return errs.New(errs.WrongCell, op, "it belongs to a later restore of the cell than this metadata server's state").
		WithHint("point --cell at the metadata servers that were restored or recovered last")
}

// watchForRestore asks unresponsive chunk servers, a few at a time, whether they have gone
// over to a later restore of the cell, and reports the first that has.
func (s *Server) watchForRestore(ctx context.Context) {
	for next := 0; ; {
		view := s.machine.View()
		var silent []serverID
		for _, srv := range view.Servers() {
			if !s.alive.up(srv.ID) {
				silent = append(silent, srv.ID)
			}
		}
		if next >= len(silent) {
			next = 0
		}
		batch := silent[next:min(next+maxChunkCalls, len(silent))]
		next += len(batch)
		for id, reply := range s.askServers(ctx, view, batch) {
			if srv, _ := view.Server(id); reply.GetRestored() > view.Restoration() {
				s.opts.Superseded("the chunk server at " + srv.DataAddress)
				return
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(supersededEvery):
		}
	}
}
