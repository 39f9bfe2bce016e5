package store

import (
	"errors"
	"testing"

	"strake/chunkd/format"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/blocksum"
	"strake/proto/frame"
)

// hashed reports whether the first block of a unit has its hash.
func hashed(t *testing.T, s *Store, a Append, offset layout.ShardOffset) bool {
	t.Helper()
	var src Source
	defer src.Close()
	ok(t, s.OpenSource(&src, a.Ref, []frame.ReadRange{{Offset: offset, Length: layout.BlockSize}}, true))
	if !src.Sums[0].Matches(a.Payload[:layout.BlockSize], blocksum.Place{ShardKey: a.Ref.ShardKey, Offset: offset}) {
		t.Errorf("the block at %d does not match %+v", offset, src.Sums[0])
	}
	return src.Sums[0].Hash != blocksum.NoHash
}

func TestHashesAreStoredOnlyOnceTheyArePermittedAndThenAlways(t *testing.T) {
	const large = 16 * layout.BlockSize
	mem, opts, permitted := newMem(), testOptions, false
	opts.BlockHashes = func() bool { return permitted }
	s, err := Open(formatted(t, mem), format.Superblock{}, opts)
	ok(t, err)
	ok(t, s.Create(testSpec(1)))
	before, after, logged := unitOf(1, 5, 1, 0, large), unitOf(1, 5, 2, large, large), unitOf(1, 5, 3, 2*large, layout.BlockSize)
	before.Durable, after.Durable, logged.Durable = true, true, true
	ok(t, s.Append(before))
	if sb, err := Inspect(mem); err != nil || sb.BlockHashes || hashed(t, s, before, 0) {
		t.Fatalf("the device has the new format before that was permitted (%v)", err)
	}
	permitted = true
	ok(t, s.Append(after))
	ok(t, s.Append(logged))
	crashed := mem.CrashClone(nil, 0)
	ok(t, s.Close())

	opts.BlockHashes = nil
	s, err = Open(crashed, format.Superblock{}, opts)
	ok(t, err)
	if !s.Superblock().BlockHashes || !hashed(t, s, after, large) || !hashed(t, s, logged, 2*large) {
		t.Error("after a power cut, the superblock or a unit lacks the new format")
	}
	checkAll(t, s, []Append{before, after, logged})
	ok(t, s.Close())
}

func TestSmallUnitsThatBypassTheLogKeepTheirHashes(t *testing.T) {
	const units = 256
	opts := testOptions
	opts.BlockHashes = func() bool { return true }
	s, err := Open(formatted(t, newMem()), format.Superblock{}, opts)
	ok(t, err)
	ok(t, s.Create(testSpec(1)))
	var run []Append
	for i := range units {
		run = append(run, unitOf(1, 5, layout.Seq(i+1), layout.ShardOffset(i)*layout.BlockSize, layout.BlockSize))
		ok(t, s.Append(run[i]))
	}
	ok(t, s.Sync(run[0].Epoch, s.Incarnation(), []frame.ShardRef{run[0].Ref}))
	for i, a := range run {
		if !hashed(t, s, a, layout.ShardOffset(i)*layout.BlockSize) {
			t.Fatalf("unit %d of a long run has no hash", i)
		}
	}
	ok(t, s.Close())
}

func TestAnAppendMustHaveTheWritersHashes(t *testing.T) {
	s := opened(t, formatted(t, newMem()))
	ok(t, s.Create(testSpec(1)))
	a := unitOf(1, 5, 1, 0, 2*layout.BlockSize)
	hashes := blocksum.AppendHashes(nil, a.Payload)
	a.Digest = blocksum.Digest([]uint32{hashes[0], hashes[1] + 1})
	if err := s.Append(a); !errors.Is(err, errs.Corrupt) {
		t.Errorf("with another digest: got %v, want corrupt", err)
	}
	a.Digest = blocksum.Digest(hashes)
	ok(t, s.Append(a))
	ok(t, s.Close())
}
