package archive

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"

	"strake/client"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/repo"
	"strake/client/archive/internal/transfer"
	"strake/client/internal/pipeline"
	"strake/internal/errs"
	"strake/internal/layout"
)

// VerifyOptions configure VerifyAll. The zero value reads everything.
type VerifyOptions struct {
	// Percent is the share of the data objects that are read, chosen at random. Zero means 100. At least one
	// object is read from each archive that has objects of its own. All objects are checked for presence
	// and size.
	Percent  float64
	Progress Progress
}

// VerifyAll checks the archives that a pattern of List names, and calls report for each. It downloads an
// object once, however many archives share it, and compares every block with its SHA-256. It records
// damage as Verify does, and continues after a failure. It also fails for anything that RestoreAll could
// not restore, such as a lost newest manifest, or an unfinished archive other than the one that a policy is
// creating.
//
// Errors: ErrNotFound (there is no archive), the kind of the first failure, and those of package s3.
func (s *Store) VerifyAll(ctx context.Context, pattern string, o VerifyOptions, report func(Result, error)) error {
	op := "verify " + s.URL() + pattern
	if !(o.Percent >= 0 && o.Percent <= 100) {
		return errs.New(errs.InvalidArgument, op, "the sample must be at most 100%%")
	}
	volumes, err := s.archiveSets(ctx, pattern)
	if err != nil {
		return errs.Wrap(err, "%s", op)
	}
	v := &verification{store: s, percent: o.Percent, meter: meter{report: o.Progress, phase: "verifying"}, report: report}
	if err := v.run(ctx, volumes); err != nil || v.total > 0 {
		return errs.Wrap(err, "%s", op)
	}
	return errs.New(errs.NotFound, op, "there are no archives").WithHint("check the bucket, the prefix and the tenant")
}

// VerifyPolicy is a chunk server's part of a policy's verification. Applications use VerifyAll.
func (s *Store) VerifyPolicy(ctx context.Context, p client.Policy) error {
	n, err := layout.ParseVolumeName(p.Volume)
	names := []layout.VolumeName{n}
	if p.Checkpoints {
		names, err = s.matching(ctx, p.Volume)
	}
	if err != nil {
		return err
	}
	var volumes []*archiveSet
	for _, n := range names {
		set := s.archiveSetOf(ctx, n)
		if !p.Checkpoints && !p.ArchivedAt.IsZero() && len(set.archives)+len(set.faults) == 0 {
			return errs.New(errs.Corrupt, "", "%s has none of the archives of %s any more", s.URL(), n).
				WithHint("check the bucket's rules and who may delete from it")
		}
		set.faults = slices.DeleteFunc(set.faults, func(f fault) bool { return f.State == StateUnfinished }) // a job may be creating it
		if len(set.faults) == 0 {
			set.faults = s.lostManifestFaults(ctx, n, true)
		}
		set.archives = slices.DeleteFunc(set.archives, func(a Info) bool { return p.Checkpoints && a.Kind != format.KindCheckpoint })
		volumes = append(volumes, set)
	}
	v := &verification{store: s, percent: p.VerifyPercent, report: func(Result, error) {}}
	return v.run(ctx, volumes)
}

// verification is the state of one call of VerifyAll.
type verification struct {
	store   *Store
	percent float64
	meter   meter
	report  func(Result, error)

	total, failed int
	first         error // the first failure

	// The remaining fields are for the current volume.
	repo    repo.Repo
	stored  repo.Inventory
	checked map[format.Ref]error // pages and layers, with their damage
}

