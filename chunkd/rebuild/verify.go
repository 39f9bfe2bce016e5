package rebuild

import (
	"context"

	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/blocksum"
	"strake/proto/blocksum/mismatch"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/stripe"
)

const (
	// verifyRead and verifyPage limit the bytes of data read, and of headers listed, in one step. Both
	// fit in a CPU cache, and a step takes the CPU away from requests for only tens of microseconds.
	verifyRead = 256 << 10
	verifyPage = 32 << 10
)

// Verify checks every unit of a shard against its header, and that a restart would find the data
// file. It calls read for the shard's bytes, merging adjacent units. n is the number of bytes read.
// After an error, at is the offset of the first corrupt block or of the failed read.
func Verify(d *Device, ref frame.ShardRef, read func(at layout.ShardOffset, buf []byte) error) (n int64, at layout.ShardOffset, err error) {
	st, v := d.Store, newVerifier(d, ref, read)
	for next := layout.Seq(1); next != 0 && err == nil; {
		var page []byte
		if page, _, next, err = st.List(ref, next, verifyPage); err != nil {
			return v.done, 0, err
		}
		at, err = v.page(page)
	}
	if err == nil {
		at, err = v.end(st, ref)
	}
	return v.done, at, err
}

// verifier collects adjacent units and reads them together.
type verifier struct {
	dev   *Device
	ref   frame.ShardRef
	state store.State // the shard's state at the start
	read  func(at layout.ShardOffset, buf []byte) error
	holes map[layout.Seq][]int // blocks that are not read, by stripe
	buf   []byte
	done  int64 // bytes read

	from layout.ShardOffset // offset of the collected blocks
	crcs []uint32           // their expected checksums
}

func newVerifier(d *Device, ref frame.ShardRef, read func(at layout.ShardOffset, buf []byte) error) *verifier {
	stat, _ := d.Store.Stat(ref) // if it fails, so does the first read
	return &verifier{dev: d, ref: ref, state: stat.State, read: read}
}

// page collects the units that a page of encoded headers describes.
func (v *verifier) page(page []byte) (at layout.ShardOffset, err error) {
	for len(page) > 0 {
		h, size, err := stripe.Decode(page)
		if err != nil {
			return 0, err
		}
		page = page[size:]
		if h.Shape.Unit == 0 {
			continue
		}
		crcs, from := h.UnitCRCs(v.ref.Shard), 0
		for _, hole := range v.holes[h.Seq] {
			if at, err := v.add(h.Offset+layout.ShardOffset(from*layout.BlockSize), crcs[from:hole]); err != nil {
				return at, err
			}
			from = hole + 1
		}
		if at, err := v.add(h.Offset+layout.ShardOffset(from*layout.BlockSize), crcs[from:]); err != nil {
			return at, err
		}
	}
	return 0, nil
}

// add collects adjacent blocks.
func (v *verifier) add(offset layout.ShardOffset, crcs []uint32) (at layout.ShardOffset, err error) {
	if n := len(v.crcs) * layout.BlockSize; offset != v.from+layout.ShardOffset(n) || n >= verifyRead {
		if at, err := v.check(); err != nil {
			return at, err
		}
		v.from = offset
	}
	v.crcs = append(v.crcs, crcs...)
	return 0, nil
}

// end checks the remaining blocks, and that a restart would find the file.
func (v *verifier) end(st Store, ref frame.ShardRef) (at layout.ShardOffset, err error) {
	if at, err := v.check(); err != nil {
		return at, err
	}
	return 0, st.CheckFile(ref)
}

