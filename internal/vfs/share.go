package vfs

// Share is a file system that reports an equal share of the underlying disk. Devices on the same disk use it so
// that together they do not overcommit the disk.
type Share struct {
	FS
	parts uint64
}

// NewShare returns a Share with 1/parts of the underlying disk. parts is raised to at least 1.
func NewShare(below FS, parts int) *Share { return &Share{FS: below, parts: uint64(max(parts, 1))} }

// Usage implements FS. It returns this share of the disk's size and of its free space.
func (s *Share) Usage() (Usage, error) {
	u, err := s.FS.Usage()
	return Usage{Total: u.Total / s.parts, Free: u.Free / s.parts}, err
}