func (v *verification) run(ctx context.Context, volumes []*archiveSet) error {
	for _, set := range volumes {
		for _, f := range set.faults {
			if !repo.ConcernsOne(f.err) && !errors.Is(f.err, errs.NotFound) {
				return f.err
			} else if !errors.Is(f.err, errNoArchive) { // else it was removed meanwhile
				v.finish(Result{Info: f.Info}, f.err)
			}
		}
		byName := map[string][]Info{}
		for _, a := range set.archives {
			byName[headOf(a.name())] = append(byName[headOf(a.name())], a)
		}
		for _, name := range slices.Sorted(maps.Keys(byName)) {
			if err := v.checkVolume(ctx, byName[name]); err != nil {
				return err
			}
		}
	}
	if v.failed == 0 {
		return nil
	}
	return &errs.Error{Kind: errs.KindOf(v.first), Cause: v.first, Hint: errs.HintOf(v.first),
		Message: strconv.Itoa(v.failed) + " of " + layout.CountText(v.total, "archive", "archives") + " failed; the first"}
}

func (v *verification) finish(result Result, err error) {
	v.total++
	if err != nil {
		err = errs.Wrap(err, "%s", result.Name)
		v.failed, v.first = v.failed+1, cmp.Or(v.first, err)
	}
	v.report(result, err)
}

// checkVolume checks archives that were made under one name, and so share their objects.
func (v *verification) checkVolume(ctx context.Context, list []Info) (err error) {
	v.repo, v.checked = v.store.repo(list[0].name()), map[format.Ref]error{}
	if v.stored, err = v.repo.Inventory(ctx); err != nil {
		return err
	}
	for _, a := range list {
		before := v.meter.done
		record, err := v.store.find(ctx, a.stored)
		if err == nil {
			err = v.checkArchive(ctx, record.Manifest)
		}
		if err != nil {
			if _, now := v.store.find(ctx, a.stored); errors.Is(now, errNoArchive) { // it was removed meanwhile
				continue
			} else if !repo.ConcernsOne(err) {
				return err
			}
		} else if a.Damaged {
			a.Damaged, a.Problem = false, ""
			_ = v.repo.ClearDamage(ctx, record.Manifest) // the S3 credentials may be read-only
		}
		v.finish(Result{Info: a, Transferred: v.meter.done - before, Warning: v.store.plaintextWarning(a)}, err)
	}
	return nil
}

// checkArchive returns the first damage in an archive, or the error that has ended the check.
func (v *verification) checkArchive(ctx context.Context, m *format.Manifest) (damage error) {
	for _, image := range m.Images {
		for _, ref := range image.Pages {
			err, seen := v.checked[ref.Ref]
			if !seen {
				err = v.checkPage(ctx, image, ref)
				v.checked[ref.Ref] = err
			}
			damage = cmp.Or(damage, err)
			if err != nil && !repo.ConcernsOne(err) {
				return err
			}
		}
	}
	return damage
}

func (v *verification) checkPage(ctx context.Context, image format.Image, ref format.PageRef) (damage error) {
	page, err := v.repo.Page(ctx, image, ref.Offset)
	if err != nil {
		return v.repo.RecordDamage(ctx, ref.Ref, err)
	}
	var unread []format.Layer
	for chunk := range page.Chunks() {
		for _, l := range chunk.Layers {
			known, seen := v.checked[l.Ref]
			damage = cmp.Or(damage, known)
			if !seen {
				v.checked[l.Ref], unread = nil, append(unread, l)
			}
		}
	}
	rand.Shuffle(len(unread), func(i, j int) { unread[i], unread[j] = unread[j], unread[i] })
	sample := int(math.Ceil(float64(len(unread)) * cmp.Or(v.percent, 100) / 100))
	err = pipeline.RunWide(ctx, transfer.Workers, format.ChunkBytes, func(p *pipeline.Pipeline) (err error) {
		for i := 0; i < len(unread) && err == nil; i++ {
			one := format.Chunk{Layers: unread[i : i+1]}
			if i >= sample && !v.stored.Lacks(one) {
				continue
			}
			var found error
			err = p.Go(func(ctx context.Context, buf []byte) error {
				found = v.repo.ReadChunk(ctx, one.Layers, buf)
				if repo.ConcernsOne(found) {
					return nil
				}
				return found
			}, func([]byte) error {
				v.checked[one.Layers[0].Ref], damage = found, cmp.Or(damage, found)
				v.meter.add(one.Layers[0].Bytes)
				return nil
			})
		}
		return err
	})
	return cmp.Or(err, damage)
}
