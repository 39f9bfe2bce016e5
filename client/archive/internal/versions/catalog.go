package versions

import (
	"encoding/json"
	"slices"
	"time"

	"strake/client/archive/internal/format"
	"strake/internal/errs"
	"strake/internal/layout"
)

// Catalog says which versions a cell had under one name, as a volume and as a run. It has no digests, and only names that the
// store has seen, so it needs no encryption. The zero value is an empty catalog.
type Catalog struct {
	Cell   string    `json:"cell"`
	At     time.Time `json:"at"`
	Last   Manifest  `json:"last,omitzero"` // the manifest that was written last
	Volume Volume    `json:"volume,omitzero"`
	Run    Run       `json:"run,omitzero"`
}

// Manifest names a manifest in the catalog's directory.
type Manifest struct {
	ID   string `json:"id"`
	Name string `json:"name"`
}

// Volume lists a volume's tags. Any unlisted tag whose ID is at most Highest has been removed.
type Volume struct {
	IDs     []uint64 `json:"ids"`
	Highest uint64   `json:"highest"`
	Tags    []Tag    `json:"tags,omitempty"`
}

// Tag is a tag that the cell has.
type Tag struct {
	ID      uint64 `json:"id"`
	Evicted bool   `json:"evicted,omitempty"`
	// Name is set once the archives that may have that name have been compared with the tag.
	Name string `json:"name,omitempty"`
	// Archive is the version whose archive has the tag's name and data, if there is one. For a restored
	// tag, this is the original version and not the tag itself.
	Archive ID `json:"archive,omitzero"`
}

// Run lists the checkpoints of a run that have archives. Any unlisted checkpoint whose ID is at most
// Highest has been removed.
type Run struct {
	Highest uint64 `json:"highest"`
	Saves   []Save `json:"saves,omitempty"`
}

// Save is a checkpoint that the cell has.
type Save struct {
	Step    int64     `json:"step"`
	TakenAt time.Time `json:"taken_at"`
	Held    bool      `json:"held,omitempty"`
	Latest  bool      `json:"latest,omitempty"` // jobs resume from it
}

// Encode returns the catalog's object.
func (c Catalog) Encode() []byte {
	p, _ := json.Marshal(c) // All its types can be encoded.
	return p
}

// DecodeCatalog is the inverse of Encode. Error: Corrupt.
func DecodeCatalog(p []byte) (Catalog, error) {
	var c Catalog
	hasBadName := func(t Tag) bool { return t.Name != "" && layout.CheckName("", t.Name) != nil }
	if json.Unmarshal(p, &c) != nil || c.Cell == "" || c.Last.ID != "" && !format.IsID(c.Last.ID) || slices.ContainsFunc(c.Volume.Tags, hasBadName) {
		return Catalog{}, errs.New(errs.Corrupt, "", "the catalog of versions is malformed")
	}
	return c, nil
}

// describes reports whether an archive belongs to the catalog's volume.
func (c Catalog) describes(a Archive) bool {
	o := a.Origin
	return o.Cell == c.Cell && slices.ContainsFunc(c.Volume.IDs, func(id uint64) bool { return id == o.Volume || id == o.Oldest || id == o.Family })
}

// predates reports whether a version is too new for the catalog to know it.
func (c Catalog) predates(a Archive) bool {
	switch {
	case a.Origin.Cell != c.Cell:
		return !a.CreatedAt.Before(c.At)
	case a.Kind == format.KindCheckpoint:
		return a.Origin.Snapshot > c.Run.Highest
	}
	return a.Origin.Snapshot > c.Volume.Highest
}
