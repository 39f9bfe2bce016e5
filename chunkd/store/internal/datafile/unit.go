package datafile

import "strake/internal/layout"

// WriteUnit writes a large unit in pieces. After an error it punches out the range, because bytes that
// no stripe covers must read as zeros. If that fails too, the next unit at this offset overwrites them.
func WriteUnit(file *File, p []byte, off int64, turns Turns) error {
	err := WritePieces(file, p, off, turns)
	if err != nil {
		_ = file.PunchHole(off, int64(len(p)))
	}
	return err
}

// WritePieces writes p at off, one piece per dispatch slot, or in one call if turns is nil. No
// write is in flight when it returns.
func WritePieces(file *File, p []byte, off int64, turns Turns) (err error) {
	if turns == nil {
		_, err = file.WriteDirect(p, off, false)
		return err
	}
	for len(p) > 0 && err == nil {
		n := min(len(p), max(layout.BlockSize, turns.Piece()&^(layout.BlockSize-1)))
		piece, at := p[:n], off
		err = turns.Turn(n, func() error {
			_, err := file.WriteDirect(piece, at, false)
			return err
		})
		p, off = p[n:], off+int64(n)
	}
	if bad := turns.Wait(); err == nil {
		err = bad
	}
	return err
}

// Turns dispatches the pieces of a large unit to the device, so that the unit delays other requests
// by at most one piece. It serves one unit at a time.
type Turns interface {
	// Piece returns the maximum size of the next piece, in bytes.
	Piece() int
	// Turn runs work, which writes n bytes, in a dispatch slot. It may return while the work of
	// several calls is in flight. It returns an error if it got no slot or if earlier work failed.
	Turn(n int, work func() error) error
	// Wait waits for all work and returns the first error.
	Wait() error
}
