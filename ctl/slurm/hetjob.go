package slurm

import (
	"cmp"
	"errors"
	"maps"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// A heterogeneous job consists of components, each with its own ID, hooks, prolog and epilog.
// One script starts the steps of all components, so paths must be the same in each. The components
// therefore share their directives, and one set of storage under the leader's ID.

// In the directory of a heterogeneous job:
const (
	componentsDir = "components" // a file for each component that runs on this node
	submittedFile = "submitted"  // tells this run from an earlier one with the same ID
)

// owner returns the ID that names the job's storage.
func (j Job) owner() JobID { return cmp.Or(j.Leader, j.ID) }

// mergeComponents gives each component the combined directives of all components, and the state of the most
// active one.
func mergeComponents(jobs map[JobID]Job) {
	activity := func(j Job) int {
		if j.over() {
			return 0
		}
		return 2 + slices.Index([]string{completing, suspended, running}, j.State)
	}
	wholes := map[JobID]Job{}
	for _, id := range slices.Sorted(maps.Keys(jobs)) {
		if part := jobs[id]; part.Leader != 0 {
			whole := wholes[part.Leader]
			whole.Directives = strings.TrimSpace(whole.Directives + "\n" + part.Directives)
			if activity(part) >= activity(whole) {
				whole.State = part.State
			}
			wholes[part.Leader] = whole
		}
	}
	for id, part := range jobs {
		if whole, ok := wholes[part.Leader]; ok {
			part.Directives, part.State, part.Submitted = whole.Directives, whole.State, jobs[part.Leader].Submitted
			jobs[id] = part
		}
	}
}

// lock serializes the prologs and epilogs that use one job directory. It locks the byte at offset id of a
// shared lock file.
func (n Node) lock(id JobID) (unlock func(), err error) {
	f, err := os.OpenFile(n.Dir+".lock", os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLKW, &unix.Flock_t{Type: unix.F_WRLCK, Start: int64(id), Len: 1}); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return func() { f.Close() }, nil
}

// sharedEnvironment returns the job's environment if another component has prepared it on this node.
func (n Node) sharedEnvironment(job Job) []string {
	if !slices.Equal(readLines(n.path(job.owner(), submittedFile), ""), []string{job.Submitted}) {
		return nil
	}
	return readLines(n.path(job.owner(), environmentFile), exportPrefix)
}

// join records that a component uses its leader's directory, and creates a symlink from the component's ID
// to that directory.
func (n Node) join(job Job) error {
	if job.Leader == 0 {
		return nil
	}
	err := errors.Join(makeDirs(n.path(job.Leader, componentsDir)), writeLines(n.path(job.Leader, submittedFile), "", []string{job.Submitted}),
		os.WriteFile(n.path(job.Leader, componentsDir, job.ID.String()), nil, 0o600))
	if err != nil || job.ID == job.Leader {
		return err
	}
	return os.Symlink(job.Leader.String(), n.path(job.ID))
}

// leave undoes join, and reports whether no component is left.
func (n Node) leave(owner, id JobID) (last bool) {
	_ = os.Remove(n.path(owner, componentsDir, id.String())) // an ordinary job has none
	if id != owner {
		_ = os.Remove(n.path(id)) // if this fails, releaseStale removes the link
	}
	others, _ := os.ReadDir(n.path(owner, componentsDir))
	return len(others) == 0
}

// ownerOf is Job.owner without asking Slurm.
func (n Node) ownerOf(id JobID) JobID {
	link, _ := os.Readlink(n.path(id))
	leader, _ := ParseJobID(link)
	return cmp.Or(leader, id)
}
