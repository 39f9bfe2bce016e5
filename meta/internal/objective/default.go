package objective

import (
	"context"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/internal/task"
	"strake/meta/state"
)

const defaultRetry = time.Second

// ProtectInference gives a new cell its default objective. That needs an answer from every metadata server, so if
// one has not started yet, it retries in the background until ctx ends. The returned function waits for that. It
// never replaces a setting of an administrator.
func (s *Service) ProtectInference(ctx context.Context) (wait func()) {
	const n = layout.ClassInference
	record := state.RecordOf(qos.Class{Number: n, Name: n.String(), Params: qos.Defaults(n), SLO: qos.DefaultObjective()})
	cmd := state.SetClass{ID: state.CommandID(s.store.View().Cell().ID), Class: record}
	try := func() (done bool) { return errs.KindOf(s.store.Do(ctx, cmd)) != errs.Unavailable }
	retries := &task.Scope{RT: s.store.Runtime}
	if !try() {
		retries.Go(func() {
			for s.store.Runtime.Sleep(ctx, defaultRetry) == nil && !try() {
			}
		})
	}
	return retries.Close
}
