package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"strake/client"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/repo"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/leaderlink"
	"strake/internal/pb/standbypb"
)

// maxFallbacks is how many archives a standby tries if the newest ones are damaged.
const maxFallbacks = 3

// RunStandbyJob lists a standby's store, or brings one name's replicas up to date. Chunk servers call it with the token that the
// metadata leader has given them. It keeps no state, and never changes the store. open is OpenPolicy.
func RunStandbyJob(ctx context.Context, cell *client.Cell, token uint64, open func(client.Policy) (*Store, error)) error {
	ctx = standbypb.AsStandbyJob(ctx, token)
	leader := standbypb.NewStandbysClient(leaderlink.Of(cell))
	job, err := leader.GetStandbyJob(ctx, &standbypb.GetStandbyJobRequest{})
	if err != nil {
		return err
	}
	from := job.GetStandby()
	store, err := open(client.Policy{URL: from.Url, Endpoint: from.Endpoint, Region: from.Region, Profile: from.Profile, CredentialsFile: from.CredentialsFile, KeyFile: from.KeyFile})
	if err != nil {
		return err
	}
	defer store.Close()
	store.objects = repo.ReadOnly{Objects: store.objects}
	pattern, _ := layout.ParsePattern(from.Pattern) // The leader has checked it, and the name.
	if job.Name == "" {
		offers, err := store.root().Offers(ctx, pattern)
		if err == nil {
			_, err = leader.ReportOffers(ctx, &standbypb.Offers{Fingerprints: offers})
		}
		return err
	}
	name, _ := layout.ParseVolumeName(job.Name)
	f := &follower{store: store, cell: cell.ForJob("", backgroundClass), leader: leader, token: token, name: name, pattern: pattern,
		keep: int(from.Keep), replica: job.Volume}
	err = f.follow(ctx, job.Run)
	if errs.KindOf(err) == errs.NoSpace && errs.ReasonOf(err) != errs.OverQuota { // The usual hint is about a volume that users can write.
		err = &errs.Error{Kind: errs.NoSpace, Cause: err,
			Hint: "add devices, delete other data, or keep fewer steps with `strake standby create --keep`"}
	}
	return err
}

// follower is the job of a standby for one name.
type follower struct {
	store   *Store
	cell    *client.Cell
	leader  standbypb.StandbysClient
	token   uint64
	name    layout.VolumeName
	pattern layout.Pattern
	keep    int
	replica *standbypb.Replica // of the volume, when the job began; nil if it had none
}

func (f *follower) follow(ctx context.Context, run *standbypb.Replica) error {
	found := f.store.holdingsIn(ctx, f.store.directoriesOf(ctx, f.name))
	var failures []error
	for _, h := range found {
		for _, fault := range h.faults {
			switch err := errs.Wrap(fault.err, "%s", fault.Name); {
			case errors.Is(err, errUnfinished) || errors.Is(err, errNoArchive): // It is being created or removed.
			case repo.ConcernsOne(err):
				failures = append(failures, err)
			default:
				return err
			}
		}
	}
	if !f.replica.IsPromoted() {
		failures = append(failures, f.followVolume(ctx, found))
	}
	if !run.IsPromoted() {
		failures = append(failures, f.followRun(ctx, found[f.name.String()], run))
	}
	return errors.Join(failures...)
}

func (f *follower) followVolume(ctx context.Context, found map[string]*holding) error {
	archives, gone := found[f.name.String()].ofVolume(), ""
	if newName := f.renamedTo(found); newName != "" {
		err := f.rename(ctx, newName)
		if !errors.Is(err, errs.AlreadyExists) && !errors.Is(err, errs.InvalidArgument) {
			return err
		}
		gone = "renamed to " + newName + " in the source cell"
	}
	stranger := ""
	if len(archives) > 0 {
		newest := archives[len(archives)-1]
		gone, stranger = "", strangerIn(newest, f.replica)
		if newest.Removed {
			gone = "removed in the source cell"
		}
		archives = slices.DeleteFunc(slices.Clone(archives), func(a Info) bool { return strangerIn(a, f.replica) != "" })
	}
	var err error
	switch {
	case stranger != "":
		gone = "its name now has archives of " + stranger
		err = errs.New(errs.Conflict, "", "%s in %s; the replica keeps its steps", gone, f.store.URL()).
			WithHint("check the standby's --from; if it is right, copy what you still need and remove the replica, and the standby follows the new source")
	case f.replica == nil && (len(archives) == 0 || gone != "" || f.awaitsRename(ctx, found)):
		return nil
	case len(archives) > 0:
		err = f.takeSteps(ctx, archives)
	case gone == "" && f.replica.Gone != "": // Its archives have expired.
		return nil
	case gone == "":
		return errs.New(errs.NotFound, "", "%s no longer has archives of it; the replica keeps its steps", f.store.URL()).
			WithHint("check the store and the source's policy, or end that with `strake standby promote %s`", f.name)
	}
	if gone != f.replica.GetGone() {
		_, reportErr := f.leader.ReportSource(ctx, &standbypb.SourceReport{Gone: gone})
		err = errors.Join(err, reportErr)
	}
	return err
}

