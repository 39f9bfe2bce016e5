package issuer

import (
	"context"
	"maps"
	"slices"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/network"
	"strake/meta/consensus"
	"strake/meta/state"
	"strake/meta/state/table"
	"strake/meta/tenancy"
	"strake/proto/pb"
)

// ForgetTokens returns the command that deletes some of the join tokens in a restored state, or nil if it has none.
// Any of them may have been used or canceled since the backup.
func ForgetTokens(view *state.View) state.Command {
	var batch table.Batch
	n := 0
	for key := range grants.All(view, "") {
		if n < state.MaxPage {
			grants.Delete(&batch, key)
			n++
		}
	}
	rows, _, _ := batch.Changes() // only a Put can fail
	if len(rows) == 0 {
		return nil
	}
	return state.UpdateTables{Seen: view.RowsChanged(), Rows: rows}
}

// restoredFrom has, for a chunk server's key ID, the last restore after which the server sent its saved
// revocations to the cell. It may do so only once per restore, because it must not be able to revoke at
// will.
const restoredFrom table.Table[uint64] = "revocations-restored"

// wantsRevocations reports whether the caller may know of revocations that a restore has undone.
func wantsRevocations(ctx context.Context, view *state.View) bool {
	caller := network.Caller(ctx).Peer
	if view.Restoration() == 0 || caller.Role != identity.Chunk {
		return false
	}
	last, _ := restoredFrom.Get(view, identity.KeyID(caller.Leaf()))
	return last != view.Restoration()
}

// AdmitAfterRestore refuses all but administrators and servers until a chunk server has told a restored cell of
// the revocations that followed the backup.
func (s *Service) AdmitAfterRestore(ctx context.Context) error {
	view, caller := s.Store.View(), network.Caller(ctx).Peer
	restoration := view.Restoration()
	if restoration == s.admitted.Load() || s.Policy.Insecure || caller.Role&(identity.Client|identity.Node) == 0 || caller.Leaf() == nil {
		return nil
	}
	for _, last := range restoredFrom.All(view, "") {
		if last == restoration {
			s.admitted.Store(restoration)
			return nil
		}
	}
	return errs.New(errs.Unavailable, "", "the metadata was restored, and the cell admits no users until a chunk server has told it which ones are revoked").
		WithHint("start the chunk servers")
}

// RestoreRevocations implements pb.TrustServer. It skips revocations that would lock out a metadata server.
func (s *Service) RestoreRevocations(ctx context.Context, r *pb.RestoreRevocationsRequest) (*pb.RestoreRevocationsReply, error) {
	if !wantsRevocations(ctx, s.Store.View()) {
		return &pb.RestoreRevocationsReply{}, nil
	}
	members := slices.Collect(maps.Values(s.inspect(ctx, s.members())))
	for _, text := range r.GetSubjects() {
		subject, err := identity.ParseSubject(text)
		if err != nil {
			return nil, err
		}
		if tenancy.IsWithdrawal(subject) {
			if err := tenancy.WithdrawAgain(ctx, s.Store, subject); err != nil {
				return nil, err
			}
			continue
		}
		_, known := revocations.Get(s.Store.View(), subject)
		if known || slices.ContainsFunc(members, func(p identity.Peer) bool { return covers(subject, p) }) {
			continue
		}
		if err := s.Store.Update(ctx, 0, func(tx *consensus.Tx) error { return putRevocation(tx, subject) }); err != nil {
			return nil, err
		}
	}
	s.Policy.Credentials.Revoke(s.revoked()) // before AdmitAfterRestore lets users in
	return &pb.RestoreRevocationsReply{}, s.Store.Update(ctx, 0, func(tx *consensus.Tx) error {
		restoredFrom.Put(tx, identity.KeyID(network.Caller(ctx).Peer.Leaf()), tx.Restoration())
		return nil
	})
}