// check reads what was collected and checks it against the checksums.
func (v *verifier) check() (at layout.ShardOffset, err error) {
	crcs := v.crcs
	v.crcs = v.crcs[:0]
	for at = v.from; len(crcs) > 0; {
		blocks := min(len(crcs), verifyRead/layout.BlockSize)
		v.buf = aligned(v.buf, blocks*layout.BlockSize)
		if err := v.read(at, v.buf); err != nil {
			return at, err
		}
		v.done += int64(len(v.buf))
		for i, want := range crcs[:blocks] {
			if err := v.checkBlock(at, blockOf(v.buf, i), want); err != nil {
				return at, err
			}
			at += layout.BlockSize
		}
		crcs = crcs[blocks:]
	}
	return at, nil
}

// checkBlock checks one block; the store has made a block with a wrong hash fail its CRC too. A wrong
// block is read once more. The shard is claimed, so no repair can run between the two reads.
func (v *verifier) checkBlock(at layout.ShardOffset, block []byte, want uint32) error {
	if stripe.BlockCRC(block) == want {
		return nil
	}
	cause, err := mismatch.Transient, v.read(at, block)
	if err != nil {
		cause = mismatch.Unknown
	} else if stripe.BlockCRC(block) != want {
		cause, err = mismatch.Stored, errs.New(errs.Corrupt, "", "checksum mismatch in the block at %d", at)
	}
	if now, _ := v.dev.Store.Stat(v.ref); now.State != v.state && err != nil {
		return err // a finalization may have dropped the stripe
	}
	v.dev.record(cause, blocksum.Place{ShardKey: v.ref.ShardKey, Offset: at}, "wrong block in a read of the server's own drive")
	return err
}

// verifyWritten reads the whole shard back from the device, because a lost or misdirected
// write returns no error, and the leader may delete another copy once this one is in the placement. It
// checks against the sealed list, since a shard with doubts (records of damaged stripes) cannot be listed
// until Mend has run.
func (t *operation) verifyWritten(ctx context.Context, list []sealed) (err error) {
	v := newVerifier(t.Device, t.ref(), func(at layout.ShardOffset, buf []byte) error {
		return t.Device.Read(ctx, t.ref(), at, buf)
	})
	v.holes = t.holes
	var at layout.ShardOffset
	for i := 0; i < len(list) && err == nil; i++ {
		at, err = v.page(list[i].raw)
	}
	if err == nil {
		at, err = v.end(t.Device.Store, t.ref())
	}
	return errs.Wrap(err, "verify the written data at %d", at)
}

// VerifySealed checks a shard's stripe list against a seal, and every byte against that list.
// It changes nothing.
func (d *Device) VerifySealed(ctx context.Context, ref frame.ShardRef, seal *pb.ShardSeal) error {
	own, err := sealOfList(d.Store, ref)
	if err != nil {
		return err
	}
	want := stripe.ShardSeal{Count: seal.Count, Length: layout.ShardOffset(seal.Length)}
	copy(want.Digest[:], seal.Digest)
	if own != want {
		return errs.New(errs.Corrupt, "", "its list of %d stripes does not match the seal's list of %d", own.Count, want.Count)
	}
	_, _, err = Verify(d, ref, func(at layout.ShardOffset, buf []byte) error { return d.Read(ctx, ref, at, buf) })
	return err
}

// sealOfList computes the seal of a shard's stripe list.
func sealOfList(st Store, ref frame.ShardRef) (sum stripe.ShardSeal, err error) {
	err = eachHeader(st, ref, func(h *stripe.Header, _ []byte) error {
		sum.Add(h)
		return nil
	})
	return sum, err
}

// eachHeader visits a shard's stripe headers in order, decoded and encoded.
func eachHeader(st Store, ref frame.ShardRef, visit func(h *stripe.Header, raw []byte) error) (err error) {
	for next := layout.Seq(1); next != 0; {
		var page []byte
		if page, _, next, err = st.List(ref, next, verifyPage); err != nil {
			return err
		}
		for len(page) > 0 {
			h, size, err := stripe.Decode(page)
			if err != nil {
				return err
			}
			if err := visit(h, page[:size]); err != nil {
				return err
			}
			page = page[size:]
		}
	}
	return nil
}