// renamedTo returns the name that the replica's source has now, or "" if that is still the replica's.
func (f *follower) renamedTo(found map[string]*holding) string {
	for name, h := range found {
		if f.replica != nil && name != f.name.String() && isSourceOf(h, f.replica, found) {
			return name
		}
	}
	return ""
}

// isSourceOf reports whether a holding has the volume that a replica of another name has followed.
func isSourceOf(h *holding, r *standbypb.Replica, found map[string]*holding) bool {
	name := layout.VolumeName{Tenant: r.Tenant, Volume: r.Name}.String()
	isVacated := found[name] != nil && len(found[name].ofVolume()) == 0
	return slices.ContainsFunc(h.ofVolume(), func(a Info) bool {
		isNewest := a.Name == r.Newest.GetArchive() && a.origin.Snapshot == r.Newest.GetSourceSnapshot()
		return isNewest || isVacated && headOf(a.name()) == name
	})
}

// rename fails with InvalidArgument if the standby does not cover the new name.
func (f *follower) rename(ctx context.Context, newName string) error {
	if n, _ := layout.ParseVolumeName(newName); !f.pattern.Covers(n) {
		return errs.InvalidArgument
	}
	_, err := f.cell.RenameVolume(ctx, f.name.String(), newName)
	return err
}

// awaitsRename reports whether the job for a former name is about to give its replica this one.
func (f *follower) awaitsRename(ctx context.Context, found map[string]*holding) bool {
	for _, former := range found {
		if former.name == f.name || !f.pattern.Covers(former.name) {
			continue
		}
		r, err := f.leader.GetReplica(ctx, &standbypb.GetReplicaRequest{Tenant: former.name.Tenant, Volume: former.name.Volume})
		if err == nil && r.Gone == "" && isSourceOf(found[f.name.String()], r, found) {
			return true
		}
	}
	return false
}

// takeSteps gets the tags that the replica lacks, and then the newest archive. It never goes back to an older one.
func (f *follower) takeSteps(ctx context.Context, archives []Info) error {
	present, err := f.prune(ctx)
	if err != nil {
		return err
	}
	var failures []error
	take := func(a Info) error {
		err := errs.Wrap(f.takeStep(ctx, a, present), "copy %s", a.Name)
		failures = append(failures, err)
		return err
	}
	newest := f.replica.GetNewest()
	for _, a := range archives {
		if a.Kind != format.KindTag || present[a.name().Snapshot] {
			continue
		}
		switch err := take(a); {
		case err == nil && stepOf(a).IsAfter(newest):
			newest = stepOf(a)
		case err != nil && !repo.ConcernsOne(err):
			return err
		}
	}
	newer := slices.DeleteFunc(slices.Clone(archives), func(a Info) bool { return a.Kind == format.KindTag || !stepOf(a).IsAfter(newest) })
	slices.SortStableFunc(newer, newestFirst)
	for _, a := range newer[:min(len(newer), maxFallbacks)] {
		if err := take(a); !repo.IsUnreadable(err) {
			break
		}
	}
	_, err = f.prune(ctx)
	return errors.Join(append(failures, err)...)
}

func newestFirst(a, b Info) int {
	switch {
	case stepOf(a).IsAfter(stepOf(b)):
		return -1
	case stepOf(b).IsAfter(stepOf(a)):
		return 1
	}
	return 0
}

// prune removes the steps beyond those that the standby keeps, unless they are being read. It returns the names of all snapshots and tags that it has found.
func (f *follower) prune(ctx context.Context) (present map[string]bool, _ error) {
	present = map[string]bool{}
	if _, err := f.leader.GetReplica(ctx, &standbypb.GetReplicaRequest{Tenant: f.name.Tenant, Volume: f.name.Volume}); errors.Is(err, errs.NotFound) {
		return present, nil
	}
	var steps []string
	for after := uint64(0); ; {
		page, next, err := f.cell.Snapshots(ctx, f.name.String(), after, 0, false)
		if err != nil {
			return nil, err
		}
		for _, s := range page {
			n, _ := layout.ParseVolumeName(s.Name) // It is the cell's.
			present[n.Snapshot] = true
			if s.Kind == format.KindSnapshot {
				steps = append(steps, s.Name)
			}
		}
		if next == 0 {
			break
		}
		after = next
	}
	for _, name := range steps[:max(len(steps)-f.keep, 0)] {
		err := f.cell.RemoveSnapshot(ctx, name)
		if err != nil && !errors.Is(err, errs.NotFound) && !errors.Is(err, errs.Busy) {
			return nil, errs.Wrap(err, "remove an old step")
		}
	}
	return present, nil
}

// freeName returns the name that an archive's snapshot gets in the replica, and adds it to those that are present.
func freeName(a Info, present map[string]bool) string {
	name := a.name().Snapshot
	for i := 2; present[name]; i++ {
		suffix := fmt.Sprint(".", i)
		name = fmt.Sprintf("%.*s%s", layout.MaxName-len(suffix), a.name().Snapshot, suffix)
	}
	present[name] = true
	return name
}
