package lineage

import (
	"encoding/json"
	"maps"
	"slices"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
)

// List records the volumes that one tenant had in a cell at a point in time.
type List struct {
	At      time.Time `json:"at"`
	Volumes []Entry   `json:"volumes"`
	Trace
}

// Trace says how far the names in a List have been compared with the manifests.
type Trace struct {
	// Traced are the names whose manifests have been read, in order. Later archives update the list themselves.
	Traced []string `json:"traced,omitempty"`
	// HighestID is the highest ID of any volume in those manifests, in this list and in earlier ones.
	HighestID uint64 `json:"highest_id,omitempty"`
}

// HasLeftOut reports whether any of the live volumes is older than the list but missing from it, as after
// an undelete.
func (l List) HasLeftOut(live []Entry) bool {
	known := l.byID()
	return slices.ContainsFunc(live, func(e Entry) bool {
		return e.IDs[0] <= l.HighestID && !slices.ContainsFunc(e.IDs, func(id uint64) bool { return known[id].IDs != nil })
	})
}

// Entry is a volume of a List.
type Entry struct {
	IDs []uint64 `json:"ids"` // in order
	// Name is empty unless the store has had archives under one of the volume's names, so that the store
	// does not reveal the names of other volumes.
	Name   string   `json:"name,omitempty"`
	Former []string `json:"former_names,omitempty"`
}

// Encode returns the list's object.
func (l List) Encode() []byte {
	p, _ := json.Marshal(l) // all its types can be encoded
	return p
}

// DecodeList is the inverse of Encode. Error: Corrupt.
func DecodeList(p []byte) (List, error) {
	var l List
	invalid := func(name string) bool { return layout.CheckName("", name) != nil }
	malformed := json.Unmarshal(p, &l) != nil || l.At.IsZero() || slices.ContainsFunc(l.Volumes, func(e Entry) bool {
		return e.Name != "" && invalid(e.Name) || slices.ContainsFunc(e.Former, invalid)
	})
	if malformed {
		return List{}, errs.New(errs.Corrupt, "", "the list of volumes is malformed").
			WithHint("the cell writes it again with the tenant's next archive; if the cell is gone, delete the object")
	}
	return l, nil
}

func (l List) byID() map[uint64]Entry {
	entries := map[uint64]Entry{}
	for _, e := range l.Volumes {
		for _, id := range e.IDs {
			entries[id] = e
		}
	}
	return entries
}

// Has reports whether the list has the volume with the given ID under the given name.
func (l List) Has(id uint64, name string) bool {
	return slices.ContainsFunc(l.Volumes, func(e Entry) bool { return e.Name == name && slices.Contains(e.IDs, id) })
}

// FormerNames returns the earlier names of the volume that now has the given name.
func (l List) FormerNames(name string) []string {
	if i := slices.IndexFunc(l.Volumes, func(e Entry) bool { return e.Name == name }); i >= 0 {
		return l.Volumes[i].Former
	}
	return nil
}

// Next returns the entries that replace those of l, and whether they differ. live has the IDs and names of the volumes
// that exist now, with any names that their manifests show, and archived has the names under which the
// store has archives.
func (l List) Next(live []Entry, archived map[string]bool) (next []Entry, changed bool) {
	known := l.byID()
	for _, e := range live {
		var was Entry
		for _, id := range e.IDs {
			if found, ok := known[id]; ok {
				was = found
			}
		}
		names := slices.Concat(was.Former, []string{was.Name}, e.Former)
		e.Former = nil
		for _, name := range names {
			if archived[name] && name != e.Name && !slices.Contains(e.Former, name) {
				e.Former = append(e.Former, name)
			}
		}
		if !archived[e.Name] && len(e.Former) == 0 {
			e.Name = ""
		}
		next = append(next, e)
	}
	same := slices.EqualFunc(next, l.Volumes, func(a, b Entry) bool {
		return a.Name == b.Name && slices.Equal(a.IDs, b.IDs) && slices.Equal(a.Former, b.Former)
	})
	return next, !same || l.At.IsZero()
}

// Directories returns a name, and then the former names of the volume that has it. lists is keyed by cell ID.
func Directories(name string, lists map[string]List) []string {
	directories := []string{name}
	for _, cell := range slices.Sorted(maps.Keys(lists)) {
		for _, former := range lists[cell].FormerNames(name) {
			if !slices.Contains(directories, former) {
				directories = append(directories, former)
			}
		}
	}
	return directories
}
