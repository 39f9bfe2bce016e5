package index

import (
	"context"
	"iter"
	"slices"
	"sort"
	"sync"
)

const (
	// readAhead is how many pages a scan loads at once after its first page.
	readAhead = 32
	// maxFetch is the most pages in one call of Fetch.
	maxFetch = 1024
)

// Fetch reads the pages with the given numbers into bufs.
type Fetch func(ctx context.Context, pages []int64, bufs [][]byte) error

// Record is a leaf record and its number in its tree.
type Record struct {
	Number int64
	Key    string
	Value
}

// Reader reads an index through a cache of pages. It is safe for concurrent use.
type Reader struct {
	fetch    Fetch
	pages    int64
	pageSize int64
	capacity int

	mu    sync.RWMutex
	cache map[int64]*page
}

// NewReader returns a reader for an index of the given number of pages.
func NewReader(fetch Fetch, pages, cacheBytes int64) *Reader {
	return newReader(fetch, pages, PageSize, cacheBytes)
}

// NewSampleReader is NewReader for the index of samples.
func NewSampleReader(fetch Fetch, pages, cacheBytes int64) *Reader {
	return newReader(fetch, pages, SamplePageSize, cacheBytes)
}

func newReader(fetch Fetch, pages, pageSize, cacheBytes int64) *Reader {
	capacity := int(max(cacheBytes/pageSize, 4*readAhead))
	return &Reader{fetch: fetch, pages: pages, pageSize: pageSize, capacity: capacity, cache: map[int64]*page{}}
}

// load returns the given pages, fetching those that are not cached in batches.
func (r *Reader) load(ctx context.Context, numbers ...int64) ([]*page, error) {
	pages := make([]*page, len(numbers))
	var missing []int64
	r.mu.RLock()
	for i, n := range numbers {
		pages[i] = r.cache[n]
		if pages[i] == nil {
			missing = append(missing, n)
		}
	}
	r.mu.RUnlock()
	if len(missing) == 0 {
		return pages, nil
	}
	slices.Sort(missing)
	loaded := map[int64]*page{}
	for batch := range slices.Chunk(slices.Compact(missing), maxFetch) {
		if err := r.read(ctx, batch, loaded); err != nil {
			return nil, err
		}
	}
	r.remember(loaded)
	for i, n := range numbers {
		if pages[i] == nil {
			pages[i] = loaded[n]
		}
	}
	return pages, nil
}

func (r *Reader) read(ctx context.Context, numbers []int64, into map[int64]*page) error {
	bufs := make([][]byte, len(numbers))
	for i, n := range numbers {
		if n >= r.pages {
			return Damaged("page %d does not exist", n)
		}
		bufs[i] = make([]byte, r.pageSize)
	}
	err := r.fetch(ctx, numbers, bufs)
	for i := 0; err == nil && i < len(numbers); i++ {
		into[numbers[i]], err = decodePage(bufs[i], numbers[i])
	}
	return err
}

// remember caches pages. It evicts at random, which suits shuffled access and lets a hit
// share the lock.
func (r *Reader) remember(pages map[int64]*page) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for n := range r.cache {
		if len(r.cache)+len(pages) <= r.capacity {
			break
		}
		delete(r.cache, n)
	}
	for n, pg := range pages {
		if len(r.cache) < r.capacity {
			r.cache[n] = pg
		}
	}
}

// descend follows n paths from the root to the leaves, one level at a time. choose
// returns the child of pg that path i takes.
func (r *Reader) descend(ctx context.Context, t Tree, n int, choose func(i int, pg *page) int) ([]*page, error) {
	numbers := slices.Repeat([]int64{t.Root}, n)
	pages, err := r.load(ctx, numbers...)
	for err == nil && n > 0 && pages[0].level > 0 {
		level := pages[0].level - 1
		for i, pg := range pages {
			numbers[i] = pg.children[max(choose(i, pg), 0)].page
		}
		pages, err = r.load(ctx, numbers...)
		for _, pg := range pages {
			if pg.level != level {
				return nil, Damaged("page %d is at the wrong level", pg.number)
			}
		}
	}
	return pages, err
}

