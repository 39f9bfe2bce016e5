package filetree

import (
	"context"

	"strake/client/internal/pipeline"
	"strake/files/names"
	"strake/files/paths"
	"strake/proto/filespb"
)

// setDirectoryQuotas gives the directories their quotas. That comes after all files, which may exceed a quota.
func (r *Restorer) setDirectoryQuotas(ctx context.Context) error {
	return forEachQuota(ctx, r.From, func(ctx context.Context, q *filespb.DirectoryQuota) error {
		dir, err := paths.Walker{FS: r.To}.Stat(ctx, string(q.Path), false)
		if err != nil {
			return err
		}
		return r.To.SetDirectoryQuota(ctx, &filespb.SetDirectoryQuota{Inode: uint64(dir.Inode), Bytes: &q.Balance.LimitBytes, Names: &q.Balance.LimitNames})
	})
}

// removeDirectoryQuotas lets an update move names freely. It costs little, because the name server of a replica counts no files for a quota.
func (u *Updater) removeDirectoryQuotas(ctx context.Context) error {
	return forEachQuota(ctx, u.local, func(ctx context.Context, q *filespb.DirectoryQuota) error {
		return u.To.SetDirectoryQuota(ctx, &filespb.SetDirectoryQuota{Inode: q.Inode, Remove: true})
	})
}

func forEachQuota(ctx context.Context, index *names.View, do func(context.Context, *filespb.DirectoryQuota) error) error {
	return pipeline.Run(ctx, workers, 0, func(p *pipeline.Pipeline) error {
		for _, q := range index.DirectoryQuotas() {
			job := func(ctx context.Context, _ []byte) error { return item{path: string(q.Path)}.wrap(do(ctx, q)) }
			if err := p.Go(job, nil); err != nil {
				return err
			}
		}
		return nil
	})
}
