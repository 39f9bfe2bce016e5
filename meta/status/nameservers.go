package status

import (
	"slices"
	"strings"
	"time"

	"strake/internal/layout"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

// NameServers is the controller of the file systems.
type NameServers interface {
	Health(view *state.View) []FileSystemHealth
	// HeldBySnapshots returns the size of the file data that only a file system's snapshots reference, and
	// the part of it that only the given snapshot references. Both are as the name server last reported, in
	// bytes with parity.
	HeldBySnapshots(index *state.Volume, snapshot layout.SnapshotID) (total, alone uint64)
}

// FileSystemHealth says what is wrong with a file system. Any text may be empty.
type FileSystemHealth struct{ Tenant, Name, Problem, Warning, Unchecked, UnsharedLocks, Unreached string }

func (rp *Reporter) checkNameServers(view *state.View, c *conditions) {
	if rp.NameServers == nil {
		return
	}
	for _, h := range rp.NameServers.Health(view) {
		c.about(h.Tenant, func() {
			if h.Problem != "" {
				c.problem(kindNameServerDown, "%s", h.Problem)
			}
			if h.Warning != "" {
				c.warning(kindFilesNearlyFull, "%s", h.Warning)
			}
			if h.Unreached != "" {
				c.warning(kindNamesUnreachable, "%s", h.Unreached)
			}
			if h.Unchecked != "" {
				c.warning(kindFilesUnchecked, "%s", h.Unchecked)
			}
			if h.UnsharedLocks != "" {
				c.warning(kindLocksNotShared, "%s", h.UnsharedLocks)
			}
		})
	}
}

// addFiles adds the garbage of a file system's data volumes to its description, and the files that its snapshots hold.
func (rp *Reporter) addFiles(view *state.View, v *state.Volume, out *pb.Volume) {
	if !v.IsIndex() || rp.NameServers == nil {
		return
	}
	for _, data := range view.DataVolumes(v.ID) {
		out.GarbageBytes += rp.Space.Garbage(data)
	}
	held, _ := rp.NameServers.HeldBySnapshots(v, 0)
	out.SnapshotBytes += held
}

// fileSnapshotSteps is what to do when only snapshots of file systems have lost part of their index.
const fileSnapshotSteps = "\n  1. copy what can be read: strake mount NAME@SNAPSHOT DIR --salvage" +
	"\n  2. remove the snapshot (the file system itself is intact): strake snapshot rm NAME@SNAPSHOT"

// fileSystemSteps returns what to do about some volumes of file systems that are permanently damaged.
func fileSystemSteps(view *state.View, volumes []state.Volume) string {
	name := wire.UserName(view, &volumes[0])
	if slices.ContainsFunc(volumes, func(v state.Volume) bool { return wire.UserName(view, &v) != name }) {
		name = "NAME"
	}
	steps := []string{"list the files that cannot be read: strake fs check " + name}
	if slices.ContainsFunc(volumes, func(v state.Volume) bool { return v.IsData() }) {
		steps = append(steps, "remove or replace those files, and remove the snapshots that have them",
			"move the other files out of that storage: strake fs repair "+name)
	}
	if slices.ContainsFunc(volumes, func(v state.Volume) bool { return v.IsIndex() }) {
		steps = append(steps, "if its index is unreadable, copy the files that are left into a new file system: strake mount "+name+" DIR --salvage",
			"then remove the old one: strake fs rm "+name+" --now --force")
	}
	return numberedSteps(steps)
}

// IndexDamage says why no name server can load an index, or returns "" if the index may become readable
// when a server returns.
func (rp *Reporter) IndexDamage(view *state.View, index *state.Volume) string {
	segments, damage := rp.unreadableIndex(view, index)
	if len(segments) == 0 || rp.offlineHolders(view, segments) != "" || rp.IndexUnreached(view, index) != "" {
		return ""
	}
	return damage
}

// IndexUnreached names the servers that are up, but did not answer the last recovery of an index, or returns "".
func (rp *Reporter) IndexUnreached(view *state.View, index *state.Volume) string {
	running, _ := unresponsiveServers(view, index)
	return running
}

// IndexWaitsFor names the servers and devices whose return could make an index readable, or returns "".
func (rp *Reporter) IndexWaitsFor(view *state.View, index *state.Volume) string {
	segments, _ := rp.unreadableIndex(view, index)
	return rp.offlineHolders(view, segments)
}

// unreadableIndex returns the segments that keep an index from being loaded, and describes them.
func (rp *Reporter) unreadableIndex(view *state.View, index *state.Volume) (segments []*state.Segment, damage string) {
	segments = view.Lost(rp.Alive.Present).InHead(index)
	damage = rp.lossText(view, segments)
	if index.Undecided != "" {
		damage = "its log can't be recovered: " + index.Undecided
		for s := range view.AllOfVolume(index.ID) {
			if s.Unsealed() {
				segments = append(segments, s)
			}
		}
	}
	return segments, damage
}

// userVolumes counts the volumes that users see. A file system is one, however many data volumes it has.
func userVolumes(view *state.View) (count uint64) {
	count = uint64(view.Counts().Volumes)
	for _, index := range view.FileSystems() {
		for _, data := range view.DataVolumes(index.ID) {
			if !data.Removed {
				count--
			}
		}
	}
	return count
}

// maxDataExplained bounds the data volumes whose findings an explanation lists.
const maxDataExplained = 3

// fileSystem adds what the controller of the file systems has found.
func (e *explanation) fileSystem(h FileSystemHealth) {
	if text, hint, _ := strings.Cut(h.Problem, "\n"); text != "" {
		e.addProblem(hint, "%s", text)
	}
	for _, warning := range []string{h.Unchecked, h.Warning, h.UnsharedLocks} {
		if text, hint, _ := strings.Cut(warning, "\n"); text != "" {
			e.addWarning(hint, "%s", text)
		}
	}
}

// explainData adds what is wrong with the name server and the data volumes of a file system.
func (rp *Reporter) explainData(e *explanation, d damage) {
	if !e.v.IsIndex() {
		return
	}
	if rp.NameServers != nil {
		for _, h := range rp.NameServers.Health(e.view) {
			if h.Name == e.v.FullName() {
				e.fileSystem(h)
			}
		}
	}
	explained, indexBad := 0, len(e.bad)
	for _, data := range e.view.DataVolumes(e.v.ID) {
		var out pb.Volume
		rp.addHealth(e.view, d, data, &out)
		_, blocked := rp.Blocked.Of(data.ID, time.Now())
		_, refused := rp.Space.Refusal(e.view, data)
		if out.Health == "healthy" && data.Undecided == "" && !blocked && refused == nil {
			continue
		}
		for _, f := range rp.explain(e.view, *data, d, nil).Findings {
			text := "in the data of its files: " + f.Text
			repeated := slices.ContainsFunc(e.bad, func(old *pb.Finding) bool { return old.Text == text })
			if f.Bad && !repeated {
				e.addProblem(f.Hint, "%s", text)
			}
		}
		explained++
		if explained == maxDataExplained {
			break
		}
	}
	if len(e.bad) > indexBad { // healthy findings about the index may not hold for the data
		e.good = slices.DeleteFunc(e.good, func(f *pb.Finding) bool { return f.Text == noRecoveryNeeded || f.Text == allShardsPresent })
	}
}
