package dataset

import (
	"archive/tar"
	"context"
	"errors"
	"io/fs"
	"strings"

	"strake/client/dataset/internal/index"
	"strake/internal/errs"
)

// Verify reads the whole index and every tar header, and checks that both describe the
// same files, and that every indexed sample lies within its file.
// It does not read all file data; [client.Cell.VerifyTag] does. progress, if
// not nil, is called with the number of additional bytes of the tar that were covered.
// Errors: ErrCorrupt, and those of the Source.
func (d *Dataset) Verify(ctx context.Context, progress func(n int64)) error {
	if progress == nil {
		progress = func(int64) {}
	}
	if err := d.verifyNames(ctx); err != nil {
		return d.wrap(err)
	}
	if err := d.verifyDirectories(ctx); err != nil {
		return d.wrap(err)
	}
	if err := d.verifySamples(ctx); err != nil {
		return d.wrap(err)
	}
	return d.wrap(d.verifyMembers(ctx, progress))
}

// verifySamples ignores an index of a later format, since the files do not depend on it.
func (d *Dataset) verifySamples(ctx context.Context) error {
	switch {
	case errors.Is(d.samplesErr, errs.Version):
		return nil
	case d.samples == nil:
		return d.samplesErr
	}
	return d.samples.Verify(ctx, d.index.Scan(ctx, d.trailer.Files, 0, d.Len()))
}

func (d *Dataset) verifyNames(ctx context.Context) error {
	last := ""
	for e, err := range d.Range(ctx, 0, d.Len()) {
		if err != nil {
			return err
		}
		if e.Name <= last || cleanName(e.Name) != e.Name || checkName(e.Name) != nil {
			return index.Damaged("the name of file %d is invalid or out of order", e.Number)
		}
		last = e.Name
	}
	return nil
}

// verifyDirectories checks each directory's range of file numbers.
func (d *Dataset) verifyDirectories(ctx context.Context) error {
	for r, err := range d.index.Scan(ctx, d.trailer.Nodes, 0, d.trailer.Nodes.Records) {
		if err != nil {
			return err
		}
		if r.Type() != index.TypeDir {
			continue
		}
		name, first, end := index.NodeName(r.Key), index.Record{}, index.Record{Number: d.Len()}
		if name != "" {
			if first, _, err = d.index.Find(ctx, d.trailer.Files, name+"/"); err == nil {
				end, _, err = d.index.Find(ctx, d.trailer.Files, name+"0") // the byte after the slash
			}
		}
		if err != nil {
			return err
		}
		if r.First != first.Number || r.First+r.Files != end.Number {
			return index.Damaged("the directory %s has the wrong range of files", quote(name))
		}
	}
	return nil
}

func (d *Dataset) verifyMembers(ctx context.Context, progress func(n int64)) error {
	var entries, covered int64
	for m, err := range members(ctx, d.src, d.trailer.Offset) {
		if err != nil {
			return err
		}
		progress(m.offset - covered)
		covered = m.offset
		if m.Name == "./" { // the root, or part of the padding
			continue
		}
		e, err := d.Lookup(ctx, m.Name)
		if err != nil && !errors.Is(err, ErrNoEntry) {
			return err
		}
		if err != nil || !m.matches(e) {
			return errs.New(errs.Corrupt, "", "the tar member %s at offset %d does not match the index", quote(m.Name), m.offset)
		}
		entries++
	}
	progress(d.trailer.Offset - covered)
	if want := d.Len() + d.trailer.Nodes.Records - 1; entries != want {
		return errs.New(errs.Corrupt, "", "the tar has %d members, but the index has %d", entries, want)
	}
	return nil
}

func (m member) matches(e Entry) bool {
	if strings.TrimSuffix(m.Name, "/") != e.Name || m.FileInfo().Mode() != e.Mode || !m.ModTime.Equal(e.ModTime) {
		return false
	}
	if e.Mode&fs.ModeSymlink != 0 {
		return m.Linkname == e.Target
	}
	return e.Mode.IsDir() || m.Typeflag == tar.TypeReg && m.offset == e.Offset && m.Size == e.Size
}
