package dataset

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"hash"
	"sync/atomic"

	"github.com/zeebo/xxh3"

	"strake/client"
	"strake/client/dataset/internal/index"
)

const (
	idBytes = len(index.Trailer{}.ID)
	// probedBlocks is how many blocks of the tar, and of the indexes, identify a version without a stored
	// ID. Saved training states depend on this number.
	probedBlocks = 256
)

// ID returns a string that identifies the version's content. The import fixes it, so a clone, a
// restored archive and a standby's copy have the same ID, and a version with other files has another.
//
// Releases up to 0.6.0 stored no ID. For their versions, each call reads up to 2 MiB, and derives
// the ID from the totals, the name of the imported tag, and blocks from all over the files and indexes.
// Errors: those of the Source.
func (d *Dataset) ID(ctx context.Context) (string, error) {
	if d.trailer.ID != [idBytes]byte{} {
		return hex.EncodeToString(d.trailer.ID[:]), nil
	}
	t := d.trailer
	indexBytes := t.Pages * index.PageSize
	if d.samples != nil {
		indexBytes += t.Samples.Pages * index.SamplePageSize
	}
	probes := append(spreadBlocks(0, t.Offset), spreadBlocks(t.Offset, indexBytes)...)
	if err := d.src.ReadBatch(ctx, probes); err != nil {
		return "", d.wrap(err)
	}
	h := sha256.New()
	h.Write(t.Encode())
	for _, probe := range probes {
		h.Write(probe.Buf)
	}
	return hex.EncodeToString(h.Sum(nil)[:idBytes]), nil
}

// spreadBlocks returns reads of up to probedBlocks blocks, at even distances in the n bytes at offset.
func spreadBlocks(offset, n int64) []client.Range {
	blocks := n / blockSize
	ranges := make([]client.Range, min(blocks, probedBlocks))
	for i := range ranges {
		block := int64(i) * blocks / int64(len(ranges))
		ranges[i] = client.Range{Offset: offset + block*blockSize, Buf: make([]byte, blockSize)}
	}
	return ranges
}

// ID returns a string that identifies the samples and their order. It covers [Dataset.ID] and the
// files that were selected, so patterns that select the same samples give the same ID.
// Errors: those of the Source.
func (s *Samples) ID(ctx context.Context) (string, error) {
	version, err := s.dataset.ID(ctx)
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256(append([]byte(version), s.files[:]...))
	return hex.EncodeToString(sum[:idBytes]), nil
}

// newID returns the ID of the version whose index is x. It is a hash rather than a random number, so
// that repeating an import gives the same digest. The base's ID stands for the data of the base's files,
// which the import need not read.
func (im *importer) newID(ctx context.Context, x *localIndex) (id [idBytes]byte, err error) {
	var baseID string
	if im.base != nil {
		if baseID, err = im.base.ID(ctx); err != nil {
			return id, err
		}
	}
	h, content := sha256.New(), &im.copier.content
	hashFields(h, baseID, int64(content.high.Load()), int64(content.low.Load()))
	for _, tree := range []index.Tree{x.trailer.Files, x.trailer.Nodes} {
		for r, err := range x.Scan(ctx, tree, 0, tree.Records) {
			if err != nil {
				return id, err
			}
			hashFields(h, r.Key+"\x00"+r.Target, r.Type(), r.Size)
		}
	}
	return [idBytes]byte(h.Sum(nil)), nil
}

// hashFields adds a text and two numbers to a hash.
func hashFields(h hash.Hash, text string, a, b int64) {
	p := make([]byte, 0, 3*binary.MaxVarintLen64+len(text))
	for _, n := range []int64{a, b, int64(len(text))} {
		p = binary.AppendVarint(p, n)
	}
	h.Write(append(p, text...))
}

// filePart is the data of a file from the given offset on.
type filePart struct {
	name   string
	offset int64
	data   []byte
}

// contentSum is a hash of parts of files that does not depend on their order. It is safe for concurrent use.
type contentSum struct{ high, low atomic.Uint64 }

func (s *contentSum) add(parts []filePart) {
	for _, p := range parts {
		sum := xxh3.Hash128Seed(p.data, xxh3.HashStringSeed(p.name, uint64(p.offset)))
		s.high.Add(sum.Hi)
		s.low.Add(sum.Lo)
	}
}
