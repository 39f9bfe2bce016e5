package checkpoint

import (
	"encoding/binary"
	"encoding/json"
	"hash/crc32"
	"io"
	"time"

	"strake/client"
)

// A manifest volume starts with these bytes. Integers are little-endian.
//
//	0          8         12         16        20          20+n
//	| STRKCKPT | version | length n | CRC32C  | JSON body | the application's metadata
//
// The checksum covers the body, which is a Manifest. Readers ignore unknown fields.
const (
	// Version is the version of the manifest format.
	Version = 1

	magic        = "STRKCKPT"
	headerBytes  = 20
	maxBodyBytes = 128 << 20 // enough for MaxRanks
)

// Manifest describes a published checkpoint.
type Manifest struct {
	Run           string    `json:"run"` // [tenant/]run
	Step          int64     `json:"step"`
	ID            string    `json:"id"`
	CreatedAt     time.Time `json:"created_at"`
	MetadataBytes int64     `json:"metadata_bytes"`
	Ranks         []Rank    `json:"ranks"`          // indexed by rank
	Keep          int       `json:"keep,omitempty"` // how many checkpoints remain once a buffered save is published; 0 means all
	Job           string    `json:"job,omitempty"`
}

// Rank is the data that one rank saved.
type Rank struct {
	Snapshot string `json:"snapshot,omitempty"` // empty if the rank saved nothing
	Bytes    int64  `json:"bytes"`
}

// Info summarizes a published checkpoint.
type Info struct {
	Run       string    `json:"run"`
	Step      int64     `json:"step"`
	ID        string    `json:"id"`
	CreatedAt time.Time `json:"created_at"`
	Ranks     int       `json:"ranks"`
	Bytes     int64     `json:"bytes"`          // the total over all ranks, without parity
	Job       string    `json:"job,omitempty"`  // the job that saved it
	Held      bool      `json:"held,omitempty"` // set only by List
	// Problem says why the checkpoint cannot be read now. Only List sets it. If even the manifest is unreadable,
	// Ranks, Bytes, Job and CreatedAt are zero, and a long name in Run may be abbreviated.
	Problem string `json:"problem,omitempty"`
}

// Info returns the manifest's summary.
func (m *Manifest) Info() Info {
	info := Info{Run: m.Run, Step: m.Step, ID: m.ID, CreatedAt: m.CreatedAt, Ranks: len(m.Ranks), Job: m.Job}
	for _, r := range m.Ranks {
		info.Bytes += r.Bytes
	}
	return info
}

func checksum(p []byte) uint32 { return crc32.Checksum(p, crc32.MakeTable(crc32.Castagnoli)) }

// encode returns the header and the body.
func (m *Manifest) encode() ([]byte, error) {
	body, err := json.Marshal(m)
	if err != nil {
		return nil, err
	}
	p := binary.LittleEndian.AppendUint32([]byte(magic), Version)
	p = binary.LittleEndian.AppendUint32(p, uint32(len(body)))
	p = binary.LittleEndian.AppendUint32(p, checksum(body))
	return append(p, body...), nil
}

// decodeManifest reads a manifest, and returns it with the offset of the metadata.
func decodeManifest(r io.ReaderAt) (m Manifest, metadataAt int64, err error) {
	corrupt := func(why string) (Manifest, int64, error) {
		return Manifest{}, 0, client.NewError(client.ErrCorrupt, "read manifest", "%s", why).WithHint("load another step")
	}
	header, err := io.ReadAll(io.NewSectionReader(r, 0, headerBytes))
	if err != nil {
		return m, 0, err
	}
	if len(header) < headerBytes || string(header[:len(magic)]) != magic {
		return corrupt("the volume holds no checkpoint manifest")
	}
	if v := binary.LittleEndian.Uint32(header[8:]); v != Version {
		return m, 0, client.NewError(client.ErrVersion, "read manifest", "format version %d; this program reads version %d", v, Version).
			WithHint("upgrade strake on this node")
	}
	n := int64(binary.LittleEndian.Uint32(header[12:]))
	if n > maxBodyBytes {
		return corrupt("its length is out of range")
	}
	body, err := io.ReadAll(io.NewSectionReader(r, headerBytes, n))
	if err != nil {
		return m, 0, err
	}
	if int64(len(body)) != n || checksum(body) != binary.LittleEndian.Uint32(header[16:]) {
		return corrupt("its checksum does not match")
	}
	if json.Unmarshal(body, &m) != nil || !m.valid() {
		return corrupt("its body is invalid")
	}
	return m, headerBytes + n, nil
}

func (m *Manifest) valid() bool {
	for _, r := range m.Ranks {
		if r.Bytes < 0 || (r.Bytes > 0) != (r.Snapshot != "") {
			return false
		}
	}
	return m.Step >= 0 && m.MetadataBytes >= 0 && m.MetadataBytes <= MaxMetadataBytes && len(m.Ranks) > 0
}
