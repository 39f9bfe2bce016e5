package datafile

import "strake/internal/layout"

// WriteUnit writes a large unit piece by piece. What was written of a unit that
// fails is taken back, since the bytes that no stripe covers read as zeros;
// should that fail too, the next unit at this place covers them.
func WriteUnit(file *File, p []byte, off int64, turns Turns) error {
	err := WritePieces(file, p, off, turns)
	if err != nil {
		_ = file.PunchHole(off, int64(len(p)))
	}
	return err
}

// WritePieces writes p at off, each piece in its turn; without turns, at once. No
// piece is being written any more when it returns.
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

// Turns gives a large unit its turns at the device, so that no unit stands before
// others for longer than a piece takes. Used by one unit at a time.
type Turns interface {
	// Piece is how many bytes the next piece should have at most.
	Piece() int
	// Turn runs work on n bytes when its turn has come, or has it run: it may return
	// while work of several calls is in flight. The error is that of a turn that did
	// not come, or of earlier work.
	Turn(n int, work func() error) error
	// Wait waits for all work, and gives the first error.
	Wait() error
}
