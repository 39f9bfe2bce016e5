package standby

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"strake/client/archive/internal/follow"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/lineage"
	"strake/client/archive/internal/prefix"
	"strake/client/archive/internal/repo"
	"strake/client/archive/internal/settings"
	"strake/client/archive/internal/versions"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// storeScan is what a job has read from its store.
type storeScan struct {
	store  prefix.Prefix
	cached map[string]versions.Archive

	archives    []versions.Archive // one for each stored name
	cacheable   []versions.Archive // the summaries for the next job
	hasUncached bool               // some of those summaries were not in the cache
	faults      []error            // errors that affect only single archives
}

// read returns what the store has for the job's name, and the faults that affect only a part of it.
func (j *job) read(ctx context.Context) (_ follow.Store, faults []error, _ error) {
	r := &storeScan{store: j.store, cached: decodeCache(j.spec.Cache)}
	lists, err := j.store.Lists(ctx, j.name.Tenant)
	if err != nil && !repo.IsUnreadable(err) {
		return follow.Store{}, nil, err
	}
	r.faults = append(r.faults, errs.Wrap(err, "find the renamed and removed volumes"))
	catalog, err := j.store.Catalog(ctx, j.name)
	if err == nil {
		err = r.addDirectory(ctx, j.name, catalog)
	}
	directories := lineage.Directories(j.name.Volume, lists)
	for i := 1; i < len(directories) && err == nil; i++ {
		err = r.addDirectory(ctx, j.sibling(directories[i]), versions.Catalog{})
	}
	if err != nil {
		return follow.Store{}, nil, errs.Wrap(err, "list the archives of %s", j.name)
	}
	j.archives = r.archives
	if r.hasUncached {
		j.report.Cache = encodeCache(r.cacheable)
	}
	return follow.NewStore(directories, r.archives, lists, catalog), r.faults, nil
}

func (r *storeScan) addDirectory(ctx context.Context, n layout.VolumeName, catalog versions.Catalog) error {
	roots, err := r.store.Repo(n).Roots(ctx)
	if err != nil {
		return err
	}
	if err := r.checkLosses(ctx, n, catalog, roots); err != nil {
		return err
	}
	roots = slices.DeleteFunc(roots, func(root repo.Root) bool { return root.Draft })
	isCached := func(root repo.Root) bool { return r.cached[root.ID].Dir == n.Volume }
	records, err := r.store.Repo(n).Load(ctx, slices.DeleteFunc(slices.Clone(roots), isCached))
	if err != nil {
		return err
	}
	loaded, byName := map[string]repo.Record{}, map[string]versions.Archive{}
	for _, record := range records {
		loaded[record.ID] = record
	}
	for _, root := range roots {
		a, record := r.cached[root.ID], loaded[root.ID]
		if !isCached(root) {
			if a, err = r.summarize(ctx, n, root, record); err != nil {
				return err
			}
		}
		if isLocked := record.Manifest != nil && record.Manifest.Encrypted != nil; record.Err == nil && !isLocked {
			r.cacheable, r.hasUncached = append(r.cacheable, a), r.hasUncached || !isCached(root)
		}
		if a.Kind != "" {
			byName[a.Stored] = a
		}
	}
	for _, record := range records {
		if _, hasOther := byName[record.Snapshot]; record.Err != nil && !hasOther {
			r.faults = append(r.faults, errs.Wrap(record.Err, "%s@%s", n, record.Snapshot))
		}
	}
	r.archives = append(r.archives, slices.SortedFunc(maps.Values(byName), func(a, b versions.Archive) int { return cmp.Compare(a.Root, b.Root) })...)
	return nil
}

// checkLosses adds a fault if a directory has lost its newest manifest, or all of them.
func (r *storeScan) checkLosses(ctx context.Context, n layout.VolumeName, catalog versions.Catalog, roots []repo.Root) error {
	isLost, err := r.store.HasLost(ctx, n, catalog, roots)
	if isLost {
		err = prefix.LostError(n.String() + "@" + catalog.Last.Name)
	} else if err == nil && len(roots) == 0 {
		err = r.store.Repo(n).CheckNoData(ctx)
	}
	if repo.IsUnreadable(err) {
		r.faults = append(r.faults, err)
		return nil
	}
	return err
}

func (r *storeScan) summarize(ctx context.Context, n layout.VolumeName, root repo.Root, record repo.Record) (versions.Archive, error) {
	if record.Manifest == nil {
		return versions.Archive{Root: root.ID, Dir: n.Volume}, nil
	}
	a, err := r.store.Summarize(ctx, n, record)
	if policies := settings.Decode(record.Manifest.Settings).Policies; len(policies) > 0 && policies[0].URL != "" && a.Kind != format.KindCheckpoint {
		a.Every = policies[0].Every
	}
	return a, err
}

// load reads the manifest of an archive.
func (j *job) load(ctx context.Context, a versions.Archive) (archived, error) {
	r := j.store.Repo(j.sibling(a.Dir))
	records, err := r.Load(ctx, []repo.Root{{ID: a.Root, Snapshot: a.Key}})
	switch {
	case err != nil:
		return archived{}, err
	case len(records) == 0:
		return archived{}, errs.New(errs.NotFound, j.url(), "the archive has just been removed")
	case records[0].Err != nil:
		return archived{}, records[0].Err
	}
	if _, err := r.Keys.Find(records[0].Manifest.Key()); err != nil {
		return archived{}, &errs.Error{Kind: errs.Unauthenticated, Cause: err,
			Hint: errs.HintOf(err) + "; that is a flag of `strake standby create`, and the file must be on every chunk server"}
	}
	return archived{r, records[0].Manifest}, nil
}

// loadSteps returns the archives that some earlier steps have copied to the replica, or none if one of them
// is nil, is gone or has lost its key.
func (j *job) loadSteps(ctx context.Context, steps ...*pb.Step) (list []archived, _ error) {
	for _, step := range steps {
		was := stepFromProto(step)
		i := slices.IndexFunc(j.archives, func(a versions.Archive) bool { return a.Dir == was.Dir && a.Stored == was.Stored })
		if i < 0 {
			return nil, nil
		}
		a, err := j.load(ctx, j.archives[i])
		if errs.KindOf(err).Retryable() {
			return nil, err
		}
		if err != nil || a.Images[0].Digest.String() != step.Digest {
			return nil, nil
		}
		list = append(list, a)
	}
	return list, nil
}
