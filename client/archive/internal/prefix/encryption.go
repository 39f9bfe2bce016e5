package prefix

import (
	"context"
	"errors"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"strake/client/s3"
	"strake/internal/errs"
	"strake/internal/layout"
)

const (
	encryptedMark = "_encrypted"
	// searchWorkers is how many volumes are searched for an encrypted archive at once.
	searchWorkers = 32
)

// IsMarked reports whether the prefix is marked as encrypted. It returns false if the S3 credentials may
// not read the mark.
func (p Prefix) IsMarked(ctx context.Context) (bool, error) {
	_, err := p.Objects.Stat(ctx, p.Dir+encryptedMark)
	if s3.IsMissing(err) || errors.Is(err, errs.PermissionDenied) {
		return false, nil
	}
	return err == nil, err
}

// MarkEncrypted records that the prefix has encrypted archives. S3 credentials that are confined to a
// tenant cannot write the mark, which is not an error.
func (p Prefix) MarkEncrypted(ctx context.Context) error {
	if marked, err := p.IsMarked(ctx); marked || err != nil {
		return err
	}
	err := p.Objects.Put(ctx, p.Dir+encryptedMark, []byte("This prefix has encrypted archives. strake stores no plaintext here unless it is told to.\n"))
	if errors.Is(err, errs.PermissionDenied) {
		return nil
	}
	return err
}

// IsEncrypted reports whether the prefix is marked, or the newest archive of any volume is encrypted. The
// second check finds archives that were written without a mark, by earlier releases or with confined S3
// credentials. It looks at the volume n first, if there is one.
func (p Prefix) IsEncrypted(ctx context.Context, n layout.VolumeName) (bool, error) {
	if marked, err := p.IsMarked(ctx); marked || err != nil {
		return marked, err
	}
	return p.searchVolumes(ctx, n, func(volumes []layout.VolumeName) (bool, error) {
		var found atomic.Bool
		group, ctx := errgroup.WithContext(ctx)
		group.SetLimit(searchWorkers)
		for i := 0; i < len(volumes) && !found.Load() && ctx.Err() == nil; i++ {
			group.Go(func() error {
				newest, err := p.Repo(volumes[i]).Newest(ctx)
				if newest != nil && newest.Manifest.Key() != "" {
					found.Store(true)
				}
				if errors.Is(err, errs.PermissionDenied) {
					return nil
				}
				return err
			})
		}
		if err := group.Wait(); !found.Load() {
			return false, err
		}
		return true, nil
	})
}
