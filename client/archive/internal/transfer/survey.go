package transfer

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"strake/client"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/repo"
	"strake/internal/errs"
)

// Survey is the result of reading a whole image.
type Survey struct {
	Repo   repo.Repo
	Intact format.Image // the image with zeros for what is lost

	mu     sync.Mutex
	Damage error         // guarded by mu: the first damage that was found
	Lost   []client.Span // guarded by mu; empty if only overwritten blocks are damaged
}

// SurveyImage reads an image to its end, regardless of damage. The survey is never nil.
func SurveyImage(ctx context.Context, r repo.Repo, image format.Image, progress func(bytes int64)) (s *Survey, err error) {
	s = &Survey{Repo: r, Intact: format.Image{Size: image.Size, Digest: image.Digest, Key: image.Key}}
	for _, ref := range image.Pages {
		switch _, err := r.Page(ctx, image, ref.Offset); {
		case err == nil:
			s.Intact.Pages = append(s.Intact.Pages, ref)
		case errors.Is(err, errs.Corrupt):
			s.Damage = cmp.Or(s.Damage, r.RecordDamage(ctx, ref.Ref, err))
			s.addLost(ref.Offset, format.PageBytes)
		default:
			return s, err
		}
	}
	count := func(bytes int64) {
		s.Intact.Content += bytes
		progress(bytes)
	}
	s.Intact.Digest, err = Read(ctx, r, s.Intact, count, s.Fetch, nil)
	if err != nil {
		return s, err
	}
	if len(s.Lost) == 0 {
		return s, CheckDigest(image, s.Intact.Digest)
	}
	spans := slices.SortedFunc(slices.Values(s.Lost), func(a, b client.Span) int { return cmp.Compare(a.Offset, b.Offset) })
	s.Lost = nil
	for _, span := range spans {
		s.addLost(span.Offset, span.Bytes)
	}
	return s, nil
}

// Fetch reads a chunk, and leaves zeros for what is damaged.
func (s *Survey) Fetch(ctx context.Context, chunk format.Chunk, buf []byte) error {
	damage := s.Repo.ReadChunk(ctx, chunk.Layers, buf)
	if !errors.Is(damage, errs.Corrupt) {
		return damage
	}
	s.mu.Lock() // held during I/O, so that only one damaged object is in memory
	defer s.mu.Unlock()
	s.Damage = cmp.Or(s.Damage, damage)
	lost, err := s.Repo.SalvageChunk(ctx, chunk.Layers, buf)
	for i := range lost {
		if lost[i] {
			s.addLost(chunk.Offset+int64(i)*format.BlockBytes, format.BlockBytes)
		}
	}
	return err
}

// addLost adds a range to Lost, clipped to the image. It merges the range with the previous one if they are
// adjacent.
func (s *Survey) addLost(offset, n int64) {
	n = min(n, s.Intact.Size-offset)
	switch last := len(s.Lost) - 1; {
	case n <= 0:
	case last >= 0 && s.Lost[last].Offset+s.Lost[last].Bytes == offset:
		s.Lost[last].Bytes += n
	default:
		s.Lost = append(s.Lost, client.Span{Offset: offset, Bytes: n})
	}
}
