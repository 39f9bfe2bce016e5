package objective

import (
	"context"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/internal/task"
	"strake/meta/consensus"
	"strake/meta/state"
)

// defaultRetry is the pause between attempts to set the default objective.
const defaultRetry = time.Second

// ProtectInference gives a new cell its default objective. Every leader calls it, because an earlier one may not
// have finished. It does nothing once the class has been changed, so it never replaces an administrator's setting.
//
// If the log cannot take the command, ProtectInference retries in the background until ctx ends.
// The returned function waits for those retries.
func (s *Service) ProtectInference(ctx context.Context) (wait func()) {
	const number = layout.ClassInference
	view := s.store.View()
	class, _ := view.ClassByNumber(number)
	if class.Changed != 0 || !consensus.WantsObjective(view.Cell().ID) {
		return func() {}
	}
	record := state.RecordOf(qos.Class{
		Number: number,
		Name:   number.String(),
		Params: qos.Defaults(number),
		SLO:    qos.DefaultObjective(),
	})
	// The command leaves Seen at 0, so the state machine refuses it if the class is changed in the meantime.
	cmd := state.SetClass{ID: state.CommandID(view.Cell().ID), Class: record}

	retries := &task.Scope{RT: s.store.Runtime}
	err := s.store.Do(ctx, cmd)
	if isTemporary(err) {
		retries.Go(func() { s.retry(ctx, cmd) })
	}
	return retries.Close
}

// retry repeats a command until it succeeds, it fails permanently, or ctx ends.
func (s *Service) retry(ctx context.Context, cmd state.SetClass) {
	for {
		if err := s.store.Runtime.Sleep(ctx, defaultRetry); err != nil {
			return
		}
		if err := s.store.Do(ctx, cmd); !isTemporary(err) {
			return
		}
	}
}

func isTemporary(err error) bool {
	kind := errs.KindOf(err)
	return kind == errs.Unavailable || kind == errs.Overloaded
}
