package openfile_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"strake/files"
	"strake/files/filestest"
	"strake/files/node"
	"strake/files/node/leasetime"
	"strake/files/node/openfile"
	"strake/files/pagemerge"
	"strake/internal/errs"
)

// pageCache is what a kernel keeps of a file that is mapped.
type pageCache struct {
	t     *testing.T
	h     *node.Handle
	pages map[int][]byte
}

func (c *pageCache) page(block int) []byte {
	if c.pages[block] == nil {
		c.pages[block] = make([]byte, files.BlockSize)
		_, err := c.h.ReadPages(c.t.Context(), c.pages[block], uint64(block*files.BlockSize))
		must(c.t, err)
	}
	return c.pages[block]
}

func (c *pageCache) writeBack(block int) {
	must(c.t, c.h.WriteBack(c.t.Context(), c.pages[block], uint64(block*files.BlockSize)))
}

func (c *pageCache) dropAll() {
	_, _, mark := c.h.CachedPages()
	for _, block := range slices.Sorted(maps.Keys(c.pages)) {
		c.writeBack(block)
	}
	clear(c.pages)
	c.h.PagesDropped(mark, true)
}

// TestWritingPagesBackChangesOnlyWhatWasStoredInThem has nodes change bytes of shared blocks, each
// through cached pages that may be many versions old. Two values make it likely that a byte returns
// to what it was.
func TestWritingPagesBackChangesOnlyWhatWasStoredInThem(t *testing.T) {
	const blocks, bytesUsed = 3, 4
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		ctx, random := t.Context(), rand.New(rand.NewPCG(1, 2))
		a, b := twoWriters(t, cell)
		must(t, a.Truncate(ctx, blocks*files.BlockSize))
		must(t, a.Sync(ctx))
		must(t, b.Refresh(ctx))
		var caches []*pageCache
		for _, h := range []*node.Handle{a, b} {
			h.TrackPages()
			caches = append(caches, &pageCache{t, h, map[int][]byte{}})
		}
		want := make([]byte, blocks*files.BlockSize)
		for step := range 600 {
			c, block, at, value := caches[random.IntN(2)], random.IntN(blocks), random.IntN(bytesUsed), byte(random.IntN(2))
			off := block*files.BlockSize + at
			switch random.IntN(20) {
			case 0:
				c.dropAll()
			case 1:
				delete(c.pages, block)
				time.Sleep(3 * time.Second) // Garbage that no cached page needs is freed meanwhile.
				continue
			case 2, 3, 4, 5, 6, 7:
				c.page(block)[at] = value
				_, err := c.h.WriteAt(ctx, []byte{value}, uint64(off))
				must(t, err)
				want[off] = value
			default:
				if c.page(block)[at] != value {
					want[off] = value
				}
				c.page(block)[at] = value
				c.writeBack(block)
			}
			got := make([]byte, len(want))
			if _, err := c.h.ReadAt(ctx, got, 0); c.h.Exclusive() && (err != nil || !bytes.Equal(got, want)) {
				t.Fatalf("after step %d, the file differs from the model: %v", step, err)
			}
		}
		for _, c := range caches {
			c.dropAll()
			if _, outdated, _ := c.h.CachedPages(); outdated {
				c.dropAll()
			}
			if _, outdated, _ := c.h.CachedPages(); outdated {
				t.Error("the node still keeps old versions for copies that are gone")
			}
		}
	})
}

// filledElsewhere returns the pages of a file of zeros that one node has mapped, and a function
// that has another node fill it with 0xff.
func filledElsewhere(t *testing.T, cell *filestest.Cell) (c *pageCache, fill func()) {
	ctx := t.Context()
	a, b := twoWriters(t, cell)
	must(t, a.Truncate(ctx, files.BlockSize))
	must(t, a.Sync(ctx))
	must(t, b.Refresh(ctx))
	b.TrackPages()
	return &pageCache{t, b, map[int][]byte{}}, func() {
		_, err := a.WriteAt(ctx, bytes.Repeat([]byte{0xff}, files.BlockSize), 0)
		must(t, err)
		must(t, a.Sync(ctx))
	}
}

func TestANewPageHasWhatAnotherNodeHasJustWritten(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		c, fill := filledElsewhere(t, cell)
		fill()
		time.Sleep(2 * openfile.MinTrust)
		if got := c.page(0)[0]; got != 0xff {
			t.Errorf("the copy begins with %#x", got)
		}
	})
}

func TestAWriteThatArrivesAfterItsWriteBackExplainsOnlyItsOwnBytes(t *testing.T) {
	for writtenAt, want := range map[uint64]errs.Kind{0: errs.OK, 1: errs.Conflict, 8: errs.Conflict} {
		t.Run(fmt.Sprint(writtenAt), func(t *testing.T) {
			inCell(t, func(t *testing.T, cell *filestest.Cell) {
				c, fill := filledElsewhere(t, cell)
				page := c.page(0)
				fill()
				page[0] = 5
				time.AfterFunc(time.Second, func() { c.h.ExpectWrite(writtenAt, 2) })
				if err := c.h.WriteBack(t.Context(), page, 0); errs.KindOf(err) != want {
					t.Errorf("with a write at %d, the write-back returned %v", writtenAt, err)
				}
			})
		})
	}
}

