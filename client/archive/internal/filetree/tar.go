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

// WriteTar writes all names as a tar stream, instead of into a file system. Holes become zeros. With Salvage, so does
// corrupt data, and it returns the paths of those files.
func (r *Restorer) WriteTar(ctx context.Context, w io.Writer) (lost []string, _ error) {
	out := tar.NewWriter(w)
	err := pipeline.Run(ctx, workers, pieceBytes, func(p *pipeline.Pipeline) error { return r.tarDirectory(p, out, files.RootInode, "") })
	if err != nil {
		return nil, err
	}
	slices.Sort(r.lost)
	return slices.Compact(r.lost), out.Close()
}

// tarDirectory goes depth first, because tar sets a directory's time when it leaves it.
func (r *Restorer) tarDirectory(p *pipeline.Pipeline, out *tar.Writer, dir uint64, path string) error {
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
		err := p.Then(func() error { return out.WriteHeader(h) })
		if err == nil && h.Typeflag == tar.TypeDir {
			err = r.tarDirectory(p, out, a.Inode, h.Name)
		} else if err == nil && h.Size > 0 {
			err = r.tarFile(p, out, item{path: h.Name, attr: a})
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

func (r *Restorer) tarFile(p *pipeline.Pipeline, out io.Writer, it item) error {
	var written uint64
	for _, part := range append(r.pieces(it.attr), piece{off: it.attr.Size}) {
		hole := part.off - written
		written = part.off + part.n
		err := p.Go(func(ctx context.Context, buf []byte) error {
			if part.n == 0 {
				return nil
			}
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
			if _, err := io.CopyN(out, zeros{}, int64(hole)); err != nil {
				return err
			}
			_, err := out.Write(buf[:part.n])
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

type zeros struct{}

// Read implements io.Reader.
func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}
