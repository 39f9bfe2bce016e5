package server

import (
	"context"
	"strings"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/consensus"
	"strake/meta/space"
	"strake/meta/state"
	"strake/proto/pb"
)

// namedOverdue limits the volumes that are named in the error for a shorter retention that would purge them.
const namedOverdue = 5

func (p spaceService) GetCellSettings(ctx context.Context, _ *pb.GetCellSettingsRequest) (*pb.CellSettings, error) {
	view, err := p.s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	return &pb.CellSettings{KeepRemovedSeconds: uint64(p.keepRemoved(view) / time.Second)}, nil
}

func (p spaceService) keepRemoved(view *state.View) time.Duration {
	return space.KeepRemoved(view, p.s.leader.Timing.PurgeAfter)
}

func (p spaceService) SetCellSettings(ctx context.Context, r *pb.SetCellSettingsRequest) (*pb.CellSettings, error) {
	err := p.s.store.Update(ctx, state.CommandID(r.GetCommand()), func(tx *consensus.Tx) error {
		if r.KeepRemovedSeconds == nil {
			return nil
		}
		if r.GetKeepRemovedSeconds() > uint64(space.MaxKeepRemoved/time.Second) {
			return errs.New(errs.InvalidArgument, "", "removed volumes can be kept for at most %s", layout.DurationText(space.MaxKeepRemoved))
		}
		space.SetKeepRemoved(tx, r.GetKeepRemovedSeconds())
		if keep := time.Duration(r.GetKeepRemovedSeconds()) * time.Second; keep < p.keepRemoved(tx.View) && !r.GetPurge() {
			return errOverdue(space.Overdue(tx.View, p.s.opts.Runtime.Now(), keep))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return p.GetCellSettings(ctx, nil)
}

func errOverdue(names []string) error {
	if len(names) == 0 {
		return nil
	}
	list := strings.Join(names[:min(len(names), namedOverdue)], ", ")
	if len(names) > namedOverdue {
		list += " and others"
	}
	return errs.New(errs.Conflict, "", "%s would be purged at once: %s", layout.CountText(len(names), "removed volume", "removed volumes"), list).
		WithHint("`strake volume ls --removed` lists them; add --yes to purge them")
}
