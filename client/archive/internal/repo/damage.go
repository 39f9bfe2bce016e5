package repo

import (
	"context"
	"errors"
	"fmt"

	"strake/client/archive/internal/crypt"
	"strake/client/archive/internal/format"
	"strake/client/s3"
	"strake/internal/errs"
)

// IsUnreadable reports whether a read failed because its object is damaged or cold. Other
// objects may still be readable.
func IsUnreadable(err error) bool { return errors.Is(err, errs.Corrupt) || errors.Is(err, s3.ErrCold) }

// Damage is a set of pages and layers that readers found damaged. New archives do not refer to
// them. Reads ignore the set, so a stale entry costs only an upload.
type Damage map[format.Ref]bool

// Damage lists the damage that was recorded.
func (r Repo) Damage(ctx context.Context) (Damage, error) {
	damaged := Damage{}
	return damaged, r.eachObject(ctx, damagedDir, "", func(ref format.Ref, _ s3.Object) { damaged[ref] = true })
}

// RecordDamage returns the error of reading an object, after recording it if it is of kind Corrupt.
func (r Repo) RecordDamage(ctx context.Context, ref format.Ref, err error) error {
	if !errors.Is(err, errs.Corrupt) {
		return err
	}
	if failure := r.Objects.Put(ctx, r.refKey(damagedDir, ref), []byte(err.Error())); failure != nil {
		return fmt.Errorf("%w; recording that in the store failed (%s), so create the volume's next archive with --full", err, errs.KindOf(failure).String())
	}
	return err
}

// DamageOf returns the objects of an archive that are in a set.
func (r Repo) DamageOf(ctx context.Context, m *format.Manifest, damaged Damage) (found []format.Ref, _ error) {
	if len(damaged) == 0 {
		return nil, nil
	}
	check := func(ref format.Ref) {
		if damaged[ref] {
			found = append(found, ref)
		}
	}
	for _, image := range m.Images {
		for _, ref := range image.Pages {
			check(ref.Ref)
			page, err := r.Page(ctx, image, ref.Offset)
			if IsUnreadable(err) || errors.Is(err, crypt.ErrNoKey) {
				continue
			} else if err != nil {
				return nil, err
			}
			for chunk := range page.Chunks() {
				for _, l := range chunk.Layers {
					check(l.Ref)
				}
			}
		}
	}
	return found, nil
}

// ClearDamage deletes the records for an archive that has been verified, as after its objects
// were recovered from a replica.
func (r Repo) ClearDamage(ctx context.Context, m *format.Manifest) error {
	damaged, err := r.Damage(ctx)
	if err != nil {
		return err
	}
	stale, err := r.DamageOf(ctx, m, damaged)
	for i := 0; err == nil && i < len(stale); i++ {
		err = r.Objects.Delete(ctx, r.refKey(damagedDir, stale[i]))
	}
	return err
}

// ConcernsOne reports whether an error affects only one archive, so that the others may still be readable.
func ConcernsOne(err error) bool {
	return IsUnreadable(err) || errors.Is(err, crypt.ErrNoKey) || errors.Is(err, errs.Version)
}
