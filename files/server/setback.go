package server

import (
	"strake/files"
	"strake/files/journal"
	"strake/files/names"
	"strake/internal/errs"
	"strake/proto/filespb"
)

// setBack rolls the file system back to its newest snapshot, before the server serves. The leader asks for
// that if a standby was interrupted while restoring an archive into this file system, and admits no node
// until it is done. The change is a single checkpoint, so a crash leaves either the old or the new state.
func (s *Server) setBack(index files.Volume, snapshot string) error {
	j, present, err := journal.Open(s.ctx, index)
	if err != nil {
		return err
	}
	frozen, err := s.cfg.Cell.Open(s.ctx, s.volumeName()+"@"+snapshot, files.OpenOptions{})
	if err != nil {
		return err
	}
	defer s.close(frozen)
	earlier, err := journal.Read(s.ctx, frozen)
	if err != nil {
		return err
	}
	view := names.SetBack(names.NewView(present, names.Settings{}), names.NewView(earlier, names.Settings{}), s.cfg.RT.Now().UnixNano())
	end := j.End()
	end.Clock = view.Clock()
	j.RequireVersion(view.Format())
	if err := j.Checkpoint(s.ctx, view.Tree(), end); err != nil {
		return err
	}
	s.cfg.Log.Info("the file system has returned to a snapshot", "snapshot", snapshot)
	_, err = s.cfg.Cell.Meta().ReportFileSystem(s.ctx, &filespb.ReportFileSystemRequest{Id: s.cfg.ID, Epoch: s.epoch, Server: s.status(), IsSetBack: true})
	return errs.Wrap(err, "report the return to a snapshot")
}
