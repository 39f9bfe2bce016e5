package objective

import (
	"context"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/internal/task"
	"strake/meta/internal/consensus"
	"strake/meta/state"
)

const defaultRetry = time.Second

// ProtectInference gives a new cell its default objective. That needs an answer from every metadata server, so if
// one is down, it retries in the background until ctx ends. The returned function waits for that. Every leader
// calls it, because an earlier one may not have finished. It does nothing once the class has been changed, so it
// never replaces a setting of an administrator.
func (s *Service) ProtectInference(ctx context.Context) (wait func()) {
	const n = layout.ClassInference
	view := s.store.View()
	if class, _ := view.ClassByNumber(n); class.Changed != 0 || !consensus.WantsObjective(view.Cell().ID) {
		return func() {}
	}
	record := state.RecordOf(qos.Class{Number: n, Name: n.String(), Params: qos.Defaults(n), SLO: qos.DefaultObjective()})
	cmd := state.SetClass{ID: state.CommandID(view.Cell().ID), Class: record} // Seen is 0, so any other change wins
	try := func() (done bool) {
		kind := errs.KindOf(s.store.Do(ctx, cmd))
		return kind != errs.Unavailable && kind != errs.Overloaded
	}
	retries := &task.Scope{RT: s.store.Runtime}
	if !try() {
		retries.Go(func() {
			for s.store.Runtime.Sleep(ctx, defaultRetry) == nil && !try() {
			}
		})
	}
	return retries.Close
}
