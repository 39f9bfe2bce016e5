package backup

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io"

	"strake/internal/errs"
)

// Load reads one backup from a stream whose length does not show where the backup ends, such as a pipe or a
// block device, and returns its bytes for Open. A backup does not record its length, so skipSnapshot must
// read exactly the snapshot, and fail with Corrupt if it cannot. If the backup is damaged, Load returns the
// part that it read, which Open then refuses.
func Load(from io.Reader, skipSnapshot func(io.Reader) error) ([]byte, error) {
	var kept bytes.Buffer
	err := skipBackup(io.TeeReader(from, &kept), skipSnapshot)
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) && !errors.Is(err, errs.Corrupt) {
		return nil, err
	}
	return kept.Bytes(), nil
}

func skipBackup(r io.Reader, skipSnapshot func(io.Reader) error) error {
	var h [fixed]byte
	if _, err := io.ReadFull(r, h[:]); err != nil {
		return err
	}
	if n := binary.LittleEndian.Uint32(h[12:]); string(h[:8]) == magic && binary.LittleEndian.Uint32(h[8:]) == Version && n <= maxAbout {
		if _, err := io.CopyN(io.Discard, r, int64(n)); err != nil {
			return err
		}
		if err := skipSnapshot(r); err != nil {
			return err
		}
	}
	_, err := io.CopyN(io.Discard, r, sha256.Size)
	return err
}