func TestAMergeInventsNoValue(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		c, fill := filledElsewhere(t, cell)
		page := c.page(0)
		fill()
		binary.LittleEndian.PutUint64(page, 5) // Only its first byte differs from the cached page's zeros.
		if err := c.h.WriteBack(t.Context(), page, 0); errs.KindOf(err) != errs.Conflict {
			t.Errorf("the write-back returned %v", err)
		}
		got := make([]byte, 8)
		_, err := c.h.ReadAt(t.Context(), got, 0)
		must(t, err)
		if value := int64(binary.LittleEndian.Uint64(got)); value != -1 {
			t.Errorf("the file has %d", value)
		}
	})
}

func TestAPageThatIsWrittenBackAfterItWasDroppedUndoesNothing(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		ctx := t.Context()
		c, fill := filledElsewhere(t, cell)
		late := c.page(0)
		fill()
		must(t, c.h.Refresh(ctx))
		clear(c.pages)
		c.dropAll()
		if _, outdated, _ := c.h.CachedPages(); outdated {
			t.Error("copies that were dropped still count as outdated")
		}
		time.Sleep(pagemerge.KeepDropped / 2) // Garbage that no cached page needs is freed meanwhile.
		must(t, c.h.WriteBack(ctx, late, 0))
		if got := c.page(0); bytes.Count(got, []byte{0xff}) != files.BlockSize {
			t.Errorf("only %d of the other node's bytes are left", bytes.Count(got, []byte{0xff}))
		}
	})
}

func TestDroppedPagesSoonHoldNoVersion(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		c, fill := filledElsewhere(t, cell)
		c.page(0)
		fill()
		must(t, c.h.Refresh(t.Context()))
		clear(c.pages)
		c.dropAll()
		_, err := c.h.WriteAt(t.Context(), []byte{1}, 0)
		must(t, err)
		if _, outdated, _ := c.h.CachedPages(); outdated {
			t.Error("a write into a block without a copy asks for another refresh")
		}
		time.Sleep(2 * (pagemerge.KeepDropped + maintainInterval))
		beat := c.h.Table().Heartbeat()
		if versions := len(beat.Open) / 2; versions != 1 {
			t.Errorf("the node still holds %d versions", versions)
		}
	})
}

func TestAWriteBackAfterItsRecordsHaveExpiredFailsAndUndoesNothing(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		c, fill := filledElsewhere(t, cell)
		late := c.page(0)
		fill()
		must(t, c.h.Refresh(t.Context()))
		clear(c.pages)
		c.dropAll()
		time.Sleep(3 * pagemerge.KeepDropped)
		if err := c.h.WriteBack(t.Context(), late, 0); errs.KindOf(err) != errs.Conflict {
			t.Errorf("the write-back returned %v", err)
		}
		if left := bytes.Count(c.page(0), []byte{0xff}); left != files.BlockSize {
			t.Errorf("only %d of the other node's bytes are left", left)
		}
		c.writeBack(0) // A page that was read again is known again.
	})
}

func TestTheZerosAfterAnOldEndAreNoStoresWithPagesOfAnySize(t *testing.T) {
	const oldSize = 100
	added := bytes.Repeat([]byte("n"), 20000)
	// Each function leaves the added bytes in the file, and zeros in their place in the page.
	for name, grow := range map[string]func(t *testing.T, own, other *node.Handle, page []byte){
		"an append that bypasses the page": func(t *testing.T, own, _ *node.Handle, _ []byte) {
			appendWithin(t, own, string(added), time.Second)
		},
		"a write-back that ends at the old size": func(t *testing.T, own, other *node.Handle, page []byte) {
			appendWithin(t, other, string(added), time.Second)
			must(t, other.Sync(t.Context()))
			must(t, own.Refresh(t.Context()))
			_, err := own.ReadPages(t.Context(), page, 0)
			must(t, err)
			clear(page[oldSize:])
			must(t, own.WriteBack(t.Context(), page[:oldSize], 0))
		},
		"a truncation of an outdated page": func(t *testing.T, own, other *node.Handle, page []byte) {
			appendWithin(t, own, string(added), time.Second)
			_, err := own.ReadPages(t.Context(), page, 0)
			must(t, err)
			_, err = other.WriteAt(t.Context(), added, oldSize)
			must(t, err)
			must(t, own.Truncate(t.Context(), oldSize))
			clear(page[oldSize:])
			appendWithin(t, other, string(added), leasetime.Save)
		},
	} {
		for _, pageSize := range []int{4 << 10, 64 << 10} {
			t.Run(fmt.Sprint(name, "/", pageSize), func(t *testing.T) {
				inCell(t, func(t *testing.T, cell *filestest.Cell) {
					own, other := twoWriters(t, cell)
					own.Table().PageSize = pageSize
					own.TrackPages()
					must(t, own.Extend(t.Context(), oldSize))
					page := make([]byte, pageSize)
					grow(t, own, other, page)
					page[0] = 'm'
					must(t, own.WriteBack(t.Context(), page, 0))
					reads(t, own, slices.Concat(page[:oldSize], added))
				})
			})
		}
	}
}
