package cache

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/errs"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func blocksOf(segment uint64, first, end int) Span {
	return Span{Key: Key{Cell: 1, Segment: segment}, Start: first * BlockSize, End: end * BlockSize}
}

// stage claims spans, and writes what data returns for each.
func stage(t *testing.T, c *Cache, data func(Span) []byte, spans ...Span) *Stage {
	t.Helper()
	s := c.NewStage(1)
	for _, span := range spans {
		_, err := s.Claim(span)
		must(t, err)
	}
	must(t, s.Prepare())
	for _, span := range spans {
		must(t, s.Write(span, data(span)))
	}
	return s
}

func lie(s Span) []byte { return bytes.Repeat([]byte{7}, s.Len()) }

func TestStagedBlocksAreInvisibleUntilPublished(t *testing.T) {
	disk := newDisk()
	c := open(t, disk, 4)
	a, b := blocksOf(1, 2, 5), blocksOf(1, 60, 64)
	s := stage(t, c, lie, a, b)
	for range 2 {
		if hit := read(t, c, 1, a.Start, a.Len()); hit != 0 {
			t.Fatalf("%d staged bytes hit", hit)
		}
	}
	got := make([]byte, a.Len())
	if err := c.Peek(t.Context(), nil, a, got); !errors.Is(err, errs.NotFound) {
		t.Errorf("Peek without the stage: %v, want NotFound", err)
	}
	if err := c.Peek(t.Context(), s, a, got); err != nil || !bytes.Equal(got, lie(a)) {
		t.Errorf("Peek does not return what was staged: %v", err)
	}
	read(t, c, 1, 0, BlockSize) // the rest of the slot fills as usual

	must(t, errors.Join(s.Write(a, content(a)), s.Write(b, content(b)), s.Publish()))
	s.Release()
	must(t, c.Close())
	c = open(t, disk, 4)
	defer c.Close()
	for _, span := range []Span{a, b, blocksOf(1, 0, 1)} {
		if hit := read(t, c, 1, span.Start, span.Len()); hit != span.Len() {
			t.Errorf("%d bytes of %+v hit after a restart, want all", hit, span)
		}
	}
}

func TestAClaimExcludesOtherWritersUntilItIsReleased(t *testing.T) {
	c, span := open(t, newDisk(), 4), blocksOf(1, 0, 8)
	defer c.Close()
	fill, err := c.Prefetch(1, span)
	must(t, err)
	if _, err := c.NewStage(1).Claim(span); !errors.Is(err, errs.Overloaded) {
		t.Errorf("a claim during a fill: %v, want Overloaded", err)
	}
	fill.Abort()

	s, other := stage(t, c, lie, span), c.NewStage(2)
	if _, err := c.Prefetch(1, span); !errors.Is(err, errs.Overloaded) {
		t.Errorf("a prefetch of claimed blocks: %v, want Overloaded", err)
	}
	if _, err := other.Claim(blocksOf(1, 7, 9)); !errors.Is(err, errs.Overloaded) {
		t.Errorf("an overlapping claim: %v, want Overloaded", err)
	}
	_, err = other.Claim(blocksOf(1, 8, 9))
	must(t, err)
	other.Release()
	s.Release()
	for _, want := range []int{0, span.Len()} {
		if hit := read(t, c, 1, 0, span.Len()); hit != want {
			t.Errorf("%d bytes hit after the release, want %d", hit, want)
		}
	}
	if len(c.claims) != 0 || c.slots[0].users != 0 {
		t.Errorf("%d claims and %d users are left", len(c.claims), c.slots[0].users)
	}
}

// The checksums must not be what hides staged bytes after a crash, because a peer can forge them.
func TestNoRecordDescribesUnverifiedBlocksAfterAPowerCut(t *testing.T) {
	for seed := range uint64(40) {
		disk, rng, keep := newDisk(), rand.New(rand.NewPCG(seed, 0)), int(seed%5)*25
		c, span := open(t, disk, 4), blocksOf(2, 0, 64)
		read(t, c, 1, 0, 4*SlotSize)
		must(t, errors.Join(c.data.Sync(), c.index.Sync()))
		check := func(when string) {
			after := open(t, disk.CrashClone(rng, keep), 4)
			defer after.Close()
			slot, got := c.byKey[span.Key], make([]byte, SlotSize)
			_, err := after.data.ReadAt(got, dataOffset(slot, span))
			must(t, err)
			if after.slots[slot].valid != 0 && bytes.Contains(got, lie(span)[:512]) {
				t.Errorf("seed %d, %s: a slot with unverified bytes is valid", seed, when)
			}
		}
		s := stage(t, c, lie, span)
		check("while staged")
		must(t, c.data.Sync()) // as the kernel's writeback may
		must(t, errors.Join(s.Write(span, content(span)), s.Publish()))
		check("after a second attempt")
		s.Release()
		c.Close()
	}
}

func TestPeeksYieldToReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, slot := open(t, newDisk(), 4), blocksOf(1, 0, 64)
		defer c.Close()
		read(t, c, 1, 0, SlotSize)
		read(t, c, 1, 0, BlockSize)
		before := c.Stats()
		c.data = &serialFile{File: c.data}
		var peers sync.WaitGroup
		for range 256 {
			peers.Go(func() {
				if err := c.Peek(t.Context(), nil, slot, make([]byte, SlotSize)); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		began := time.Now()
		read(t, c, 1, 0, BlockSize)
		if took := time.Since(began); took > 300*time.Microsecond {
			t.Errorf("a read took %v, so it waited for more than one Peek", took)
		}
		peers.Wait()
		if hits := c.Stats().HitBytes - before.HitBytes; hits != BlockSize {
			t.Errorf("%d bytes count as hits, want only the read's %d", hits, BlockSize)
		}
	})
}
