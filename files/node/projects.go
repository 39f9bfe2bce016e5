package node

import (
	"context"
	"syscall"

	"strake/files"
	"strake/internal/errs"
	"strake/proto/filespb"
)

// SetDirectoryQuota sets or removes the quota of a directory. The files that are there already count a little later: see
// DirectoryQuotas. Errors: NotFound, InvalidArgument, TooLarge, Version, and the error numbers of a SetAttr.
func (fs *FS) SetDirectoryQuota(ctx context.Context, r *filespb.SetDirectoryQuota) error {
	reply, err := fs.conn.Call(ctx, &filespb.Request{Op: &filespb.Request_SetDirectoryQuota{SetDirectoryQuota: r}}, nil)
	switch err {
	case syscall.EOPNOTSUPP:
		return fs.unsupported(files.DirectoryQuotas, reply.GetHolder())
	case syscall.ENODATA:
		return errs.New(errs.NotFound, "", "it has no quota of its own").WithHint("`strake fs quota ls %s` lists them", fs.cfg.Name)
	case syscall.EMLINK:
		return errs.New(errs.TooLarge, "", "at most %d directories of a file system have quotas", files.MaxQuotas)
	case syscall.EXDEV:
		return errs.New(errs.InvalidArgument, "", "%q has a quota, and one quota cannot lie inside another", reply.DirectoryQuotas[0].Path).
			WithHint("choose another directory, or remove that quota first")
	case syscall.EPERM:
		if fs.cache {
			return errs.New(errs.InvalidArgument, "", "a cache has no quotas, because it makes room by removing its oldest files")
		}
		return errs.New(errs.InvalidArgument, "", "the top directory is limited by the size of the file system").WithHint("change that with `strake fs set`")
	}
	return err
}

// DirectoryQuotas returns the quotas of directories. Those of a live file system have their usage.
func (fs *FS) DirectoryQuotas(ctx context.Context) ([]*filespb.DirectoryQuota, error) {
	if fs.snapshot != nil {
		return fs.snapshot.DirectoryQuotas(), nil
	}
	reply, err := fs.conn.Call(ctx, &filespb.Request{Op: &filespb.Request_ListDirectoryQuotas{ListDirectoryQuotas: &filespb.ListDirectoryQuotas{}}}, nil)
	if err == syscall.EOPNOTSUPP { // The name server has none.
		return nil, nil
	}
	return reply.GetDirectoryQuotas(), err
}

// unsupported explains why the name server has refused a feature. holder is the node that lacks it, if that is the reason.
func (fs *FS) unsupported(f files.Features, holder *filespb.LockHolder) *errs.Error {
	if holder != nil {
		return errs.New(errs.Version, "", "the node %q does not support %v", holder.Owner, f).WithHint("%s", files.FeaturesHint)
	}
	return errs.New(errs.Version, "", "the file system's format has no %v yet", f).
		WithHint("run `strake cell finalize` if that is due, and then `strake fs upgrade %s`", fs.cfg.Name)
}
