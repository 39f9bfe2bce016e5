package node

import (
	"fmt"
	"sync"
	"syscall"
	"testing"
	"time"

	"strake/files"
	"strake/files/filestest"
	"strake/internal/skiptest"
)

func nameOf(i int) string { return fmt.Sprintf("%06d", i) }

// withLargeDirectory runs a test with a top directory of many symbolic links, whose names are those of nameOf.
func withLargeDirectory(t *testing.T, names int, test func(t *testing.T, cell *filestest.Cell, writer *FS)) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		writer := openNode(t, cell)
		var writers sync.WaitGroup
		for first := range files.Slots {
			writers.Go(func() {
				for i := first; i < names; i += files.Slots {
					_, err := writer.Symlink(t.Context(), files.RootInode, nameOf(i), "target", Creator{})
					must(t, err)
				}
			})
		}
		writers.Wait()
		time.Sleep(settleTime)
		test(t, cell, writer)
	})
}

// statEach looks up the entries of the top directory.
func statEach(t *testing.T, fs *FS, entries []Entry) {
	for _, e := range entries {
		if e.Name == ".." {
			continue
		}
		a, err := fs.Lookup(t.Context(), files.RootInode, e.Name)
		must(t, err)
		expect(t, e.Name, a.Inode, e.Inode)
	}
}

// The directory is larger than a node's cache, and than the name server's limit for one listing.
func TestScansOfAHugeDirectoryTakeCallsByThePage(t *testing.T) {
	skiptest.Long(t, "it creates 143,000 names")
	const pages = 140
	withLargeDirectory(t, pages*files.PageEntries, func(t *testing.T, cell *filestest.Cell, _ *FS) {
		statEachPage := func(fs *FS) {
			var previous []Entry
			for after, more := "", true; more; after = previous[len(previous)-1].Name {
				page, hasMore, err := fs.List(t.Context(), files.RootInode, after, false)
				must(t, err)
				statEach(t, fs, previous) // A mount lists a page before the program has used the last one.
				previous, more = page, hasMore
			}
			statEach(t, fs, previous)
		}
		statAfterListing := func(fs *FS) { statEach(t, fs, list(t, fs, files.RootInode, false)) }
		for i, scan := range []func(*FS){statEachPage, statAfterListing} {
			reader := openNode(t, cell)
			calls := countCalls(cell, reader)
			scan(reader)
			if got := calls.Load(); got > 3*pages {
				t.Errorf("scan %d took %d calls for %d pages", i, got, pages)
			}
			if got := reader.conn.CachedNames(); got > 1<<17+3*files.PageEntries {
				t.Errorf("scan %d has left a cache of the size %d", i, got)
			}
		}
	})
}

func TestPagesThatWereReadAheadShowEveryChange(t *testing.T) {
	const names = 3 * files.PageEntries
	withLargeDirectory(t, names, func(t *testing.T, cell *filestest.Cell, writer *FS) {
		time.Sleep(2 * time.Minute) // The writer's term ends, with which the removals would conflict.
		ctx, reader := t.Context(), openNode(t, cell)
		find := func(i int) error {
			_, err := reader.Lookup(ctx, files.RootInode, nameOf(i))
			return err
		}
		calls := countCalls(cell, reader)
		for i := 100; i < names; i++ {
			must(t, find(i))
			if i%2 == 0 {
				must(t, reader.Remove(ctx, files.RootInode, nameOf(i), false))
			}
		}
		if got := calls.Load(); got > 30 {
			t.Errorf("the lookups took %d calls", got)
		}
		expect(t, "a name that the node has removed", find(2000), error(syscall.ENOENT))
		must(t, writer.Remove(ctx, files.RootInode, nameOf(2001), false))
		expect(t, "a name that another node has removed", find(2001), error(syscall.ENOENT))
		expect(t, "the entries", len(list(t, reader, files.RootInode, true)), 1+100+(names-100)/2-1)
	})
}
