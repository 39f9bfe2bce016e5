package session

import (
	"strake/internal/errs"
	"strake/internal/layout"
)

// ParseVolume parses a volume's name; it rejects the name of a snapshot.
func (s *Session) ParseVolume(op, name string) (layout.VolumeName, error) {
	n, err := layout.ParseVolumeNameIn(s.Tenant, name)
	if err != nil {
		return n, errs.As(err, errs.InvalidArgument, "%s", op)
	}
	if n.Snapshot != "" {
		return n, errs.New(errs.InvalidArgument, op, "%q is a snapshot, not a volume", name).WithHint("omit @%s", n.Snapshot)
	}
	return n, nil
}

// ParseSnapshot parses `[tenant/]volume@snapshot`.
func (s *Session) ParseSnapshot(op, name string) (layout.VolumeName, error) {
	n, err := layout.ParseVolumeNameIn(s.Tenant, name)
	if err != nil {
		return n, errs.As(err, errs.InvalidArgument, "%s", op)
	}
	if n.Snapshot == "" {
		return n, errs.New(errs.InvalidArgument, op, "%q names a volume, not a snapshot", name).WithHint("name a snapshot as volume@name")
	}
	return n, nil
}
