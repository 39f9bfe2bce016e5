package csi

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"strake/client"
	"strake/internal/errs"
)

// recordKey is the annotation with a volume's record. A snapshot's key has @NAME appended.
const recordKey = "csi"

// record is what the driver stores about a CSI volume, as JSON. The zero value is not stored.
type record struct {
	Name    string  `json:"name,omitempty"`   // in CreateVolume; "" if an administrator provisioned it
	Source  string  `json:"source,omitempty"` // the ID of the snapshot or volume that it was created from
	Service service `json:"service,omitzero"`
	// Overcommit lets the volume grow beyond the cell's capacity.
	Overcommit bool `json:"overcommit,omitempty"`
	// Adopted marks a volume that the driver did not create, once it has been published.
	Adopted bool `json:"adopted,omitempty"`
	// Deleted hides a volume that is kept only because it has snapshots.
	Deleted bool `json:"deleted,omitempty"`

	// Shared marks a file system that is published.
	Shared bool `json:"shared,omitempty"`

	Nodes    []string `json:"nodes,omitempty"` // the nodes that it is published to
	ReadOnly bool     `json:"read_only,omitempty"`
	// Active is the service of the current publication. Its class stays until the last node
	// is unpublished, because an attached device can't change its class.
	Active service `json:"active,omitzero"`
	// Fencing says that the writer was unpublished, and may not be fenced yet.
	Fencing bool `json:"fencing,omitempty"`
}

// records reads and changes the records in a cell.
type records struct{ cell *client.Cell }

func keyOf(v id) string { return strings.TrimSuffix(recordKey+"@"+v.Snapshot, "@") }

func decodeRecord(v id, text string) (r record, err error) {
	if text != "" {
		err = json.Unmarshal([]byte(text), &r)
	}
	return r, errs.As(err, errs.Corrupt, "read the CSI record of %s", v)
}

// stored returns a record, even if its volume is deleted. Error: NotFound.
func (s records) stored(ctx context.Context, v id) (record, error) {
	text, err := s.cell.Annotation(ctx, v.volume(), keyOf(v))
	if err != nil {
		return record{}, err
	}
	return decodeRecord(v, text)
}

// live returns the record of a CSI volume that exists. Error: NotFound.
func (s records) live(ctx context.Context, v id) (record, error) {
	r, err := s.stored(ctx, v)
	switch {
	case err != nil:
	case r.Deleted:
		err = errs.New(errs.NotFound, "", "volume %s is deleted; only its snapshots remain", v)
	case v.Snapshot != "":
		_, err = s.cell.Snapshot(ctx, v.String())
	}
	return r, err
}

// update stores a record after change has modified it, and retries if another controller has changed the
// record in the meantime.
func (s records) update(ctx context.Context, v id, change func(*record) error) (record, error) {
	for {
		old, err := s.cell.Annotation(ctx, v.volume(), keyOf(v))
		if err != nil {
			return record{}, err
		}
		r, err := decodeRecord(v, old)
		if err == nil {
			err = change(&r)
		}
		if err != nil {
			return r, err
		}
		text, err := json.Marshal(r)
		if string(text) == "{}" {
			text = nil
		}
		if err != nil || string(text) == old {
			return r, err
		}
		if err := s.cell.SetAnnotation(ctx, v.volume(), keyOf(v), old, string(text)); errs.KindOf(err) != errs.Conflict {
			return r, err
		}
	}
}

// entry is a record with its ID.
type entry struct {
	id id
	record
}

// all returns every record, sorted by ID. It leaves out annotations that are not valid
// records, so that one tenant's mistake can't stop the work for all.
func (s records) all(ctx context.Context) ([]entry, error) {
	annotations, err := s.cell.Annotations(ctx, recordKey)
	var list []entry
	for _, a := range annotations {
		v, idErr := parseID(a.Volume + strings.TrimPrefix(a.Name, recordKey))
		r, recordErr := decodeRecord(v, a.Value)
		if idErr == nil && recordErr == nil && a.Name == keyOf(v) {
			list = append(list, entry{v, r})
		}
	}
	slices.SortFunc(list, func(a, b entry) int { return strings.Compare(a.id.String(), b.id.String()) })
	return list, err
}
