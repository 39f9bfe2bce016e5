package burst

import (
	"encoding/json"
	"hash/crc32"

	"github.com/zeebo/xxh3"

	"strake/internal/errs"
)

const (
	// version is the format version of a part's record.
	version = 1
	// maxExtentBytes is the most that one checksum covers.
	maxExtentBytes = 8 << 20
	// maxExtents limits the ranges of one part.
	maxExtents = 1 << 20
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ID names a part.
type ID struct {
	Tenant string `json:"tenant"` // the tenant that wrote it; empty for the agent's own rights
	Save   string `json:"save"`
	Rank   int    `json:"rank"`
}

// record describes a part.
type record struct {
	Version int `json:"version"`
	ID
	Size    int64    `json:"size"`
	Extents []extent `json:"extents"` // sorted and disjoint
}

// extent is a range that was written.
type extent struct {
	Offset int64  `json:"offset"`
	Length int64  `json:"length"`
	CRC    uint32 `json:"crc32c"`
	// Hash detects swapped blocks that each end in their own CRC32C, which the CRC cannot detect. It is
	// optional, and older programs ignore it.
	Hash uint64 `json:"xxh3,omitempty"`
}

func extentOf(data []byte, offset int64) extent {
	return extent{offset, int64(len(data)), crc32.Checksum(data, castagnoli), xxh3.Hash(data)}
}

// matches reports whether data is what was written.
func (x extent) matches(data []byte) bool {
	return crc32.Checksum(data, castagnoli) == x.CRC && (x.Hash == 0 || xxh3.Hash(data) == x.Hash)
}

// envelope is the content of N.json.
type envelope struct {
	CRC    uint32          `json:"crc32c"`
	Record json.RawMessage `json:"record"`
}

func (r *record) encode() ([]byte, error) {
	body, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	return json.Marshal(envelope{crc32.Checksum(body, castagnoli), body})
}

// decodeRecord returns Corrupt or Version for text that it cannot use.
func decodeRecord(text []byte) (r record, err error) {
	const op = "read the record of a buffered checkpoint"
	var e envelope
	if json.Unmarshal(text, &e) != nil || crc32.Checksum(e.Record, castagnoli) != e.CRC || json.Unmarshal(e.Record, &r) != nil {
		return r, errs.New(errs.Corrupt, op, "it does not match its checksum")
	}
	if r.Version != version {
		return r, errs.New(errs.Version, op, "it has version %d, and this program reads %d", r.Version, version).
			WithHint("drain the buffer with the release that wrote it")
	}
	var end int64
	for _, x := range r.Extents {
		if x.Offset < end || x.Length <= 0 || x.Length > maxExtentBytes || x.Offset > r.Size || x.Length > r.Size-x.Offset {
			return r, errs.New(errs.Corrupt, op, "invalid range of %d bytes at %d", x.Length, x.Offset)
		}
		end = x.Offset + x.Length
	}
	if r.Size <= 0 {
		return r, errs.New(errs.Corrupt, op, "invalid size %d", r.Size)
	}
	return r, nil
}
