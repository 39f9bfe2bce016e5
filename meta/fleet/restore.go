package fleet

import (
	"context"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state"
)

// A restore or recovery starts a new history of a cell under the same cell id. Metadata
// servers that come back on their old directories must not lead it a second time. Chunk
// servers remember the number of the latest restore, so an old leader can find out from them.

// supersededEvery is how often a leader asks the chunk servers that it does not hear from.
const supersededEvery = 2 * time.Second

// ErrSuperseded refuses a caller that has seen a later restore than this server has.
func ErrSuperseded(op string) error {
	return errs.New(errs.WrongCell, op, "it belongs to a later restore of the cell than this metadata server's state").
		WithHint("point --cell at the metadata servers that were restored or recovered last")
}

// FindLaterRestore asks unresponsive chunk servers, a few at a time, whether they belong to
// a later restore of the cell. It returns the first that does, or "" when ctx ends.
func (cl *Client) FindLaterRestore(ctx context.Context, newest func() *state.View, alive *Liveness) (witness string) {
	for next := 0; ; {
		view := newest()
		var unresponsive []layout.ServerID
		for _, srv := range view.Servers() {
			if !alive.Up(srv.ID) {
				unresponsive = append(unresponsive, srv.ID)
			}
		}
		if next >= len(unresponsive) {
			next = 0
		}
		batch := unresponsive[next:min(next+maxChunkCalls, len(unresponsive))]
		next += len(batch)
		for _, reply := range cl.Statuses(ctx, view, batch) {
			if srv, _ := view.Server(layout.ServerID(reply.GetServer())); reply.GetRestored() > view.Restoration() {
				return "the chunk server at " + srv.DataAddress
			}
		}
		if cl.Runtime.Sleep(ctx, supersededEvery) != nil {
			return ""
		}
	}
}