// leaves returns the leaf that holds each of the given records.
func (r *Reader) leaves(ctx context.Context, t Tree, numbers ...int64) ([]*page, error) {
	pages, err := r.descend(ctx, t, len(numbers), func(i int, pg *page) int {
		return sort.Search(pg.count, func(c int) bool { return pg.children[c].first > numbers[i] }) - 1
	})
	for i, pg := range pages {
		if n := numbers[i]; n < pg.first || n-pg.first >= int64(pg.count) {
			return nil, Damaged("record %d is not on page %d", n, pg.number)
		}
	}
	return pages, err
}

func (c *cursor) read(number int64) (Record, error) {
	c.next()
	v, err := DecodeValue(c.value)
	return Record{Number: number, Key: string(c.key), Value: v}, err
}

// Get returns records by number, with at most one round of reads for each level.
// The numbers must be within the tree.
func (r *Reader) Get(ctx context.Context, t Tree, numbers ...int64) ([]Record, error) {
	pages, err := r.leaves(ctx, t, numbers...)
	records := make([]Record, len(pages))
	for i := 0; err == nil && i < len(pages); i++ {
		c := pages[i].cursorAt(int(numbers[i] - pages[i].first))
		records[i], err = c.read(numbers[i])
	}
	return records, err
}

// Find returns the record with the given key. If there is none, the result has only a
// Number: that of the first record with a greater key.
func (r *Reader) Find(ctx context.Context, t Tree, key string) (_ Record, found bool, _ error) {
	if t.Records == 0 {
		return Record{}, false, nil
	}
	k := []byte(key)
	pages, err := r.descend(ctx, t, 1, func(_ int, pg *page) int { return pg.search(k) })
	if err != nil {
		return Record{}, false, err
	}
	leaf := pages[0]
	if leaf.first > t.Records-int64(leaf.count) {
		return Record{}, false, Damaged("page %d has records beyond the end", leaf.number)
	}
	i := leaf.search(k)
	if i >= 0 {
		c := leaf.cursorAt(i)
		if rec, err := c.read(leaf.first + int64(i)); err != nil || rec.Key == key {
			return rec, err == nil, err
		}
	}
	return Record{Number: leaf.first + int64(i) + 1}, false, nil
}

// Scan yields the records numbered from up to but excluding to. An error ends the sequence.
func (r *Reader) Scan(ctx context.Context, t Tree, from, to int64) iter.Seq2[Record, error] {
	return scan(ctx, r, t, from, to, (*cursor).read)
}

// scan yields the result of read for each record in a range.
func scan[T any](ctx context.Context, r *Reader, t Tree, from, to int64, read func(*cursor, int64) (T, error)) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		var none T
		var loadedTo int64
		for n, visited := from, 0; n < to; visited++ {
			pages, err := r.leaves(ctx, t, n)
			if err != nil {
				yield(none, err)
				return
			}
			leaf := pages[0]
			end := min(to, leaf.first+int64(leaf.count))
			if visited > 0 && end < to && leaf.number+1 >= loadedTo {
				loadedTo = r.prefetch(ctx, leaf.number+1, min(readAhead, (to-end)/int64(leaf.count)+1))
			}
			c := leaf.cursorAt(int(n - leaf.first))
			for ; n < end; n++ {
				if rec, err := read(&c, n); !yield(rec, err) || err != nil {
					return
				}
			}
		}
	}
}

// prefetch loads up to n pages from first on, and returns the number after the last.
func (r *Reader) prefetch(ctx context.Context, first, n int64) int64 {
	var numbers []int64
	for p := first; p < min(first+n, r.pages); p++ {
		numbers = append(numbers, p)
	}
	_, _ = r.load(ctx, numbers...) // the scan reports the error if it needs one of these pages
	return first + n
}
