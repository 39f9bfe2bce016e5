package filetree

import (
	"archive/tar"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"syscall"
	"time"

	"strake/client/internal/pipeline"
	"strake/files"
	"strake/files/acl"
	"strake/internal/errs"
	"strake/proto/filespb"
)

// The PAX records of ACLs, and the beginning of those of extended attributes, as GNU tar and bsdtar read them.
const (
	accessACLRecord  = "SCHILY.acl.access"
	defaultACLRecord = "SCHILY.acl.default"
	xattrRecord      = "SCHILY.xattr."
)

// WriteTar writes the whole tree as a tar stream, instead of into a file system. Files with holes are sparse in
// it. It omits sockets, which the format cannot represent. With Salvage, corrupt data becomes zeros, and it
// returns the paths of those files.
func (r *Restorer) WriteTar(ctx context.Context, w io.Writer) (lost []string, _ error) {
	out := &tarWriter{Writer: tar.NewWriter(w), raw: w}
	links := &hardLinks{first: map[uint64]item{}}
	err := pipeline.RunWide(ctx, workers, pieceBytes, func(p *pipeline.Pipeline) error {
		root := r.From.Read(&filespb.Request{Op: &filespb.Request_GetAttr{GetAttr: &filespb.GetAttr{Inode: files.RootInode}}})
		top := item{path: ".", attr: root.Attr}
		if err := out.WriteHeader(r.tarHeader(top, links)); err != nil {
			return top.wrap(err)
		}
		return r.tarDirectory(p, out, links, files.RootInode, "")
	})
	if err != nil {
		return nil, err
	}
	slices.Sort(r.lost)
	lost = slices.Compact(r.lost)
	for _, it := range links.extra {
		if slices.Contains(lost, "/"+links.first[it.attr.Inode].path) {
			lost = append(lost, "/"+it.path)
		}
	}
	slices.Sort(lost)
	return lost, out.Close()
}

// tarDirectory goes depth first, because tar sets a directory's time when it leaves it.
func (r *Restorer) tarDirectory(p *pipeline.Pipeline, out *tarWriter, links *hardLinks, dir uint64, path string) error {
	for _, e := range entries(r.From, dir) {
		it := item{path: path + string(e.Name), attr: e.Attr}
		if it.attr.Mode&syscall.S_IFMT == syscall.S_IFSOCK {
			continue
		}
		h := r.tarHeader(it, links)
		var err error
		if h.Size > 0 {
			err = r.tarFile(p, out, h, it)
		} else {
			err = p.Then(func() error { return it.wrap(out.WriteHeader(h)) })
		}
		if err == nil && h.Typeflag == tar.TypeDir {
			err = r.tarDirectory(p, out, links, it.attr.Inode, h.Name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *Restorer) tarHeader(it item, links *hardLinks) *tar.Header {
	a := it.attr
	h := &tar.Header{Format: tar.FormatPAX, Typeflag: tar.TypeReg, Name: it.path, Mode: int64(a.Mode &^ syscall.S_IFMT),
		Uid: int(a.Uid), Gid: int(a.Gid), ModTime: time.Unix(0, a.Mtime), PAXRecords: map[string]string{}}
	if links.isExtraLink(it) {
		h.Typeflag, h.Linkname = tar.TypeLink, links.first[a.Inode].path
		return h
	}
	switch a.Mode & syscall.S_IFMT {
	case syscall.S_IFDIR:
		h.Typeflag, h.Name = tar.TypeDir, h.Name+"/"
	case syscall.S_IFLNK:
		h.Typeflag, h.Linkname = tar.TypeSymlink, string(target(r.From, a.Inode))
	case syscall.S_IFIFO:
		h.Typeflag = tar.TypeFifo
	default:
		h.Size = int64(a.Size)
	}
	if len(a.AccessAcl) > 0 {
		h.PAXRecords[accessACLRecord] = acl.ACL(a.AccessAcl).WithMode(a.Mode).String()
	}
	if len(a.DefaultAcl) > 0 {
		h.PAXRecords[defaultACLRecord] = acl.ACL(a.DefaultAcl).String()
	}
	for _, xattr := range xattrs(r.From, a) {
		escape := strings.NewReplacer("%", "%25", "=", "%3D") // as GNU tar does, because "=" ends a record's key
		h.PAXRecords[xattrRecord+escape.Replace(string(xattr.Name))] = string(xattr.Value)
	}
	return h
}

func (r *Restorer) tarFile(p *pipeline.Pipeline, out *tarWriter, h *tar.Header, it item) error {
	pieces := r.pieces(it.attr)
	var content *tarContent
	err := p.Then(func() (err error) {
		content, err = out.beginFile(h, pieces)
		return err
	})
	for i := 0; err == nil && i < len(pieces); i++ {
		part := pieces[i]
		err = p.Go(func(ctx context.Context, buf []byte) error {
			err := r.read(ctx, part, buf)
			if !r.Salvage || !errors.Is(err, errs.Corrupt) {
				return it.wrap(err)
			}
			clear(buf[:part.n])
			r.noteLost("/" + it.path)
			return nil
		}, func(buf []byte) error {
			r.Progress(int64(part.n))
			return content.add(part.off, buf[:part.n])
		})
	}
	if err != nil {
		return err
	}
	return p.Then(func() error { return content.finish() })
}
