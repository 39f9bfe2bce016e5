package format

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
)

// Version is the newest version of the format. A manifest uses the lowest version that it can: version 2 adds file
// systems, and version 3 adds compression and encryption.
const Version = 3

// The address space of an image is divided into pages, leaves, chunks and blocks. The sizes are frozen.
const (
	BlockBytes  = layout.BlockSize
	ChunkBlocks = 2048
	ChunkBytes  = ChunkBlocks * BlockBytes
	LeafBytes   = 256 << 20 // a leaf of the content digest
	PageBytes   = 16 << 30

	// MaxDocumentBytes limits a manifest or a page.
	MaxDocumentBytes = 64 << 20
)

// Kinds of archives.
const (
	KindSnapshot   = "snapshot"
	KindTag        = "tag"
	KindCheckpoint = "checkpoint"
)

// IDPattern matches the ID of a manifest: a generation, a random number, and a mark if it is a hold.
const IDPattern = `[0-9]{10}-[0-9a-f]{16}(?:-hold)?`

var validID = regexp.MustCompile(`^` + IDPattern + `$`)

// IsID reports whether a text is the ID of a manifest.
func IsID(text string) bool { return validID.MatchString(text) }

// Hash is a SHA-256, in hexadecimal in JSON.
type Hash [sha256.Size]byte

// String returns the hash in hexadecimal.
func (h Hash) String() string { return hex.EncodeToString(h[:]) }

// MarshalText implements encoding.TextMarshaler.
func (h Hash) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, h[:]), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (h *Hash) UnmarshalText(text []byte) error {
	if len(text) != 2*len(h) {
		return hex.ErrLength
	}
	_, err := hex.Decode(h[:], text)
	return err
}

// Ref names a page or a layer: the ID of the archive that uploaded it, and its hash.
type Ref struct {
	Upload string `json:"upload"`
	SHA256 Hash   `json:"sha256"`
}

// Manifest describes an archive. A draft has the same form, and lists the objects that the unfinished
// archive may end up referring to.
type Manifest struct {
	ID         string      `json:"id"`
	Name       string      `json:"name,omitempty"` // [tenant/]volume@snapshot
	Kind       string      `json:"kind,omitempty"`
	TakenAt    time.Time   `json:"taken_at,omitzero"` // when the snapshot was taken
	CreatedAt  time.Time   `json:"created_at,omitzero"`
	Origin     Origin      `json:"origin,omitzero"`
	Images     []Image     `json:"images,omitempty"`
	Checkpoint *Checkpoint `json:"checkpoint,omitempty"`
	FileSystem *FileSystem `json:"file_system,omitempty"`
	Hold       *Hold       `json:"hold,omitempty"`
	Resumes    []string    `json:"resumes,omitempty"` // in a draft: the earlier uploads that it may reuse
	Aborted    bool        `json:"aborted,omitempty"` // not an archive, but a marker that keeps its draft from becoming one
	// ByPolicy marks the archive of a checkpoint that a policy's retention may remove.
	ByPolicy bool `json:"by_policy,omitempty"`
	// Policy is the name of the policy that created the archive, and Manual says that no policy did. An archive from
	// before release 0.4.0 has neither.
	Policy string `json:"policy,omitempty"`
	Manual bool   `json:"manual,omitempty"`
	// SourceName is the name of the snapshot or tag in its cell, after the @. Releases before 0.5.0 did not record it.
	SourceName string `json:"source_name,omitempty"`
	// Setback is subtracted from the snapshot's ID to order the archives. It is set for an old version that has reached its cell
	// after a newer one, as in a restore.
	Setback uint64 `json:"setback,omitempty"`
	// Settings holds the settings of the volume, its tenant and its policy.
	Settings json.RawMessage `json:"settings,omitempty"`
	// Encrypted holds the settings and the images' digests, if the images have a key.
	Encrypted []byte `json:"encrypted,omitempty"`
}

// Key returns the ID of the key that the archive is encrypted with, or "".
func (m *Manifest) Key() string {
	if len(m.Images) == 0 {
		return ""
	}
	return m.Images[0].Key
}

// Origin identifies the snapshot that an archive was created from, because names can be reused.
type Origin struct {
	Cell     string `json:"cell"`
	Volume   uint64 `json:"volume"`
	Snapshot uint64 `json:"snapshot"`
	// Oldest is the lowest ID that the volume still had. It links the IDs before and after a rollback.
	Oldest uint64 `json:"oldest_volume,omitempty"`
	// Family is the volume's first ID, which never changes. Releases before 0.4.0 did not record it.
	Family uint64 `json:"family,omitempty"`
}

// Image is the content of one snapshot.
type Image struct {
	Size    int64     `json:"size_bytes"`
	Content int64     `json:"content_bytes"` // the bytes in non-zero blocks
	Digest  Hash      `json:"digest"`        // the version 2 content digest
	Pages   []PageRef `json:"pages,omitempty"`
	// DataVolume is the number of a file system's data volume. The first image is the file system's index,
	// and has no number.
	DataVolume uint64 `json:"data_volume,omitempty"`
	Key        string `json:"key,omitempty"`    // the ID of the key of all its objects
	Framed     bool   `json:"framed,omitempty"` // some of its layers have frames
}

