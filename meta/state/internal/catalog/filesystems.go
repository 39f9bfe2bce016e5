package catalog

import (
	"strake/internal/errs"
	"strake/internal/layout"
)

// FileSystem marks the volumes of a file system. It is zero in all others.
type FileSystem struct {
	// In the index volume, which has the file system's name:
	Bytes uint64     `cbor:"1,keyasint,omitempty" since:"10"` // its size, which quotas count instead of its volumes' sizes
	Cache bool       `cbor:"2,keyasint,omitempty" since:"10"`
	Floor layout.Seq `cbor:"3,keyasint,omitempty" since:"10"` // no new snapshot may be below it
	// In a data volume: the index volume, with which it is purged.
	Of layout.VolumeID `cbor:"4,keyasint,omitempty" since:"10"`
}

// IsIndex reports whether the volume is the index volume of a file system.
func (v *Volume) IsIndex() bool { return v.FileSystem.Bytes != 0 }

// IsData reports whether the volume is a data volume of a file system.
func (v *Volume) IsData() bool { return v.FileSystem.Of != 0 }

// QuotaBytes returns the size that users see, and quotas count.
func (v *Volume) QuotaBytes() uint64 {
	if v.IsIndex() || v.IsData() {
		return v.FileSystem.Bytes
	}
	return v.SizeBytes
}

// NotInFileSystem refuses an operation on a volume of a file system.
func (v *Volume) NotInFileSystem(op string) error {
	switch {
	case v.IsIndex():
		return errs.New(errs.InvalidArgument, op, "%s is a file system, not a plain volume", v.FullName()).
			WithHint("reach its files with `strake mount`, and manage it with `strake fs`")
	case v.IsData():
		return errs.New(errs.InvalidArgument, op, "%s holds data of a file system", v.FullName()).WithHint("`strake fs ls` lists the file systems")
	}
	return nil
}

// DataVolumes returns copies of the data volumes of a file system. With 0 it returns all index volumes.
// Purged volumes are never included.
func (t *Tables) DataVolumes(index layout.VolumeID) (list []*Volume) {
	t.fileSystems.Ascend(uint64(index), 0, func(id uint64) bool {
		list = append(list, t.Volume(layout.VolumeID(id)))
		return true
	})
	return list
}

// DataVolumes returns the data volumes of a file system.
func (v *View) DataVolumes(index layout.VolumeID) []*Volume { return v.t.DataVolumes(index) }

// FileSystems returns the index volumes, including removed ones that are not purged.
func (v *View) FileSystems() []*Volume { return v.t.DataVolumes(0) }
