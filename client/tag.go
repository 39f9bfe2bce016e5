package client

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"hash"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// TagReport is the result of verifying a tag.
type TagReport struct {
	Name    string `json:"name"`
	Digest  string `json:"digest"`           // the content digest, computed from the data that was read
	Ready   bool   `json:"ready"`            // the tag has a recorded digest to compare with
	SHA256  string `json:"sha256,omitempty"` // of all bytes, holes included; see VerifyOptions
	Bytes   int64  `json:"bytes"`            // the tag's size
	Content int64  `json:"content"`          // bytes in blocks that are not zero
	// DigestVersion is the version of Digest: that of the recorded digest, or 2 if there is none.
	DigestVersion int `json:"digest_version"`
}

// VerifyOptions configures VerifyTagWith.
type VerifyOptions struct {
	// Progress, if not nil, is called with the number of additional bytes covered, holes
	// included. The calls add up to the tag's size.
	Progress func(n int64)
	// MaxHoleBytes leaves TagReport.SHA256 empty for a tag with more bytes than this in
	// holes, because hashing their zeros takes time. Zero means no limit; a negative value
	// always leaves it empty. The digest is verified in any case.
	MaxHoleBytes int64
}

// DigestTag reads a tag's data in the background class, computes its content digest and
// records it. Chunk servers do this for every new tag; applications need not call it.
func (c *Cell) DigestTag(ctx context.Context, id uint64) error {
	v, err := c.openPinned(ctx, &pb.OpenSnapshotRequest{Id: id})
	if err != nil {
		return errs.Wrap(err, "open tag %d", id)
	}
	defer v.Close()
	v.class = layout.ClassBackground
	var d digests
	if err := v.scan(ctx, func(p []byte, off int64) error { d.add(p, off); return nil }); err != nil {
		return errs.Wrap(err, "compute the digest of %s", v.name)
	}
	v1, blocks := d.v1.Sum()
	v2, blocksV2 := d.v2.Sum()
	record := func(r *pb.MarkTagReadyRequest) error {
		_, err := call(ctx, c, "record the digest of "+v.name, func(ctx context.Context, m pb.MetaClient) (*pb.MarkTagReadyReply, error) {
			return m.MarkTagReady(ctx, r)
		})
		return err
	}
	err = record(&pb.MarkTagReadyRequest{Snapshot: id, Digest: v1[:], Blocks: blocks, DigestV2: v2[:], BlocksV2: blocksV2})
	if errs.KindOf(err) == errs.Version { // an older leader rejects fields that it does not know
		err = record(&pb.MarkTagReadyRequest{Snapshot: id, Digest: v1[:], Blocks: blocks})
	}
	return err
}

// DigestTag calls Cell.DigestTag in a session of its own.
func (j *Janitor) DigestTag(ctx context.Context, id layout.SnapshotID) error {
	cell, err := Dial(ctx, j.config())
	if err != nil {
		return err
	}
	defer cell.Close()
	return cell.DigestTag(ctx, uint64(id))
}

// VerifyTag is VerifyTagWith with read as the Progress function and no other option.
func (c *Cell) VerifyTag(ctx context.Context, name string, read func(n int64)) (TagReport, error) {
	return c.VerifyTagWith(ctx, name, VerifyOptions{Progress: read})
}

// VerifyTagWith reads all data of a tag or a snapshot and compares it with the recorded
// digest, if there is one. Errors: ErrCorrupt if they differ, and those of OpenSnapshot.
func (c *Cell) VerifyTagWith(ctx context.Context, name string, o VerifyOptions) (TagReport, error) {
	op := "verify " + name
	tag, err := c.lookUpSnapshot(ctx, name)
	if err != nil {
		return TagReport{}, errs.Wrap(err, "%s", op)
	}
	v, err := c.openPinned(ctx, &pb.OpenSnapshotRequest{Id: tag.Id})
	if err != nil {
		return TagReport{}, errs.Wrap(err, "%s", op)
	}
	defer v.Close()
	d, sum, err := v.hashData(ctx, o)
	if err != nil {
		return TagReport{}, errs.Wrap(err, "%s", op)
	}
	v1, _ := d.v1.Sum()
	v2, blocks := d.v2.Sum()
	r := TagReport{Name: v.name, Ready: len(tag.Digest) > 0, SHA256: hex.EncodeToString(sum),
		Bytes: v.Size(), Content: layout.BlockCount(blocks).Bytes(), DigestVersion: 2}
	got, want := v2[:], tag.DigestV2
	if r.Ready && len(want) == 0 {
		got, want, r.DigestVersion = v1[:], tag.Digest, 1
	}
	r.Digest = hex.EncodeToString(got)
	if r.Ready && !bytes.Equal(got, want) {
		return r, errs.New(errs.Corrupt, op, "the data has the digest %x, but the tag records %x", got, want).
			WithHint("the tag does not hold the data that was tagged: leave the cell unchanged and report this as a bug")
	}
	return r, nil
}

// hashData reads a snapshot and returns its digests and, if o allows, the SHA-256 of all bytes.
func (v *Volume) hashData(ctx context.Context, o VerifyOptions) (d *digests, sum []byte, err error) {
	holes := v.Size()
	if o.MaxHoleBytes > 0 {
		for e, err := range v.Extents(ctx, 0, v.Size()) {
			if err != nil {
				return nil, nil, err
			}
			holes -= e.Length
		}
	}
	d, image := &digests{}, imageHash{progress: o.Progress}
	if o.MaxHoleBytes == 0 || holes <= o.MaxHoleBytes {
		image.sha = sha256.New()
	}
	err = v.scan(ctx, func(p []byte, off int64) error {
		d.add(p, off)
		if err := image.zerosUntil(ctx, off); err != nil {
			return err
		}
		image.write(p)
		return nil
	})
	if err == nil {
		err = image.zerosUntil(ctx, v.Size())
	}
	if image.sha != nil {
		sum = image.sha.Sum(nil)
	}
	return d, sum, err
}

// imageHash follows a scan through a volume, holes included.
type imageHash struct {
	sha      hash.Hash     // nil: only progress is reported
	progress func(n int64) // may be nil
	at       int64
	zeros    []byte
}

func (h *imageHash) write(p []byte) {
	if h.sha != nil {
		h.sha.Write(p)
	}
	h.advance(int64(len(p)))
}

func (h *imageHash) advance(n int64) {
	h.at += n
	if h.progress != nil && n > 0 {
		h.progress(n)
	}
}

// zerosUntil passes over the hole that ends at end.
func (h *imageHash) zerosUntil(ctx context.Context, end int64) error {
	if h.sha == nil {
		h.advance(end - h.at)
	}
	for h.at < end && ctx.Err() == nil {
		if h.zeros == nil {
			h.zeros = make([]byte, scanPiece)
		}
		h.write(h.zeros[:min(scanPiece, end-h.at)])
	}
	return ctx.Err()
}
