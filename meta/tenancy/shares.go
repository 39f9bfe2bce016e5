package tenancy

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/layout"
	"strake/meta/consensus"
	"strake/meta/state"
	"strake/meta/state/table"
	"strake/meta/wire"
	"strake/proto/pb"
)

const (
	maxShares     = 512 // shared tags of one tenant; fewer than the rows of one update
	maxRecipients = 256 // recipients of one tag
)

// shares holds the shared tags by shareKey. The rows of removed tags have no effect, and are
// deleted when their owner next shares a tag.
const shares table.Table[share] = "shares"

type share struct {
	Tag  layout.SnapshotID `cbor:"1,keyasint,omitempty"`
	With []string          `cbor:"2,keyasint,omitempty"` // sorted; identity.AllTenants is everyone
}

func (s share) includes(name string) bool {
	return slices.Contains(s.With, name) || slices.Contains(s.With, identity.AllTenants)
}

func ownerOf(view *state.View, f *state.Frozen) string {
	v, _ := view.Volume(f.Volume)
	return v.Tenant
}

func shareKey(view *state.View, f *state.Frozen) string {
	return fmt.Sprintf("%s/%020d", ownerOf(view, f), uint64(f.ID))
}

func sharedWith(view *state.View, name string, f *state.Frozen) bool {
	if f.Kind != state.TagSnapshot || f.Removed {
		return false
	}
	s, _ := shares.Get(view, shareKey(view, f))
	return s.includes(name)
}

// liveShares returns the shared tags that still exist, by owner and age.
func liveShares(view *state.View, prefix string) iter.Seq2[state.Frozen, share] {
	return func(yield func(state.Frozen, share) bool) {
		for _, s := range shares.All(view, prefix) {
			if f, ok := view.SnapshotByID(s.Tag); ok && !f.Removed && !yield(f, s) {
				return
			}
		}
	}
}

// ShareTag implements pb.TenantsServer. From a confined caller it accepts recipients that do not exist, because a
// refusal would reveal which do. See forgetShares.
func (s *Service) ShareTag(ctx context.Context, r *pb.ShareTagRequest) (*pb.SharedTag, error) {
	if err := checkRecipients(r); err != nil {
		return nil, err
	}
	ref := wire.RefIn(r.GetTenant(), r.GetVolume(), 0)
	err := s.store.Update(ctx, state.CommandID(r.GetCommand()), func(tx *consensus.Tx) error {
		f, err := tx.FindSnapshot(ref, r.GetName())
		if err != nil {
			return err
		}
		if hasCertificate(ctx) && Of(ctx) == "" && !r.GetUnshare() {
			if err := CheckKnown(tx.View, r.GetWith()); err != nil {
				return err
			}
		}
		return changeShare(tx, &f, r, s.store.Runtime.Now().UnixNano())
	})
	if err != nil {
		return nil, err
	}
	view := s.store.View()
	f, err := view.FindSnapshot(ref, r.GetName())
	if err != nil {
		return nil, err
	}
	now, _ := shares.Get(view, shareKey(view, &f))
	return &pb.SharedTag{Tag: wire.SnapshotOut(view, &f), With: now.With}, nil
}

func checkRecipients(r *pb.ShareTagRequest) error {
	if n := len(r.GetWith()); n > maxRecipients || n == 0 && !r.GetUnshare() {
		return errs.New(errs.InvalidArgument, "", "%d tenants given, expected 1 to %d", n, maxRecipients)
	}
	for _, name := range r.GetWith() {
		if err := checkName(name); err != nil && name != identity.AllTenants {
			return err
		}
	}
	return nil
}

func changeShare(tx *consensus.Tx, f *state.Frozen, r *pb.ShareTagRequest, nowNs int64) error {
	if f.Kind != state.TagSnapshot {
		return errs.New(errs.InvalidArgument, "", "it is a %v; only tags can be shared", f.Kind).WithHint("create a tag with `strake tag create`")
	}
	key := shareKey(tx.View, f)
	was, _ := shares.Get(tx, key)
	with := slices.Compact(slices.Sorted(slices.Values(slices.Concat(was.With, r.GetWith()))))
	if r.GetUnshare() {
		for _, name := range r.GetWith() {
			if !was.includes(name) {
				return errs.New(errs.NotFound, "", "the tag is not shared with %s", name).WithHint("`strake tag shares` lists its recipients")
			}
		}
		with = slices.DeleteFunc(with, func(name string) bool { return len(r.GetWith()) == 0 || slices.Contains(r.GetWith(), name) })
		noteEndedShares(tx, f.ID, slices.DeleteFunc(slices.Clone(was.With), func(name string) bool { return slices.Contains(with, name) }), nowNs)
	}
	switch live := pruneShares(tx, ownerOf(tx.View, f)); {
	case len(with) == 0:
		shares.Delete(tx, key)
	case r.GetUnshare() && slices.Contains(with, identity.AllTenants):
		return errs.New(errs.Conflict, "", "the tag is shared with all tenants").WithHint("unshare it from all, then share it with those that keep it")
	case len(with) > maxRecipients || was.Tag == 0 && live >= maxShares:
		return errs.New(errs.TooLarge, "", "a tenant can share %d tags, each with %d tenants", maxShares, maxRecipients).WithHint("unshare some")
	default:
		shares.Put(tx, key, share{Tag: f.ID, With: with})
	}
	return nil
}

// pruneShares deletes the rows of an owner's removed tags, and counts the others.
func pruneShares(tx *consensus.Tx, owner string) (live int) {
	for key, s := range shares.All(tx, owner+"/") {
		if f, ok := tx.SnapshotByID(s.Tag); ok && !f.Removed {
			live++
		} else {
			shares.Delete(tx, key)
		}
	}
	return live
}

// ListSharedTags implements pb.TenantsServer. A tenant sees the tags that it shares and those
// shared with it, but not their other recipients.
func (s *Service) ListSharedTags(ctx context.Context, _ *pb.ListSharedTagsRequest) (*pb.ListSharedTagsReply, error) {
	view, err := s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	reply, caller := &pb.ListSharedTagsReply{}, Of(ctx)
	for f, one := range liveShares(view, "") {
		if caller != "" && ownerOf(view, &f) != caller {
			if !one.includes(caller) {
				continue
			}
			one.With = []string{caller}
		}
		reply.Tags = append(reply.Tags, &pb.SharedTag{Tag: wire.SnapshotOut(view, &f), With: one.With})
	}
	return reply, nil
}
