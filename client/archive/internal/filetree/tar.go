package filetree

import (
	"archive/tar"
	"context"
	"errors"
	"io"
	"slices"
	"syscall"
	"time"

	"strake/client/internal/pipeline"
	"strake/internal/errs"
	"strake/internal/files"
	"strake/internal/files/filespb"
)

// WriteTar writes all names as a tar stream, instead of into a file system. Files with holes are sparse in it. With
// Salvage, corrupt data becomes zeros, and it returns the paths of those files.
func (r *Restorer) WriteTar(ctx context.Context, w io.Writer) (lost []string, _ error) {
	out := &tarWriter{Writer: tar.NewWriter(w), raw: w}
	err := pipeline.Run(ctx, workers, pieceBytes, func(p *pipeline.Pipeline) error { return r.tarDirectory(p, out, files.RootInode, "") })
	if err != nil {
		return nil, err
	}
	slices.Sort(r.lost)
	return slices.Compact(r.lost), out.Close()
}

// tarDirectory goes depth first, because tar sets a directory's time when it leaves it.
func (r *Restorer) tarDirectory(p *pipeline.Pipeline, out *tarWriter, dir uint64, path string) error {
	for _, e := range r.entries(dir) {
		a := e.Attr
		h := &tar.Header{Format: tar.FormatPAX, Typeflag: tar.TypeReg, Name: path + string(e.Name), Mode: int64(a.Mode &^ syscall.S_IFMT),
			Uid: int(a.Uid), Gid: int(a.Gid), ModTime: time.Unix(0, a.Mtime)}
		switch a.Mode & syscall.S_IFMT {
		case syscall.S_IFDIR:
			h.Typeflag, h.Name = tar.TypeDir, h.Name+"/"
		case syscall.S_IFLNK:
			h.Typeflag, h.Linkname = tar.TypeSymlink, string(r.target(a.Inode))
		default:
			h.Size = int64(a.Size)
		}
		var err error
		if h.Size > 0 {
			err = r.tarFile(p, out, h, item{path: h.Name, attr: a})
		} else {
			err = p.Then(func() error { return out.WriteHeader(h) })
		}
		if err == nil && h.Typeflag == tar.TypeDir {
			err = r.tarDirectory(p, out, a.Inode, h.Name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *Restorer) target(link uint64) []byte {
	return r.From.Read(&filespb.Request{Op: &filespb.Request_GetAttr{GetAttr: &filespb.GetAttr{Inode: link}}}).Target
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
			r.mu.Lock()
			defer r.mu.Unlock()
			r.lost = append(r.lost, "/"+it.path)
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
