package quota

import "strake/files"

// limits bound the bytes and the names of an account. 0 is no limit.
type limits struct{ bytes, names uint64 }

// SetProject adds the quota of a directory, or changes its limits.
func (b *Books) SetProject(id files.Project, bytes, names uint64) {
	b.projects[id] = limits{bytes, names}
}

// RemoveProject removes the quota of a directory. Its account lasts as long as files have its label.
func (b *Books) RemoveProject(id files.Project) { delete(b.projects, id) }

// HasProject reports whether a label belongs to a quota.
func (b *Books) HasProject(id files.Project) bool {
	_, exists := b.projects[id]
	return exists
}

// UnusedProject returns the lowest ID that neither a quota nor a file has.
func (b *Books) UnusedProject() files.Project {
	id := files.Project(1)
	for b.HasProject(id) || b.used[ProjectAccount(id)] != (usage{}) {
		id++
	}
	return id
}
