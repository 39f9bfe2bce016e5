package filetree

import (
	"bytes"
	"context"
	"slices"

	"strake/client/internal/pipeline"
	"strake/files"
	"strake/files/names"
	"strake/internal/errs"
	"strake/proto/filespb"
)

// finish compares the updated file system with the index. It corrects attributes, and fails for any other difference.
func (u *Updater) finish(ctx context.Context) error {
	result, err := u.Load(ctx)
	if err != nil {
		return err
	}
	type pair struct {
		item
		local *filespb.Attr
	}
	queue := []pair{{item{attr: getAttr(u.From, files.RootInode).Attr}, getAttr(result, files.RootInode).Attr}}
	isExtraLink := map[uint64]bool{}
	return pipeline.Run(ctx, files.Slots, 0, func(p *pipeline.Pipeline) error {
		for ; len(queue) > 0; queue = queue[1:] {
			it, local := queue[0].item, queue[0].local
			if isExtraLink[local.GetInode()] {
				continue
			}
			if local.GetExtraLinks() > 0 {
				isExtraLink[local.Inode] = true
			}
			if err := u.correct(p, it, result, local); err != nil {
				return err
			}
			if !isDirectory(local) {
				continue
			}
			wanted, present := entries(u.From, it.attr.Inode), byName(result, local.Inode)
			if len(wanted) != len(present) {
				return errDiffers(it)
			}
			for _, e := range wanted {
				queue = append(queue, pair{item{path: it.path + "/" + string(e.Name), attr: e.Attr}, present[string(e.Name)]})
			}
		}
		return nil
	})
}

func sameXattr(x, y *filespb.Xattr) bool {
	return bytes.Equal(x.Name, y.Name) && bytes.Equal(x.Value, y.Value)
}

func errDiffers(it item) error {
	return it.wrap(errs.New(errs.Internal, "", "it differs from the archive after the update").WithHint("report this as a bug"))
}

// correct starts the job that gives an inode its source's attributes, unless it has them.
func (u *Updater) correct(p *pipeline.Pipeline, it item, result *names.View, local *filespb.Attr) error {
	a := it.attr
	if kindOf(local) != kindOf(a) || !isDirectory(a) && (local.Size != a.Size || local.ExtraLinks != a.ExtraLinks) {
		return errDiffers(it)
	}
	wanted, present := xattrs(u.From, a), xattrs(result, local)
	sameACLs := bytes.Equal(local.AccessAcl, a.AccessAcl) && bytes.Equal(local.DefaultAcl, a.DefaultAcl)
	sameRights := sameACLs && local.Mode == a.Mode && local.Uid == a.Uid && local.Gid == a.Gid
	if sameRights && slices.EqualFunc(wanted, present, sameXattr) && local.Mtime == a.Mtime && local.Atime == a.Atime {
		return nil
	}
	return p.Go(func(ctx context.Context, _ []byte) error {
		for _, x := range present {
			if slices.ContainsFunc(wanted, func(y *filespb.Xattr) bool { return sameXattr(x, y) }) {
				continue
			}
			_, err := u.To.SetXattr(ctx, &filespb.SetXattr{Inode: local.Inode, Xattr: &filespb.Xattr{Name: x.Name}, Remove: true})
			if err != nil {
				return it.wrap(err)
			}
		}
		return it.wrap(u.setAttributes(ctx, files.Inode(local.Inode), a))
	}, nil)
}
