package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"strake/client"
)

// storedSave is a save as the cell's list of volumes shows it.
type storedSave struct {
	volumeName
	origin
	began     uint64   // the manifest volume's ID, which grows with time; 0 if it is gone
	ranks     []string // the names of the rank volumes
	published bool
	holdTag   string   // the tag of the manifest volume that Hold uses, if there is one yet
	holders   []string // the holders of any of that volume's tags
	local     position // of its manifest in this cell
	source    position // of the checkpoint that it is a copy of, or zero

	manifestUnreadable, rankUnreadable bool // the cell knows that too many shards are missing

	// arrange sets these.
	listed     bool        // it is the save that is listed for its step
	replacedBy *storedSave // the more recent save that is listed in its place
}

func (s *storedSave) held() bool { return len(s.holders) > 0 }

// scan finds the saves whose volumes have the prefix, most recent first. An empty tenant or
// prefix matches all.
func scan(ctx context.Context, cell *client.Cell, tenant, prefix string) ([]*storedSave, error) {
	volumes, err := cell.Volumes(ctx, tenant, false)
	if err != nil {
		return nil, err
	}
	byID := map[string]*storedSave{}
	for _, v := range volumes {
		n, ok := parseVolume(v.Name)
		if !ok || prefix != "" && n.prefix != prefix {
			continue
		}
		s := cmp.Or(byID[n.id], &storedSave{volumeName: n})
		byID[n.id] = s
		if n.isRank {
			s.ranks = append(s.ranks, v.Name)
			s.rankUnreadable = s.rankUnreadable || v.Health == "lost"
			continue
		}
		s.began, s.manifestUnreadable = v.ID, v.Health == "lost"
		if v.Snapshots > 0 {
			if err := s.readSnapshots(ctx, cell); err != nil {
				return nil, err
			}
		}
	}
	saves := slices.Collect(maps.Values(byID))
	arrange(saves)
	return saves, nil
}

// scanRun parses the name of a run and scans it.
func scanRun(ctx context.Context, cell *client.Cell, op, name string) ([]*storedSave, error) {
	r, err := parseRun(op, cell.Tenant(), name)
	if err != nil {
		return nil, err
	}
	saves, err := scan(ctx, cell, r.Tenant, r.prefix())
	return saves, client.WrapError(err, "%s", op)
}

// readSnapshots fills in what the snapshots of the manifest volume say.
func (s *storedSave) readSnapshots(ctx context.Context, cell *client.Cell) error {
	list, _, err := cell.Snapshots(ctx, s.id, 0, 0, false)
	for _, snapshot := range list {
		suffix := snapshot.Name[strings.LastIndex(snapshot.Name, "@"):]
		if o, ok := parseOrigin(suffix); ok {
			s.origin = o
		}
		if p, ok := parsePosition(suffix); ok {
			s.source = p
		}
		if suffix == manifestSuffix {
			s.local = Place{Cell: cell.ID(), Rank: int64(snapshot.ID), SavedAt: snapshot.CreatedAt}.position()
		}
		if snapshot.Kind == "tag" && (suffix == publishedSuffix || suffix == heldSuffix) {
			s.holdTag = s.id + suffix
		}
		s.published = s.published || suffix == publishedSuffix
		s.holders = append(s.holders, snapshot.Holds...)
	}
	return ignoreNotFound(err)
}

// arrange sorts saves, most recent first, and chooses the checkpoint of each step.
//
// The cell orders saves by when they began. The saves of each process are then reordered among themselves,
// into the order of their calls. No clock is used for that, since nodes' clocks differ. Last, copies move to
// the places of their sources.
func arrange(saves []*storedSave) {
	slices.SortFunc(saves, func(a, b *storedSave) int { return cmp.Compare(b.began, a.began) })
	called := map[string][]*storedSave{}
	for _, s := range saves {
		if s.call != 0 && !s.isCopy() {
			called[s.prefix+"@"+s.process] = append(called[s.prefix+"@"+s.process], s)
		}
	}
	for _, list := range called {
		slices.SortStableFunc(list, func(a, b *storedSave) int { return cmp.Compare(b.call, a.call) })
	}
	for i, s := range saves {
		if key := s.prefix + "@" + s.process; s.call != 0 && !s.isCopy() {
			saves[i], called[key] = called[key][0], called[key][1:]
		}
	}
	placeCopies(saves)
	chooseListed(saves)
}

// chooseListed lists the most recent published save of each step, unless another one is held.
func chooseListed(saves []*storedSave) {
	listed := map[volumeName]*storedSave{}
	key := func(s *storedSave) volumeName { return volumeName{prefix: s.prefix, step: s.step} }
	for _, s := range saves {
		if first := listed[key(s)]; s.published && (first == nil || s.held() && !first.held()) {
			listed[key(s)] = s
		}
	}
	passed := map[volumeName]*storedSave{}
	for _, s := range saves {
		s.listed, s.replacedBy = listed[key(s)] == s, nil
		if s.listed {
			passed[key(s)] = s
		} else if s.published {
			s.replacedBy = passed[key(s)]
		}
	}
}

// findListed returns the checkpoint of a step, or the most recent one for Latest, or nil.
func findListed(saves []*storedSave, step int64) *storedSave {
	return find(saves, func(s *storedSave) bool { return s.listed && (step == Latest || s.step == step) })
}

func find(saves []*storedSave, match func(*storedSave) bool) *storedSave {
	if i := slices.IndexFunc(saves, match); i >= 0 {
		return saves[i]
	}
	return nil
}

func isPublished(ctx context.Context, cell *client.Cell, id string) (bool, error) {
	return exists(ctx, cell, id+publishedSuffix)
}

func exists(ctx context.Context, cell *client.Cell, snapshot string) (bool, error) {
	_, err := cell.Snapshot(ctx, snapshot)
	return err == nil, ignoreNotFound(err)
}

func ignoreNotFound(err error) error {
	if errors.Is(err, client.ErrNotFound) {
		return nil
	}
	return err
}
