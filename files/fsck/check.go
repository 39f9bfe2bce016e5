package fsck

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"strake/files"
	"strake/files/names"
	"strake/internal/errs"
	"strake/proto/filespb"
)

// Report is the result of Check.
type Report struct {
	Names    uint64   `json:"names"`
	Files    uint64   `json:"files"`
	Bytes    uint64   `json:"bytes"`
	Problems []string `json:"problems"`
	// Lost has the paths of all files that cannot be read whole. Problems describes the first of them.
	Lost []string `json:"lost_files"`
	// Unavailable has the files that cannot be read while some servers are down. They are intact if the
	// servers return.
	Unavailable []string `json:"unavailable_files"`
	// Stranded has the other files with blocks in a data volume that is too damaged to be maintained.
	Stranded []StrandedFile `json:"stranded_files"`
}

// StrandedFile is a file that a node should evacuate.
type StrandedFile struct {
	Path  string      `json:"path"`
	Inode files.Inode `json:"inode"`
	Bytes int64       `json:"bytes"` // the file's bytes in the damaged volumes
}

// maxProblems bounds the problems that a Report describes.
const maxProblems = 1000

func (r *Report) problem(format string, args ...any) {
	if len(r.Problems) < maxProblems {
		r.Problems = append(r.Problems, fmt.Sprintf(format, args...))
	}
}

// readBytes is the size of one read.
const readBytes = 4 << 20

// Source is a file system that does not change.
type Source struct {
	Index *names.View
	Names uint64
	// Salvaged is nil unless the index was salvaged. Damage then describes what it has lost, if anything.
	Salvaged *names.Salvaged
	Damage   string
	// Learn receives the positions of a file's volumes before WithVolume is asked to read from them.
	Learn      func([]*filespb.VolumePosition)
	WithVolume func(ctx context.Context, number files.VolumeNumber, read func(files.Volume) error) error
	Log        *slog.Logger
}

// Check verifies the index, and that every file's blocks are stored. It reads the blocks in segments
// that may be damaged, and all other blocks too if data is set. progress gets the bytes of each extent that
// is done.
func Check(ctx context.Context, fs Source, data bool, progress func(bytes int64)) (Report, error) {
	c := &checker{fs: fs, data: data, progress: progress, buf: make([]byte, readBytes), linked: map[uint64]*[]string{},
		report: Report{Names: fs.Names, Problems: []string{}, Lost: []string{}, Unavailable: []string{}, Stranded: []StrandedFile{}}}
	if fs.Salvaged == nil {
		c.report.Problems = append(c.report.Problems, fs.Index.Check()...)
	} else {
		if fs.Damage != "" {
			c.report.problem("%s", fs.Damage)
		}
		c.report.Problems = append(c.report.Problems, fs.Salvaged.Problems...)
	}
	for path, attr := range fs.Index.Files() {
		if err := c.checkName(ctx, path, attr); err != nil {
			return c.report, errs.Wrap(err, "check %q", path)
		}
	}
	return c.report, nil
}

type checker struct {
	fs       Source
	data     bool
	progress func(bytes int64)
	buf      []byte
	report   Report
	// linked has the hard-linked files that were already checked. Each maps to the list in the report that
	// includes the file, or to nil.
	linked map[uint64]*[]string
}

// checkName checks a file when it first encounters one of its names. If the report lists the file,
// checkName adds its other names to the same list.
func (c *checker) checkName(ctx context.Context, path string, attr *filespb.Attr) error {
	r := &c.report
	if list, checked := c.linked[attr.Inode]; checked {
		if list != nil {
			*list = append(*list, path)
		}
		return nil
	}
	r.Files++
	r.Bytes += attr.Size
	lost, unavailable := len(r.Lost), len(r.Unavailable)
	err := c.checkFile(ctx, path, files.Inode(attr.Inode))
	switch {
	case attr.ExtraLinks == 0:
	case len(r.Lost) > lost:
		c.linked[attr.Inode] = &r.Lost
	case len(r.Unavailable) > unavailable:
		c.linked[attr.Inode] = &r.Unavailable
	default:
		c.linked[attr.Inode] = nil
	}
	return err
}

// checkFile adds what is wrong with a file to the report.
func (c *checker) checkFile(ctx context.Context, path string, inode files.Inode) error {
	fs, r := c.fs, &c.report
	if fs.Salvaged != nil && fs.Salvaged.Damaged[inode] {
		r.Lost = append(r.Lost, path)
		r.problem("%q: the part of the index that locates its data is unreadable", path)
		return nil
	}
	if fs.Salvaged != nil && fs.Salvaged.Uncertain[inode] {
		r.problem("%q: it was written before and after an unreadable part of the index, so some of its blocks may be out of date", path)
	}
	reply := fs.Index.Extents(inode)
	fs.Learn(reply.Positions)
	var stranded int64
	for _, e := range reply.Extents {
		bytes := int64(e.Count * files.BlockSize)
		err := fs.WithVolume(ctx, files.VolumeNumber(e.Volume), func(v files.Volume) error {
			err := c.checkExtent(ctx, v, files.Address(e.Address).Offset(), bytes)
			if err == nil && v.Stranded() {
				stranded += bytes
			}
			return err
		})
		c.progress(bytes)
		if err == nil {
			continue
		}
		why := whyLost(err)
		if why == "" {
			return err
		}
		fs.Log.Debug("a file cannot be read", "path", path, "err", err)
		if errors.Is(err, files.ErrUnreachable) {
			r.Unavailable = append(r.Unavailable, path)
		} else {
			r.Lost = append(r.Lost, path)
		}
		r.problem("%q, from byte %d: %s", path, e.Block*files.BlockSize, why)
		return nil
	}
	if stranded > 0 {
		r.Stranded = append(r.Stranded, StrandedFile{Path: path, Inode: inode, Bytes: stranded})
	}
	return nil
}

func (c *checker) checkExtent(ctx context.Context, v files.Volume, off, n int64) error {
	stored, err := v.Holds(ctx, off, n)
	if err == nil && !stored {
		return files.ErrHole
	}
	read := c.data
	if err == nil && !read {
		read, err = v.Doubtful(ctx, off, n)
	}
	for at := int64(0); err == nil && read && at < n; at += int64(len(c.buf)) {
		err = v.ReadAt(ctx, c.buf[:min(int64(len(c.buf)), n-at)], off+at)
	}
	return err
}

// whyLost describes the error of a read for the file's user. It returns "" if the error says nothing about the file.
func whyLost(err error) string {
	switch {
	case errors.Is(err, files.ErrHole):
		return files.ErrHole.Error()
	case errs.KindOf(err) == errs.Undecided:
		return "its storage waits for a recovery"
	case files.Damaged(err):
		return "more shards are damaged or missing than parity covers"
	case errors.Is(err, files.ErrUnreachable):
		return files.ErrUnreachable.Error()
	}
	return ""
}
