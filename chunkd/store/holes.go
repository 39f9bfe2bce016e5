package store

import (
	"slices"

	"strake/chunkd/format"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/vfs"
	"strake/proto/stripe"
)

// verify checks every block of the unit but its holes against the header.
func (u *Unit) verify(v *format.View) error {
	if len(u.Holes) == 0 || len(u.Payload) != int(v.Unit) {
		return v.Verify(u.Payload)
	}
	for i := range len(u.Payload) / layout.BlockSize {
		if !slices.Contains(u.Holes, i) && stripe.BlockCRC(u.Payload[i*layout.BlockSize:][:layout.BlockSize]) != v.BlockCRC(i) {
			return errs.New(errs.Corrupt, "", "block %d of the unit: checksum mismatch", i)
		}
	}
	return nil
}

// write writes the unit around its holes. In a new shard a hole reads as zeros, and the lost
// block may have had the checksum of zeros: such a hole is filled with something else.
func (u *Unit) write(file *handle, v *format.View, isNew bool, turns Turns) error {
	from := 0
	for _, hole := range u.Holes {
		to := hole * layout.BlockSize
		if from < to {
			if err := writePieces(file, u.Payload[from:to], int64(v.Offset)+int64(from), turns); err != nil {
				return err
			}
		}
		from = to + layout.BlockSize
		if filler := vfs.AlignedBytes(layout.BlockSize); isNew && stripe.BlockCRC(filler) == v.BlockCRC(hole) {
			filler[0] = 1 // a CRC detects every single flipped bit
			if err := writePieces(file, filler, int64(v.Offset)+int64(to), turns); err != nil {
				return err
			}
		}
	}
	if from == len(u.Payload) {
		return nil
	}
	return writePieces(file, u.Payload[from:], int64(v.Offset)+int64(from), turns)
}
