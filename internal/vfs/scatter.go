package vfs

// Extent is bytes and their offset in a file.
type Extent struct {
	Buf []byte
	Off int64
}

// WriteScattered writes several non-overlapping extents, each like a WriteDirect that is not durable. If
// the file supports it, they are submitted to the device as one batch. After an error any of them may have
// been written.
func WriteScattered(f File, extents []Extent) error {
	if s, ok := f.(interface{ WriteScattered([]Extent) error }); ok {
		return s.WriteScattered(extents)
	}
	return writeEach(f, extents)
}

func writeEach(f File, extents []Extent) error {
	for _, e := range extents {
		if _, err := f.WriteDirect(e.Buf, e.Off, false); err != nil {
			return err
		}
	}
	return nil
}

// WriteScattered costs an emulated device one request, as the write-back of several writes does.
func (f *shapeFile) WriteScattered(extents []Extent) error {
	var n int64
	for _, e := range extents {
		n += int64(len(e.Buf))
	}
	defer f.fs.disk.wait(f.fs.disk.reserve(n, f.fs.disk.spec.Write).Add(f.fs.disk.spec.Latency))
	return WriteScattered(f.File, extents)
}
