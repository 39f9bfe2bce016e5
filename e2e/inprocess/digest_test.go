package inprocess

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"hash/crc32"
	"slices"
	"sync/atomic"
	"testing"

	"strake/client"
	"strake/client/janitor"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
	"strake/proto/stripe"
)

// selfChecked returns blocks that each end in their own CRC32C, and so all have one checksum.
func selfChecked(seed uint64, blocks int) []byte {
	data := pattern(seed, blocks*block)
	for b := range slices.Chunk(data, block) {
		binary.LittleEndian.PutUint32(b[block-4:], stripe.BlockCRC(b[:block-4]))
	}
	return data
}

// likeZeros returns a block that is not zero but has the checksum of zeros: CRC32C is
// linear, and these bytes are a multiple of its polynomial.
func likeZeros(t *testing.T) []byte {
	data := make([]byte, block)
	data[0] = 1
	binary.LittleEndian.PutUint32(data[1:], ^crc32.Update(^uint32(0), stripe.Castagnoli, data[:1]))
	if stripe.BlockCRC(data) != stripe.BlockCRC(make([]byte, block)) {
		t.Fatal("the block does not have the checksum of zeros")
	}
	return data
}

func tagged(t *testing.T, c *Cell, cell *client.Cell, name string) client.SnapshotInfo {
	t.Helper()
	if _, err := cell.CreateTags(t.Context(), name); err != nil {
		t.Fatal(err)
	}
	return readyTag(t, c, cell, name)
}

func TestEqualChecksumsAreNotEqualData(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 3})
		cell, v := volume(t, c, 16*mib, 2, 1)
		first := selfChecked(1, 600)
		write(t, v, first, 0)
		a := tagged(t, c, cell, "v@a")
		second := slices.Concat(selfChecked(2, 2), first[2*block:5*block], pattern(3, block), selfChecked(4, 594))
		write(t, v, second, 0)
		b := tagged(t, c, cell, "v@b")
		write(t, v, likeZeros(t), 1000*block)
		write(t, v, make([]byte, block), 1001*block)
		third := tagged(t, c, cell, "v@c")
		create(t, cell, "short", block, 2, 1)
		for _, test := range [][3]string{
			{"v@a", "v@b", "[0+2 5+595]"}, {"v@b", "v@c", "[1000+1]"}, {"v@c", "v", "[]"}, {"v@c", "short", "[0+600 1000+1]"},
		} {
			var got []string
			err := cell.Diff(t.Context(), test[0], test[1], func(off, n int64) error {
				got = append(got, fmt.Sprintf("%d+%d", off/block, n/block))
				return nil
			})
			if err != nil || fmt.Sprint(got) != test[2] {
				t.Errorf("diff %s %s: blocks %v, %v; want %s", test[0], test[1], got, err, test[2])
			}
		}
		if b.Digest == third.Digest || b.DigestV1 != third.DigestV1 || third.DigestVersion != 2 || third.Content != 601*block {
			t.Errorf("tags %+v and %+v", b, third)
		}
		frozenAs(t, cell, "v@"+third.Digest, likeZeros(t), 1000*block)
		frozenAs(t, cell, "v@"+a.DigestV1, first, 0)
		_, err := cell.OpenDigest(t.Context(), "", b.DigestV1)
		fails(t, "open by an ambiguous digest", err, client.ErrConflict)
		unfreeze(t, cell, "v@c")
		_, err = cell.OpenDigest(t.Context(), "", third.Digest)
		fails(t, "open by a removed tag's digest", err, client.ErrNotFound)
	})
}

func TestTheDigestOfAThinVolumeReadsOnlyItsData(t *testing.T) {
	long(t)
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 3})
		cell, small := volume(t, c, 64*mib, 2, 1)
		if _, err := cell.CreateVolume(t.Context(), "huge", client.VolumeOptions{Size: 1 << 48, K: 2, M: 1, Overcommit: true}); err != nil {
			t.Fatal(err)
		}
		huge, image := open(t, cell, "huge", writing), make([]byte, 64*mib)
		for i, at := range []int64{block, 3 * block, 4 * mib, 20 * mib, 40 * mib, 50 * mib} {
			data := pattern(uint64(i), block+i*mib)
			write(t, small, data, at)
			write(t, huge, data, at)
			copy(image[at:], data)
		}
		tag := tagged(t, c, cell, "v@t")
		if other := tagged(t, c, cell, "huge@t"); other.Digest != tag.Digest {
			t.Errorf("the same data has the digests %s and %s", tag.Digest, other.Digest)
		}
		sum := sha256.Sum256(image)
		for name, want := range map[string]string{"v@t": hex.EncodeToString(sum[:]), "huge@t": ""} {
			var covered int64
			r, err := cell.VerifyTagWith(t.Context(), name, client.VerifyOptions{MaxHoleBytes: 1 << 30, Progress: func(n int64) { covered += n }})
			if err != nil || !r.Ready || r.Digest != tag.Digest || r.SHA256 != want || covered != r.Bytes {
				t.Errorf("%s: %+v, %v, progress %d; want SHA-256 %q", name, r, err, covered, want)
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var covered int64
		_, err := cell.VerifyTag(ctx, "huge@t", func(n int64) {
			if covered += n; covered > 64*mib {
				cancel()
			}
		})
		fails(t, "cancel while a hole is hashed", err, client.ErrCanceled)
	})
}

