package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"strake/client"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/repo"
	"strake/internal/errs"
	"strake/internal/layout"
)

// salvagedSuffix keeps a copy with gaps from being taken for the original.
const salvagedSuffix = ".salvaged"

// Salvaged is the result of Salvage.
type Salvaged struct {
	Result
	// Unreadable lists the ranges that were replaced by zeros, in ascending order.
	Unreadable []client.Span `json:"unreadable,omitempty"`
	// LostFiles lists the paths that a file system is restored without.
	LostFiles []string `json:"lost_files,omitempty"`
}

// Salvage is Restore for a damaged archive of a snapshot or a tag. It reads the archive twice.
// Unreadable ranges become zeros and are no error. If there are any, ".salvaged" is appended to
// the snapshot's name, unless o.As names a snapshot.
//
// Errors: ErrCorrupt (the manifest or all data is lost), and those of Restore.
func (s *Store) Salvage(ctx context.Context, cell *client.Cell, name string, o RestoreOptions) (Salvaged, error) {
	result, err := s.salvage(ctx, cell, name, o)
	if errors.Is(err, errs.Corrupt) {
		err = &errs.Error{Kind: errs.Corrupt, Cause: err, Hint: "recover the object from the bucket's versions or a replica, or use another archive"}
	}
	return result, errs.Wrap(err, "salvage %s", name)
}

func (s *Store) salvage(ctx context.Context, cell *client.Cell, name string, o RestoreOptions) (Salvaged, error) {
	job, err := s.newRestorer(ctx, cell, name, o)
	if err != nil {
		return Salvaged{}, err
	}
	if job.manifest.Checkpoint != nil {
		return Salvaged{}, errs.New(errs.InvalidArgument, "", "a checkpoint cannot be salvaged, because jobs would resume from its zeros").
			WithHint("restore it, or an earlier step, without --salvage")
	}
	if job.manifest.FileSystem != nil {
		out := Salvaged{Result: job.result()}
		out.LostFiles, err = job.restoreFileSystem(ctx, true, &out.Result)
		return out, err
	}
	image := &job.manifest.Images[0]
	found, err := surveyImage(ctx, job.repo, *image, &meter{report: o.Progress, phase: "verifying", total: image.Content})
	if err != nil {
		return Salvaged{}, err
	}
	if len(found.lost) > 0 && found.intact.Content == 0 {
		return Salvaged{}, errs.Wrap(found.damage, "no data is readable")
	}
	if len(found.lost) > 0 {
		job.markSalvaged()
	}
	*image, job.read = found.intact, (&survey{repo: job.repo, intact: found.intact}).read
	result, err := job.restore(ctx)
	return Salvaged{Result: result, Unreadable: found.lost}, err
}

func (j *restorer) markSalvaged() {
	if !strings.Contains(j.o.As, "@") {
		j.to.Snapshot = fmt.Sprintf("%.*s%s", layout.MaxName-len(salvagedSuffix), j.to.Snapshot, salvagedSuffix)
	}
}

// survey is what reading all of an image has found.
type survey struct {
	repo   repo.Repo
	intact format.Image // the image with zeros for what is lost

	mu     sync.Mutex
	damage error         // guarded by mu: the first that was found
	lost   []client.Span // guarded by mu; empty if only overwritten blocks are damaged
}

// surveyImage reads an image to its end, whatever is damaged. The survey is never nil.
func surveyImage(ctx context.Context, r repo.Repo, image format.Image, meter *meter) (s *survey, err error) {
	s = &survey{repo: r, intact: format.Image{Size: image.Size, Digest: image.Digest, Key: image.Key}}
	for _, ref := range image.Pages {
		switch _, err := r.Page(ctx, image, ref.Offset); {
		case err == nil:
			s.intact.Pages = append(s.intact.Pages, ref)
		case errors.Is(err, errs.Corrupt):
			s.damage = cmp.Or(s.damage, r.RecordDamage(ctx, ref.Ref, err))
			s.lose(ref.Offset, format.PageBytes)
		default:
			return s, err
		}
	}
	before := meter.done
	if s.intact.Digest, err = digestOf(ctx, r, s.intact, meter, s.read, nil); err != nil {
		return s, err
	}
	s.intact.Content = meter.done - before
	if len(s.lost) == 0 {
		return s, checkDigest(image, s.intact.Digest)
	}
	spans := slices.SortedFunc(slices.Values(s.lost), func(a, b client.Span) int { return cmp.Compare(a.Offset, b.Offset) })
	s.lost = nil
	for _, span := range spans {
		s.lose(span.Offset, span.Bytes)
	}
	return s, nil
}

// read is a fetchFunc that tolerates damage.
func (s *survey) read(ctx context.Context, chunk format.Chunk, buf []byte) error {
	damage := s.repo.ReadChunk(ctx, chunk.Layers, buf)
	if !errors.Is(damage, errs.Corrupt) {
		return damage
	}
	s.mu.Lock() // held during I/O, so that only one damaged object is in memory
	defer s.mu.Unlock()
	s.damage = cmp.Or(s.damage, damage)
	lost, err := s.repo.SalvageChunk(ctx, chunk.Layers, buf)
	for i := range lost {
		if lost[i] {
			s.lose(chunk.Offset+int64(i)*format.BlockBytes, format.BlockBytes)
		}
	}
	return err
}

// lose adds the part of a range that is within the image, and merges it with the previous one.
func (s *survey) lose(offset, n int64) {
	n = min(n, s.intact.Size-offset)
	switch last := len(s.lost) - 1; {
	case n <= 0:
	case last >= 0 && s.lost[last].Offset+s.lost[last].Bytes == offset:
		s.lost[last].Bytes += n
	default:
		s.lost = append(s.lost, client.Span{Offset: offset, Bytes: n})
	}
}
