package journal

import (
	"context"
	"encoding/binary"
	"hash/crc32"

	"strake/files"
	"strake/internal/errs"
)

const (
	magic     = "STRAKEFS"
	headerLen = 40
	areaBytes = files.IndexVolumeBytes / 4
	logStart  = 3 * areaBytes
	// MaxBatch bounds the payload of a batch, in bytes.
	MaxBatch = 512 << 20
	// piece is the size of the reads and writes of long runs.
	piece = 4 << 20
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// record is the superblock or a batch. The package comment has its layout.
type record struct {
	version  uint32 // of the format
	position uint64
	clock    files.Clock
	payload  []byte
}

// padded returns the stored size of a record with a payload of the given length.
func padded(payload uint64) uint64 { return files.Blocks(headerLen+payload) * files.BlockSize }

func (r record) encode() []byte {
	b, le := make([]byte, padded(uint64(len(r.payload)))), binary.LittleEndian
	copy(b, magic)
	le.PutUint32(b[8:], r.version)
	le.PutUint64(b[16:], r.position)
	le.PutUint64(b[24:], uint64(r.clock))
	le.PutUint64(b[32:], uint64(len(r.payload)))
	end := headerLen + copy(b[headerLen:], r.payload)
	le.PutUint32(b[12:], crc32.Checksum(b[16:end], castagnoli))
	return b
}

// readRecord reads a record through peek, which returns the first n bytes of it. ok is false if there is none.
func readRecord(peek func(n uint64) ([]byte, error)) (r record, ok bool, err error) {
	b, err := peek(files.BlockSize)
	if err != nil || string(b[:8]) != magic {
		return r, false, err
	}
	le := binary.LittleEndian
	version := le.Uint32(b[8:])
	if version < files.FirstFormat || version > files.FormatVersion {
		return r, false, errs.New(errs.Version, "", "the file system has format version %d, and this program reads up to version %d", version, files.FormatVersion).
			WithHint("upgrade strake")
	}
	length := le.Uint64(b[32:])
	if length > MaxBatch {
		return r, false, nil
	}
	if b, err = peek(padded(length)); err != nil {
		return r, false, err
	}
	r = record{version, le.Uint64(b[16:]), files.Clock(le.Uint64(b[24:])), b[headerLen:][:length]}
	return r, le.Uint32(b[12:]) == crc32.Checksum(b[16:headerLen+length], castagnoli), nil
}

// superblock says where the checkpoint and the log are.
type superblock struct {
	logFrom uint64      // the position of the first batch after the checkpoint
	clock   files.Clock // of the checkpoint
	area    uint64      // 0 or 1
	length  uint64      // of the checkpoint, in bytes
}

func areaStart(area uint64) int64 { return int64(1+area) * areaBytes }

func (s superblock) encode(version uint32) []byte {
	le := binary.LittleEndian
	return record{version, s.logFrom, s.clock, le.AppendUint64(le.AppendUint64(nil, s.area), s.length)}.encode()
}

func readSuperblock(ctx context.Context, v Reader) (s superblock, err error) {
	block := make([]byte, files.BlockSize)
	if err := v.ReadAt(ctx, block, 0); err != nil {
		return s, err
	}
	return decodeSuperblock(block)
}

func decodeSuperblock(block []byte) (s superblock, err error) {
	if [files.BlockSize]byte(block) == [files.BlockSize]byte{} {
		return s, nil
	}
	invalid := errs.New(errs.Corrupt, "", "the index volume has no valid superblock")
	r, ok, err := readRecord(func(n uint64) ([]byte, error) {
		if n > files.BlockSize {
			return nil, invalid
		}
		return block, nil
	})
	if err != nil {
		return s, err
	}
	if ok && len(r.payload) == 16 {
		s = superblock{r.position, r.clock, binary.LittleEndian.Uint64(r.payload), binary.LittleEndian.Uint64(r.payload[8:])}
		if s.area <= 1 && s.length <= areaBytes && s.logFrom%files.BlockSize == 0 {
			return s, nil
		}
	}
	return s, invalid
}

// inRing calls f for the one or two ranges of the volume that hold n bytes of the log. skip is how many of
// the n bytes precede the range.
func inRing(position, n uint64, f func(off int64, skip, n uint64) error) error {
	for skip := uint64(0); skip < n; {
		at := (position + skip) % areaBytes
		run := min(n-skip, areaBytes-at)
		if err := f(int64(logStart+at), skip, run); err != nil {
			return err
		}
		skip += run
	}
	return nil
}
