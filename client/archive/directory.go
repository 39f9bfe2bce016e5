package archive

import (
	"context"
	"fmt"
	"slices"

	"strake/client/archive/internal/repo"
	"strake/client/archive/internal/versions"
	"strake/internal/layout"
)

// directory holds the archives that were made under one volume's name, or only those that a given snapshot
// name could refer to. An archive's stored name is the one that it was created under. Its listed name
// differs from that if a later snapshot or tag with other data has reused the name (see package versions).
type directory struct {
	name    layout.VolumeName
	stored  []string                 // the archives, in the order of their first records
	records map[string][]repo.Record // by stored name; an eviction's hold, or a concurrent archiver, adds a record
	// summaries and versions describe the complete archives, in the same order.
	summaries []versions.Archive
	versions  []versions.Version
}

// readDirectory reads all archives of a volume, or those that concern a snapshot's name.
func (s *Store) readDirectory(ctx context.Context, n layout.VolumeName) (*directory, error) {
	records, err := s.repo(n).Select(ctx, func(r repo.Root) bool {
		return n.Snapshot == "" || versions.Stem(r.Snapshot) == versions.Stem(n.Snapshot)
	})
	if err != nil {
		return nil, err
	}
	d := &directory{name: n, records: map[string][]repo.Record{}}
	for _, r := range records {
		if d.records[r.Stored()] == nil {
			d.stored = append(d.stored, r.Stored())
		}
		d.records[r.Stored()] = append(d.records[r.Stored()], r)
	}
	for _, stored := range d.stored {
		if r := d.record(stored); isComplete(r) {
			a, err := s.root().Summarize(ctx, n, r)
			if err != nil {
				return nil, err
			}
			d.summaries, d.versions = append(d.summaries, a), append(d.versions, versions.Version{Archive: a})
		}
	}
	if len(d.versions) == 0 {
		return d, nil
	}
	catalog, err := s.root().Catalog(ctx, n)
	versions.ResolveDirectory(d.versions, catalog)
	return d, err
}

// record returns the record that best describes an archive: the newest complete one, or else an unreadable
// one, or else a draft.
func (d *directory) record(stored string) (best repo.Record) {
	for i, r := range d.records[stored] {
		if i == 0 || isComplete(r) || best.Draft {
			best = r
		}
	}
	return best
}

// resolveListed resolves a name as listings and removals use it, and returns the archive's stored name.
func (d *directory) resolveListed(name string) string {
	if i := versions.Filed(d.versions, name); i >= 0 && d.records[name] == nil {
		return d.versions[i].Stored
	}
	return name
}

// resolveForRead resolves a name as reads use it, and returns the version. If no complete archive has the
// name, only Stored is set.
func (d *directory) resolveForRead(name string) versions.Version {
	i := versions.Meant(d.versions, name)
	if i < 0 || d.records[name] != nil && d.versions[i].Stored != name && d.versions[i].Source != name {
		return versions.Version{Archive: versions.Archive{Stored: name}}
	}
	return d.versions[i]
}

// list describes all archives, or those that a name resolves to.
func (d *directory) list(name string) (list []Info) {
	wanted, position := d.stored, map[string]int{}
	if name != "" {
		wanted = slices.DeleteFunc(slices.Compact([]string{d.resolveListed(name), d.resolveForRead(name).Stored}), func(stored string) bool { return d.records[stored] == nil })
	}
	for i, v := range d.versions {
		position[v.Stored] = i
	}
	for _, stored := range wanted {
		a := infoOf(d.name, d.record(stored))
		a.Evicted = slices.ContainsFunc(d.records[stored], func(r repo.Record) bool { return r.IsHold() && !r.Draft })
		if i, ok := position[stored]; ok {
			v := d.versions[i]
			a.Name, a.summary, a.version = headOf(d.name)+"@"+v.Listed, d.summaries[i], v
			if v.Name == v.Source && v.Name != v.Listed {
				a.RestoresAs = v.Name
			}
		}
		list = append(list, a)
	}
	if name == "" {
		inOrderTaken(list)
	}
	return list
}

// match is the archive that a name resolves to.
type match struct {
	repo.Record
	// name is the requested name, unless isReplaced is set. In that case the source cell has reused the
	// requested name for a version that has no readable archive, and name is the earlier version's own.
	name       layout.VolumeName
	isReplaced bool
	warning    string
}

func (m match) info() Info {
	info := infoOf(m.name, m.Record)
	info.Name = m.name.String()
	return info
}

// lookUp resolves a name to an archive. Everything that reads an archive for a user begins here.
func (s *Store) lookUp(ctx context.Context, name string) (match, error) {
	n, err := parseName(name)
	if err != nil {
		return match{}, err
	}
	d, err := s.readDirectory(ctx, n)
	if err != nil {
		return match{}, err
	}
	v := d.resolveForRead(n.Snapshot)
	m := match{name: n, isReplaced: v.IsReplacedAs(n.Snapshot)}
	if m.isReplaced {
		m.name.Snapshot, m.warning = v.Name, replacedWarning(n, v)
	}
	if i := slices.IndexFunc(d.versions, func(later versions.Version) bool { return later.MayReplace == n.Snapshot }); i >= 0 {
		m.warning = d.versions[i].Doubt()
	}
	m.Record, err = s.choose(d.records[v.Stored], "")
	return m, err
}

func replacedWarning(volume layout.VolumeName, v versions.Version) string {
	return fmt.Sprintf("%s@%s is an earlier version of @%s; its cell has since given that name to other data", headOf(volume), v.Name, v.Source)
}
