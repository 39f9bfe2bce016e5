package replica

import (
	"errors"

	"github.com/hashicorp/raft"

	"strake/internal/errs"
)

// Replayed describes how far a member's log reached. Of two members, the one with the higher term is more up to date.
// If the terms are equal, the higher index decides.
type Replayed struct {
	Term, Index uint64   // term and index of its last entry
	Members     []string // the group's members, as this member knew them
}

// Replay loads everything in a stopped member's directory into opts.Machine. That includes entries not known to be
// committed, because lost members may have acknowledged them. The member can start again afterwards. opts needs FS,
// Machine and Logger. Error: Busy if the member is running.
func Replay(opts Options) (r Replayed, err error) {
	m, err := readMarker(opts.FS)
	if err != nil {
		return r, err
	}
	if m.Member == "" {
		return r, errs.New(errs.InvalidArgument, "", "it is not a metadata server's directory")
	}
	opts.ID, opts.Timing, opts.Logger, opts.Fatal = m.Member, opts.Timing.withDefaults(), loggerOr(opts.Logger), func(error) {}
	d, err := openDisk(opts)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, d.close()) }()
	r.Members = d.known
	if r.Term, r.Index, err = d.snaps.restoreNewest(opts.Machine); err != nil {
		return r, err
	}
	last, err := d.guard.LastIndex()
	for err == nil && r.Index < last {
		var entry raft.Log
		if err = d.guard.GetLog(r.Index+1, &entry); err == nil && entry.Type == raft.LogCommand {
			_, err = opts.Machine.Apply(entry.Index, entry.AppendedAt, entry.Data)
		}
		r.Term, r.Index = entry.Term, entry.Index
	}
	return r, err
}

// restoreNewest restores the newest snapshot, if there is one, and returns the term and index of its last entry.
func (s *snapshots) restoreNewest(to Machine) (term, index uint64, err error) {
	list, err := s.List()
	if err != nil || len(list) == 0 {
		return 0, 0, err
	}
	meta, body, err := s.Open(list[0].ID)
	if err != nil {
		return 0, 0, err
	}
	defer body.Close()
	return meta.Term, meta.Index, to.Restore(body)
}
