package archive

import (
	"bufio"
	"cmp"
	"context"

	"strake/client/archive/internal/filetree"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/repo"
	"strake/client/archive/internal/transfer"
	"strake/internal/errs"
)

// Target receives a sequence of data and holes.
type Target interface {
	// Begin announces size bytes, of which data bytes are not holes. Both are -1 for a tar stream.
	Begin(ctx context.Context, size, data int64) error
	Write(ctx context.Context, p []byte) error
	WriteHole(ctx context.Context, n int64) error
}

// ExportOptions configure Export. The zero value works.
type ExportOptions struct {
	// Salvage writes zeros for what is unreadable, and lists those ranges or files in the result.
	Salvage  bool
	Progress Progress
}

// Export writes an archive to a target, without a cell: a snapshot or tag as a raw image, and a file
// system as a tar stream. After an error, what it has written must not be used.
//
// Errors: ErrInvalidArgument for a checkpoint, which OpenCheckpoint reads; those of Verify and of the target.
func (s *Store) Export(ctx context.Context, name string, f Target, o ExportOptions) (Salvaged, error) {
	record, err := s.lookUp(ctx, name)
	if err != nil {
		return Salvaged{}, errs.Wrap(err, "restore %s", name)
	}
	m, r, out := record.Manifest, s.repo(record.name), Salvaged{Result: Result{Info: record.info(), Warning: record.warning}}
	checking, meter := &meter{report: o.Progress, phase: "verifying", total: out.Content}, &meter{report: o.Progress, phase: "restoring", total: out.Content}
	switch {
	case m.Checkpoint != nil:
		err = errs.New(errs.InvalidArgument, "", "a checkpoint is not one file")
	case m.FileSystem != nil:
		out.LostFiles, err = exportFiles(ctx, r, m, f, o.Salvage, meter)
	case o.Salvage:
		var found *transfer.Survey
		if found, err = transfer.SurveyImage(ctx, r, m.Images[0], checking.add); err == nil {
			out.Unreadable, err = found.Lost, exportImage(ctx, r, found.Intact, (&transfer.Survey{Repo: r, Intact: found.Intact}).Fetch, f, meter)
		}
	default:
		err = exportImage(ctx, r, m.Images[0], transfer.Strictly(r), f, meter)
	}
	out.Transferred = meter.done
	return out, errs.Wrap(err, "restore %s", name)
}

func exportImage(ctx context.Context, r repo.Repo, image format.Image, read transfer.Fetch, f Target, meter *meter) error {
	if err := f.Begin(ctx, image.Size, image.Content); err != nil {
		return err
	}
	var written int64
	got, err := transfer.Read(ctx, r, image, meter.add, read, func(offset int64, chunk []byte) error {
		for from, data := range transfer.NonZero(chunk) {
			if err := cmp.Or(f.WriteHole(ctx, offset+from-written), f.Write(ctx, data)); err != nil {
				return err
			}
			written = offset + from + int64(len(data))
		}
		return nil
	})
	if err = cmp.Or(err, transfer.CheckDigest(image, got)); err != nil {
		return err
	}
	return f.WriteHole(ctx, image.Size-written)
}

type writerFunc func([]byte) error

// Write implements io.Writer.
func (f writerFunc) Write(p []byte) (int, error) { return len(p), f(p) }

func exportFiles(ctx context.Context, r repo.Repo, m *format.Manifest, f Target, salvage bool, meter *meter) (lost []string, _ error) {
	view, err := transfer.ReadIndex(ctx, r, m)
	if err == nil {
		err = f.Begin(ctx, -1, -1)
	}
	if err != nil {
		return nil, err
	}
	meter.total = int64(view.UsedBytes())
	out := bufio.NewWriterSize(writerFunc(func(p []byte) error { return f.Write(ctx, p) }), 1<<20)
	from := &filetree.Restorer{From: view, Read: (&dataReaders{repo: r, images: m.Images}).read, Progress: meter.add, Salvage: salvage}
	lost, err = from.WriteTar(ctx, out)
	return lost, cmp.Or(err, out.Flush())
}