// pausedDigests is a chunk server's janitor that computes no digests while paused is set.
type pausedDigests struct {
	*janitor.Janitor
	paused *atomic.Bool
}

func (p pausedDigests) DigestTag(ctx context.Context, id layout.SnapshotID) error {
	if p.paused.Load() {
		return errs.New(errs.Unavailable, "", "digests are paused")
	}
	return p.Janitor.DigestTag(ctx, id)
}

// TestVersion1DigestsOpenTheirTagsUnlessAmbiguous records tags as the first releases stored them, without a version 2 digest.
func TestVersion1DigestsOpenTheirTagsUnlessAmbiguous(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const blocks = 8
		var paused atomic.Bool
		c := start(t, Options{Chunkds: 3, Recoverer: func(j *janitor.Janitor) Jobs { return pausedDigests{j, &paused} }})
		cell, v := volume(t, c, mib, 2, 1)
		data := selfChecked(1, blocks)
		write(t, v, data, 0)
		// All data in this test has the same checksums, and so the same version 1 digest.
		digest := got[[]byte](t)(hex.DecodeString(tagged(t, c, cell, "v@model").DigestV1))
		unfreeze(t, cell, "v@model")
		paused.Store(true)
		taggedV1 := func(name string) client.SnapshotInfo {
			tags := got[[]client.SnapshotInfo](t)(cell.CreateTags(t.Context(), name))
			request := &pb.MarkTagReadyRequest{Snapshot: tags[0].ID, Digest: digest, Blocks: blocks}
			succeeds(t, errOf(pb.NewMetaClient(cell.Internal().Leader()).MarkTagReady(t.Context(), request)))
			return readyTag(t, c, cell, name)
		}
		old := taggedV1("v@old")
		if old.DigestVersion != 1 || old.Digest != old.DigestV1 {
			t.Fatalf("%+v", old)
		}
		write(t, v, data, 0) // the same data at another location
		taggedV1("v@same")
		frozenAs(t, cell, "v@"+old.Digest, data, 0)
		write(t, v, selfChecked(2, blocks), 0)
		taggedV1("v@other")
		_, err := cell.OpenDigest(t.Context(), "", old.Digest)
		fails(t, "open by an ambiguous digest", err, client.ErrConflict)
		fails(t, "remove by an ambiguous digest", cell.RemoveSnapshot(t.Context(), "v@"+old.Digest), client.ErrConflict)
		unfreeze(t, cell, "v@other")

		paused.Store(false)
		write(t, v, data, 0)
		if tag := tagged(t, c, cell, "v@new"); tag.DigestVersion != 2 {
			t.Errorf("a new tag has no version 2 digest: %+v", tag)
		}
		if err := cell.DigestTag(t.Context(), old.ID); err != nil { // a repeat changes nothing
			t.Fatal(err)
		}
		r, err := cell.VerifyTag(t.Context(), "v@"+old.Digest, nil)
		if err != nil || r.Name != "v@old" || !r.Ready || r.Digest != old.Digest || r.DigestVersion != 1 {
			t.Errorf("%+v, %v", r, err)
		}
	})
}

// A new tag's leaves are hashed in parallel, while a verification goes through the data in order.
func TestTheDigestOfSeveralLeavesIsThatOfOnePass(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const leaf = 256 * mib
		c := start(t, Options{})
		cell, v := volume(t, c, 6*leaf+mib, 4, 2)
		for i, at := range []int64{0, leaf - mib/2, 3 * leaf, 6 * leaf} {
			write(t, v, pattern(uint64(i), mib), at)
		}
		write(t, v, make([]byte, mib), 4*leaf)
		closed(t, v)
		succeeds(t, errOf(cell.CreateTags(t.Context(), "v@t")))
		c.Eventually("the recorded digest is verified", func() error {
			report, err := cell.VerifyTagWith(t.Context(), "v@t", client.VerifyOptions{MaxHoleBytes: 1})
			succeeds(t, err)
			if !report.Ready || report.Content != 4*mib {
				return fmt.Errorf("%+v", report)
			}
			return nil
		})
	})
}
