package state

import (
	"encoding/binary"
	"io"
)

// SkipSnapshot reads exactly one snapshot from r, by the lengths of its frames. It
// verifies nothing else. Errors: Corrupt, and the reader's own.
func SkipSnapshot(r io.Reader) error {
	const fileHeader, frameSum = 16, 4
	if _, err := io.CopyN(io.Discard, r, fileHeader); err != nil {
		return err
	}
	for head := [frameHeader]byte{}; head[0] != sectionEnd; {
		if _, err := io.ReadFull(r, head[:]); err != nil {
			return err
		}
		n := int64(binary.LittleEndian.Uint32(head[4:]))
		if n == 0 || n > maxFrame {
			return corrupt("frame of section %d with %d bytes", head[0], n)
		}
		if _, err := io.CopyN(io.Discard, r, n+frameSum); err != nil {
			return err
		}
	}
	return nil
}