// PageRef names the page that starts at Offset.
type PageRef struct {
	Offset int64 `json:"offset"`
	Ref
}

// Checkpoint describes a checkpoint. Image 0 holds its metadata, and image N+1 the data of rank N.
type Checkpoint struct {
	Step           int64   `json:"step"`
	MetadataOffset int64   `json:"metadata_offset"`
	MetadataBytes  int64   `json:"metadata_bytes"`
	RankBytes      []int64 `json:"rank_bytes"`
}

// StepName returns the name of the archive of a checkpoint, after the @.
func StepName(step int64) string { return fmt.Sprintf("step-%d", step) }

// FileSystem marks the snapshot of a file system.
type FileSystem struct {
	Size int64 `json:"size_bytes"`
}

// Hold says that a cell may have evicted a tag to this archive.
type Hold struct {
	Cell  string `json:"cell"`
	Tag   uint64 `json:"tag"`
	Epoch uint64 `json:"epoch"`
}

// envelope carries a manifest with its version and checksum.
type envelope struct {
	Version int             `json:"strake_archive"`
	SHA256  Hash            `json:"sha256"`
	Body    json.RawMessage `json:"manifest"`
}

// Encode returns the manifest's object. Error: TooLarge.
func (m *Manifest) Encode() ([]byte, error) {
	body, err := json.Marshal(m)
	if err != nil {
		return nil, err
	}
	p, err := json.Marshal(envelope{m.version(), sha256.Sum256(body), body})
	if len(p) > MaxDocumentBytes {
		return nil, errs.New(errs.TooLarge, "", "the manifest exceeds %s", layout.SizeText(MaxDocumentBytes))
	}
	return p, err
}

func (m *Manifest) version() int {
	if slices.ContainsFunc(m.Images, func(image Image) bool { return image.Framed || image.Key != "" }) {
		return 3
	}
	if m.FileSystem != nil {
		return 2
	}
	return 1
}

// DecodeManifest decodes a manifest or a draft. Errors: Corrupt, Version.
func DecodeManifest(p []byte) (*Manifest, error) {
	var version struct {
		N int `json:"strake_archive"`
	}
	if json.Unmarshal(p, &version) == nil && version.N > Version {
		return nil, errs.New(errs.Version, "", "it has format version %d; this program reads version %d", version.N, Version).WithHint("upgrade strake")
	}
	var e envelope
	if json.Unmarshal(p, &e) != nil || sha256.Sum256(e.Body) != e.SHA256 {
		return nil, corruptManifest("is truncated, or does not match its SHA-256")
	}
	m := &Manifest{}
	if json.Unmarshal(e.Body, m) != nil || e.Version != m.version() || !m.valid() {
		return nil, corruptManifest("is malformed")
	}
	return m, nil
}

func (m *Manifest) valid() bool {
	for _, image := range m.Images {
		if image.Size < 0 || image.Size > layout.MaxVolumeBytes || image.Size%BlockBytes != 0 || image.Key != m.Key() {
			return false
		}
		pages := ascending{end: image.Size, step: PageBytes}
		for _, p := range image.Pages {
			if !pages.next(p.Offset) || !IsID(p.Upload) {
				return false
			}
		}
	}
	if m.FileSystem != nil {
		return m.Kind == KindSnapshot && len(m.Images) > 0 && m.Checkpoint == nil
	}
	switch m.Kind {
	case "": // a draft, or the mark of an aborted one
		return true
	case KindCheckpoint:
		return m.Checkpoint != nil && m.Checkpoint.fits(m.Images)
	}
	return (m.Kind == KindSnapshot || m.Kind == KindTag) && len(m.Images) == 1 && m.Checkpoint == nil
}

func (c *Checkpoint) fits(images []Image) bool {
	if len(images) != len(c.RankBytes)+1 || c.MetadataOffset < 0 || c.MetadataBytes < 0 || c.MetadataOffset > images[0].Size ||
		c.MetadataBytes > images[0].Size-c.MetadataOffset {
		return false
	}
	for rank, n := range c.RankBytes {
		if n < 0 || n > images[rank+1].Size {
			return false
		}
	}
	return true
}

// ascending checks that offsets are multiples of step that rise from start and stay below end.
type ascending struct{ start, end, step int64 }

func (a *ascending) next(offset int64) bool {
	ok := offset >= a.start && offset < a.end && offset%a.step == 0
	a.start = offset + a.step
	return ok
}

const repairHint = "if the snapshot is still on flash, repair the archive with `strake archive create --full`; "

// Corrupt returns the error for a damaged archive.
func Corrupt(format string, args ...any) error {
	return errs.New(errs.Corrupt, "", format, args...).
		WithHint(repairHint + "otherwise use another archive, or restore what is intact with `strake archive restore --salvage`")
}

// corruptManifest does not suggest a salvage, which needs the manifest.
func corruptManifest(fault string) error {
	return errs.New(errs.Corrupt, "", "the manifest %s", fault).
		WithHint(repairHint + "otherwise recover the manifest from the bucket's versions or a replica, or use another archive")
}
