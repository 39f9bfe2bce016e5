package server

import (
	"context"
	"maps"
	"slices"
	"time"

	"strake/files"
	"strake/files/names"
	"strake/internal/errs"
	"strake/proto/filespb"
)

const (
	// cleanInterval is how often the server looks for garbage in volumes without an owner.
	cleanInterval = 2 * time.Second
	// cleanTimeout bounds the work on one volume, so that it cannot starve the others.
	cleanTimeout = time.Minute
	// damagedDelay is how long the server skips a volume after finding it damaged.
	damagedDelay = 5 * time.Minute
)

// cleanVolumes returns the task that cleans the volumes without an owner. A node discards the garbage in
// its own volumes.
func (s *Server) cleanVolumes() func() {
	failedAt := map[files.VolumeNumber]time.Time{}
	return func() {
		maps.DeleteFunc(failedAt, func(_ files.VolumeNumber, at time.Time) bool { return s.cfg.RT.Now().Sub(at) > damagedDelay })
		for _, number := range s.durable.Load().Unowned() {
			_, failed := failedAt[number]
			blocked := slices.Contains(s.lastReply().BlockedVolumes, uint64(number))
			err := s.cleanVolume(number, failed || blocked)
			stillHeld := errs.KindOf(err) == errs.LeaseHeld // Its last owner has yet to close it.
			if err == nil || stillHeld || s.ctx.Err() != nil {
				continue
			}
			s.cfg.Log.Warn("freeing the space of removed files failed", "volume", files.DataVolume(s.cfg.ID, number), "err", err)
			if files.Damaged(err) {
				failedAt[number] = s.cfg.RT.Now()
			}
		}
	}
}

// cleanVolume cleans one volume, unless it has an owner again. A damaged volume can only be removed, once
// it is empty.
func (s *Server) cleanVolume(number files.VolumeNumber, damaged bool) error {
	var empty, ok bool
	flushed := s.update(func(state *names.State) { empty, ok = state.BeginCleaning(number) })
	if !ok {
		return nil
	}
	defer s.update(func(state *names.State) { delete(state.Cleaning, number) })
	if damaged && !empty {
		return nil
	}
	ctx, cancel := s.cfg.RT.WithTimeout(s.ctx, cleanTimeout)
	defer cancel()
	// The volume must be durably retired before it is purged.
	if err := s.waitUntilDurable(ctx, flushed); err != nil {
		return err
	}
	if empty {
		return s.purge(ctx, number)
	}
	return s.discardGarbage(ctx, number)
}

// purge removes an empty volume from the cell, and then from the index.
func (s *Server) purge(ctx context.Context, number files.VolumeNumber) error {
	if err := s.setDataVolume(ctx, number, false); err != nil {
		return err
	}
	for done := false; !done; {
		s.update(func(state *names.State) { done = state.Removed(number) })
	}
	return nil
}

func (s *Server) discardGarbage(ctx context.Context, number files.VolumeNumber) error {
	v, err := s.cfg.Cell.Open(ctx, s.cfg.Tenant+"/"+files.DataVolume(s.cfg.ID, number), files.OpenOptions{Write: true, Data: true})
	if errs.KindOf(err) == errs.NotFound && uint64(number) <= s.rewind { // A metadata restore has forgotten the volume.
		s.update(func(state *names.State) { state.Discarded(state.Discards(number)) })
		return nil
	}
	if err != nil {
		return err
	}
	defer s.close(v)
	for {
		list := s.durable.Load().Discards(number)
		if len(list) == 0 {
			return nil
		}
		if err := files.Discard(ctx, s.cfg.RT, v, list); err != nil {
			return err
		}
		flushed := s.update(func(state *names.State) { state.Discarded(list) })
		if err := s.waitUntilDurable(ctx, flushed); err != nil {
			return err
		}
	}
}

// setDataVolume asks the leader to create or purge a data volume, unless that is done already.
func (s *Server) setDataVolume(ctx context.Context, number files.VolumeNumber, exists bool) error {
	r := &filespb.SetDataVolumeRequest{Id: s.cfg.ID, Number: uint64(number), Exists: exists, Epoch: s.epoch}
	_, err := s.cfg.Cell.Meta().SetDataVolume(ctx, r)
	if errs.KindOf(err) == errs.LeaseLost { // The node must ask the next name server.
		return errs.New(errs.Unavailable, "", "%v", err)
	}
	return err
}
