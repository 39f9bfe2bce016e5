package server

import (
	"time"

	"strake/files"
	"strake/files/namelease"
	"strake/files/names"
	"strake/proto/filespb"
)

// emptyFor is the minimum time for which a cache keeps an empty directory.
const emptyFor = time.Hour

// evictDirectories returns a task that removes a cache's empty directories, so that they do not use up the
// names that its files need.
func (s *Server) evictDirectories() func() {
	var next string
	return func() {
		view, now := s.durable.Load(), s.cfg.RT.Now()
		if !view.Cache || view.Names() < files.MaxNames/2 {
			return
		}
		var list []*filespb.Remove
		list, next = view.EmptyDirectories(next, now.Add(-emptyFor).UnixNano())
		describe := func() (all namelease.Change) {
			for _, r := range list {
				all.Inodes = append(all.Inodes, s.state.ChangeOf(&filespb.Request{Op: &filespb.Request_Remove{Remove: r}}).Inodes...)
			}
			return all
		}
		if len(list) > 0 {
			s.update(func(state *names.State) {
				_ = s.changeAfterLeases(s.ctx, describe, func() { state.EvictDirectories(list, now.UnixNano()) }) // it fails only when the server ends
			})
		}
	}
}
