package state

import (
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state/internal/catalog"
)

// FileSystem marks the volumes of a file system. Package catalog documents it.
type FileSystem = catalog.FileSystem

// RaiseFloor refuses snapshots of a file system's index volume below a flushed seq. The name server can then
// free what only such snapshots would need.
type RaiseFloor struct {
	Volume layout.VolumeID `cbor:"2,keyasint,omitempty" since:"10"`
	Epoch  layout.Epoch    `cbor:"3,keyasint,omitempty" since:"10"`
	Seq    layout.Seq      `cbor:"4,keyasint,omitempty" since:"10"`
}

func (RaiseFloor) Type() Type           { return TypeRaiseFloor }
func (RaiseFloor) CommandID() CommandID { return 0 }
func (RaiseFloor) since() uint32        { return 10 }
func (RaiseFloor) check() error         { return nil }

func (c RaiseFloor) apply(t *machine, r *Result) error {
	v, err := t.Resolve("", VolumeRef{ID: c.Volume})
	if err != nil {
		return err
	}
	if !v.IsIndex() || v.Holder == 0 || v.Epoch != c.Epoch {
		return errs.New(errs.LeaseLost, "", "epoch %d does not hold the lease of file system %s", c.Epoch, v.FullName())
	}
	r.Volume, r.Repeat = v.ID, c.Seq <= v.FileSystem.Floor
	if !r.Repeat {
		v.FileSystem.Floor = c.Seq
		t.PutVolume(v)
	}
	return nil
}

// createDataVolume is CreateVolume for a data volume. It takes its settings from the index volume.
func (c CreateVolume) createDataVolume(t *machine, op string, r *Result) error {
	index, err := t.Resolve(op, VolumeRef{ID: c.FileSystem.Of})
	if err != nil {
		return err
	}
	if !index.IsIndex() || index.Removed || index.Tenant != c.Tenant {
		return errs.New(errs.NotFound, op, "there is no file system %d", c.FileSystem.Of)
	}
	t.addVolume(&Volume{Tenant: c.Tenant, Name: c.Name, SizeBytes: c.SizeBytes, Geometry: index.Geometry, Class: index.Class, Tier: index.Tier,
		FileSystem: FileSystem{Of: index.ID}}, r)
	return nil
}

// resizeFileSystem is ResizeVolume for an index volume. A smaller size drops no data by itself.
func (c ResizeVolume) resizeFileSystem(t *machine, v *Volume, r *Result) error {
	op, old := "resize file system "+v.FullName(), v.FileSystem.Bytes
	if err := t.CheckCapacity(op, c.SizeBytes, v.Geometry, v.Tier); err != nil && !c.Overcommit && c.SizeBytes > old {
		return err
	}
	if err := AdmitResize(t.View(), op, v, c.SizeBytes); err != nil {
		return err
	}
	v.FileSystem.Bytes, r.Volume = c.SizeBytes, v.ID
	t.PutVolume(v)
	if old != c.SizeBytes {
		r.emit(VolumeResized{Volume: v.ID, Old: old, New: c.SizeBytes})
	}
	return nil
}

// checkFileSystem restricts the lease of an index volume to its name server, and that of a data volume to
// the nodes. Recovery and garbage collection may lease both. Any session may lease a volume whose recovery
// is undecided, because a user may have to accept a loss.
func (c AcquireLease) checkFileSystem(op string, v *Volume, s *Session) error {
	own := v.IsIndex() && layout.IsJobNamed(s.Owner, layout.NameServerJob) || v.IsData() && c.Files
	if own || s.Janitor || layout.IsRecovery(s.Owner) || v.Undecided != "" {
		return nil
	}
	return v.NotInFileSystem(op)
}

// checkDataVolumesIdle refuses to purge a file system whose data volumes are being written.
func (t *machine) checkDataVolumesIdle(op string, index *Volume) error {
	for _, v := range t.DataVolumes(index.ID) {
		if v.Holder != 0 {
			return t.LeaseHeld(op, v)
		}
	}
	return nil
}
