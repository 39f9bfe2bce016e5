package node

import (
	"context"
	"errors"
	"fmt"

	"strake/internal/errs"
	"strake/internal/files"
)

// maxDamaged bounds the files that a Report names.
const maxDamaged = 1000

// Report is the result of Check.
type Report struct {
	Names    uint64   `json:"names"`
	Files    uint64   `json:"files"`
	Bytes    uint64   `json:"bytes"`
	Problems []string `json:"problems"`
}

// Check verifies the index of a snapshot, and that every file's blocks are stored. With data, it also reads them.
// progress gets the bytes of each extent that is done.
func (fs *FS) Check(ctx context.Context, data bool, progress func(bytes int64)) (Report, error) {
	usage, err := fs.Usage(ctx)
	if err != nil {
		return Report{}, err
	}
	r, buf := Report{Names: usage.Names, Problems: append([]string{}, fs.snapshot.Check()...)}, make([]byte, bigBuffer)
	for path, attr := range fs.snapshot.Files() {
		r.Files, r.Bytes = r.Files+1, r.Bytes+attr.Size
		reply := fs.snapshot.Extents(attr.Inode)
		fs.locked(func() { fs.learn(reply.Positions) })
		for _, e := range reply.Extents {
			off, n := int64(e.Address*files.BlockSize), int64(e.Count*files.BlockSize)
			err := fs.withVolume(ctx, e.Volume, func(v files.Volume) error { return checkRange(ctx, v, off, n, data, buf) })
			if progress(n); err == nil {
				continue
			}
			if !errors.Is(err, files.ErrHole) && errs.KindOf(err) != errs.Corrupt {
				return r, errs.Wrap(err, "check %q", path)
			}
			if len(r.Problems) < maxDamaged {
				r.Problems = append(r.Problems, fmt.Sprintf("%q, from byte %d: %v", path, e.Block*files.BlockSize, err))
			}
			break
		}
	}
	return r, nil
}

func checkRange(ctx context.Context, v files.Volume, off, n int64, data bool, buf []byte) error {
	stored, err := v.Holds(ctx, off, n)
	if err == nil && !stored {
		return files.ErrHole
	}
	for at := int64(0); err == nil && data && at < n; at += int64(len(buf)) {
		err = v.ReadAt(ctx, buf[:min(int64(len(buf)), n-at)], off+at)
	}
	return err
}
