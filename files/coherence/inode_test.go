package coherence

import (
	"testing"
	"time"
)

// These tests show single decisions. Command mountmodel checks that they add up.

const pageSize = 8

func opened(d Descriptor) *Inode {
	in := New(&Policy{Lifetime: time.Minute, Leases: true, PageSize: pageSize, UnlocksEarly: true, MapsDirect: true})
	d.Direct = in.Open(d, 0).Direct
	in.Add(d)
	return &in
}

func expect[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

func TestAChangedFileIsInvalidatedOnceUntilItHasSettled(t *testing.T) {
	in, now := opened(Descriptor{Reads: true}), time.Unix(1000, 0)
	version := func(n uint64) Attributes { return Attributes{Regular: true, Mode: 0o644, Version: n} }
	expect(t, "the first lifetime", in.Lease(now, true), time.Minute)
	in.Observe(now, version(1), version(2), true)
	expect(t, "an invalidation after the node's own change", in.HasStaleLease(), false)
	in.Observe(now, version(2), version(3), false)
	expect(t, "an invalidation after another node's", in.HasStaleLease(), true)
	in.Invalidated()
	expect(t, "the lifetime after that", in.Lease(now, true), 0)
	in.Observe(now, version(3), version(4), false)
	expect(t, "a second invalidation", in.HasStaleLease(), false)
	expect(t, "the lifetime once settled", in.Lease(now.Add(SettleTime), true), time.Minute)
}

func TestTheEarlierOfAReaderAndAnAppenderDecidesOnDirectIO(t *testing.T) {
	reader, appender := Descriptor{Reads: true}, Descriptor{Writes: true, Appends: true}
	expect(t, "a reader after an appender", opened(appender).Open(reader, 0).Direct, true)
	in := opened(reader)
	expect(t, "an appender after a reader", in.Open(appender, 0).Direct, false)
	in.Remove(reader)
	expect(t, "an appender after the reader's close", in.Open(appender, 0).Direct, true)
}

func TestAWriteDropsOnlyThePagesThatAReadMayHaveOvertaken(t *testing.T) {
	write := Request{Range{4, 12}, 10, 1}
	for name, c := range map[string]struct {
		read               Request
		unlocked, doubtful bool
	}{
		"another page":                      {Request{Range{16, 24}, 12, 2}, false, false},
		"the first page":                    {Request{Range{0, 8}, 8, 2}, true, false},
		"the last page, after the write":    {Request{Range{8, 16}, 12, 2}, true, false},
		"the last page, before the write":   {Request{Range{8, 16}, 8, 2}, false, true},
		"the last page, by the same thread": {Request{Range{8, 16}, 8, 1}, false, false},
	} {
		in := opened(Descriptor{Writes: true})
		in.Read(c.read)
		stale := in.Wrote(write, make([]byte, 8), true)
		expect(t, name, [2]bool{!stale.Unlocked.Empty(), !stale.Doubtful.Empty()}, [2]bool{c.unlocked, c.doubtful})
	}
}

func TestTheWriteBackOfAnOvertakenPageNeverUndoesTheWrite(t *testing.T) {
	in, read := opened(Descriptor{Writes: true}), Request{Range: Range{0, pageSize}}
	in.Read(read)
	in.Wrote(Request{Range{2, 5}, 10, 1}, []byte("new"), true)
	page := []byte("m.old...")
	expect(t, "success before the reply", in.WriteBack(page, 0), true)
	expect(t, "what is written back", string(page), "m.new...")
	in.Answered()
	expect(t, "success without the write after the reply", in.WriteBack([]byte("m.old..."), 0), false)
	in.Wrote(Request{Range{3, 4}, 12, 1}, []byte("o"), true)
	expect(t, "success with a later write", in.WriteBack([]byte("m.now..."), 0), true)
	in.Read(read)
	expect(t, "success for a page that was read again", in.WriteBack([]byte("m.any..."), 0), true)
}

func TestAPieceWaitsUnlessItContinuesTheLastOne(t *testing.T) {
	in := opened(Descriptor{Writes: true, Appends: true})
	in.Appended(100)
	expect(t, "the next piece", in.MayFollowPiece(100), false)
	expect(t, "a later piece", in.MayFollowPiece(200), true)
	in.Resized(0)
	expect(t, "the same offset after a truncation", in.MayFollowPiece(100), true)
}
