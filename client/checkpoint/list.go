package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/layout"
)

const missingShards = "more of its shards are missing than parity covers"

// List returns the checkpoints of a run, oldest first. If name is empty, it returns those
// of all runs. An unreadable checkpoint has its Problem set, and does not fail the call.
func List(ctx context.Context, cell *client.Cell, name string) ([]Info, error) {
	const op = "list checkpoints"
	var tenant, prefix string
	runs := map[string]string{} // by the prefix of their volumes
	if name != "" {
		r, err := parseRun(op, cell.Tenant(), name)
		if err != nil {
			return nil, err
		}
		tenant, prefix = r.Tenant, r.prefix()
		runs[prefix] = r.In(r.caller)
	}
	saves, err := scan(ctx, cell, tenant, prefix)
	if err != nil {
		return nil, client.WrapError(err, op)
	}
	list := []Info{}
	for _, s := range slices.Backward(saves) {
		if !s.listed {
			continue
		}
		info, err := s.describe(ctx, cell)
		if errors.Is(err, client.ErrNotFound) {
			continue // removed since the scan
		}
		if err != nil {
			return nil, client.WrapError(err, "%s: %s", op, s.id)
		}
		runs[s.prefix] = cmp.Or(info.Run, runs[s.prefix])
		list = append(list, info)
	}
	for i, info := range list {
		if info.Run == "" {
			v, _ := layout.ParseCheckpointVolume(info.ID)
			list[i].Run = cmp.Or(runs[v.Prefix], strings.Replace(v.Prefix, layout.CheckpointPrefix, "", 1))
		}
	}
	return list, nil
}

// describe reads a save's manifest. It fails only for reasons that would affect the other saves too.
func (s *storedSave) describe(ctx context.Context, cell *client.Cell) (Info, error) {
	info := Info{Step: s.step, ID: s.id, Held: s.held(), Problem: missingShards}
	if s.manifestUnreadable {
		return info, nil
	}
	// Reading @published rather than @manifest keeps a listing from counting as a load.
	c, err := readManifest(ctx, cell, s.id+publishedSuffix)
	if concernsOneSave(err) {
		info.Problem = err.Error()
		return info, nil
	}
	if err != nil {
		return Info{}, err
	}
	info = c.Info()
	info.Held = s.held()
	if s.rankUnreadable {
		info.Problem = missingShards
	}
	return info, c.Close()
}

// concernsOneSave reports whether a read error is specific to the data that was read, rather than caused by
// the cell or the caller.
func concernsOneSave(err error) bool {
	switch errs.KindOf(err) {
	case errs.Corrupt, errs.NotHere, errs.StaleGeneration, errs.Undecided, errs.Version:
		return true
	}
	return false
}
