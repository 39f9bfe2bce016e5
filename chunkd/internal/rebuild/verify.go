package rebuild

import (
	"context"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/stripe"
)

const (
	// verifyRead and verifyPage limit the bytes of data read, and of headers listed, in one step. Both
	// fit in a CPU cache, and a step keeps the CPU from requests for only tens of microseconds.
	verifyRead = 256 << 10
	verifyPage = 32 << 10
)

// Verify checks every unit of a shard against its header, and that a restart would find the data
// file. It calls read for the shard's bytes, merging adjacent units. n is the number of bytes read.
// After an error, at is the offset of the first corrupt block or of the failed read.
func Verify(st Store, ref frame.ShardRef, read func(at layout.ShardOffset, buf []byte) error) (n int64, at layout.ShardOffset, err error) {
	v := verifier{shard: ref.Shard, read: read}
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

// verifier collects units that lie next to each other, and reads them together.
type verifier struct {
	shard layout.ShardIndex
	read  func(at layout.ShardOffset, buf []byte) error
	holes map[layout.Seq][]int // blocks that are not read, by stripe
	buf   []byte
	done  int64 // bytes read

	from layout.ShardOffset // offset of the collected blocks
	crcs []uint32           // their expected checksums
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
		crcs, from := h.UnitCRCs(v.shard), 0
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

// end checks what is left, and that a restart would find the file.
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
			if stripe.BlockCRC(v.buf[i*layout.BlockSize:(i+1)*layout.BlockSize]) != want {
				return at, errs.New(errs.Corrupt, "", "checksum mismatch in the block at %d", at)
			}
			at += layout.BlockSize
		}
		crcs = crcs[blocks:]
	}
	return at, nil
}

// verifyWritten reads the whole shard back from the device, because a lost or misdirected
// write returns no error, and the leader may delete another copy once this one counts. It
// checks against the sealed list, since a shard with doubts cannot list itself until Mend has
// run.
func (t *operation) verifyWritten(ctx context.Context, list []sealed) (err error) {
	v := verifier{shard: t.spec.Key.Shard, holes: t.holes, read: func(at layout.ShardOffset, buf []byte) error {
		return t.Device.Read(ctx, t.ref(), at, buf)
	}}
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
	_, _, err = Verify(d.Store, ref, func(at layout.ShardOffset, buf []byte) error { return d.Read(ctx, ref, at, buf) })
	return err
}

// sealOfList computes the seal of a shard's stripe list.
func sealOfList(st Store, ref frame.ShardRef) (sum stripe.ShardSeal, err error) {
	for next := layout.Seq(1); next != 0; {
		var page []byte
		if page, _, next, err = st.List(ref, next, verifyPage); err != nil {
			return sum, err
		}
		for len(page) > 0 {
			h, size, err := stripe.Decode(page)
			if err != nil {
				return sum, err
			}
			sum.Add(h)
			page = page[size:]
		}
	}
	return sum, nil
}
