package cache

import (
	"context"
	"time"

	"strake/internal/errs"
)

const (
	// maxFillBytes bounds the memory of fills. A disk that cannot keep up makes the cache
	// skip fills; it does not slow reads down.
	maxFillBytes = 512 << 20
	// minFillCharge is the minimum memory that a fill is charged, which bounds the number of fills.
	minFillCharge = 16 << 10
	fillWriters   = 4
)

// Fill is a reservation for storing a span in the cache. Its holder reads the span into Buf, and then calls
// either Commit or Abort.
type Fill struct {
	Span Span // whole blocks
	Buf  []byte

	cache  *Cache
	slot   int32
	pooled *[]byte
	done   chan error // nil unless a prefetch waits for it
}

func (f *Fill) charge() int { return max(BlockSize<<sizeClass(f.Span.Len()), minFillCharge) }

// mayFill reports whether a fill may begin. The caller holds c.mu.
func (c *Cache) mayFill(now time.Time) bool {
	return c.fillBytes+SlotSize <= maxFillBytes && !now.Before(c.fillsResume)
}

// beginFill reserves slot i and memory for a fill. The caller holds c.mu.
func (c *Cache) beginFill(i int32, s Span) *Fill {
	f := &Fill{Span: s.Aligned(), cache: c, slot: i}
	c.slots[i].users++
	c.fillBytes += f.charge()
	return f
}

func (f *Fill) withBuffer() *Fill {
	if f != nil {
		f.pooled = f.cache.buffers.get(f.Span.Len())
		f.Buf = (*f.pooled)[:f.Span.Len()]
	}
	return f
}

// Prefetch is like Lookup, but always tries to store s: it may evict any slot that is not pinned, and
// counts neither a hit nor a miss. It returns no fill if s is cached.
//
// Errors: Unavailable while the disk is failing, Overloaded while too many fills are in
// progress or a Stage has claimed s, NoSpace if all slots are pinned or in use.
func (c *Cache) Prefetch(snapshot uint64, s Span) (*Fill, error) {
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	i, cached, err := c.locateForPrefetch(snapshot, s, now)
	if cached || err != nil {
		return nil, err
	}
	f := c.beginFill(i, s).withBuffer()
	f.done = make(chan error, 1)
	return f, nil
}

// locateForPrefetch returns the slot of s, and fails unless s is cached or may be written. The caller holds c.mu.
func (c *Cache) locateForPrefetch(snapshot uint64, s Span, now time.Time) (i int32, cached bool, err error) {
	i, cached = c.locate(snapshot, s, now, true)
	switch {
	case now.Before(c.fillsResume):
		err = diskFailed(c.problem)
	case cached:
	case !c.mayFill(now) || c.claimed(i, s):
		err = errBusy()
	case i == noSlot:
		err = errs.New(errs.NoSpace, "", "the whole cache is pinned or in use").WithHint("`strake cache show` lists the pins")
	}
	return i, cached, err
}

// claimed reports whether a Stage has claimed a part of s in slot i. The caller holds c.mu.
func (c *Cache) claimed(i int32, s Span) bool { return c.claims[i].blocks&s.touched() != 0 }

func errBusy() error {
	return errs.New(errs.Overloaded, "", "the cache disk is busy").WithHint("try again")
}

func diskFailed(err error) error {
	return errs.New(errs.Unavailable, "", "the cache disk is full or failing: %v", err).WithHint("free space on it or lower --cache-size; reads go to the cell meanwhile")
}

// Commit hands Buf over to the cache, which writes it in the background.
func (f *Fill) Commit() { f.cache.fills <- f } // maxFillBytes guarantees room

// Abort cancels the fill.
func (f *Fill) Abort() { f.finish(nil) }

// Wait waits until a committed fill that came from Prefetch is written.
func (f *Fill) Wait(ctx context.Context) error {
	select {
	case err := <-f.done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Drain waits until no fill is in progress, or until the disk has failed.
func (c *Cache) Drain() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.fillBytes > 0 && !time.Now().Before(c.fillsResume) {
		c.fillDone.Wait()
	}
}

func (c *Cache) writeFills() {
	for f := range c.fills {
		err := f.write()
		if err == nil && f.done != nil {
			c.mu.Lock()
			c.stats.PrefetchedBytes += int64(f.Span.Len())
			c.mu.Unlock()
		}
		f.finish(err)
	}
}

func (f *Fill) write() error {
	c := f.cache
	if _, err := c.data.WriteAt(f.Buf, dataOffset(f.slot, f.Span)); err != nil {
		return err
	}
	if _, err := c.index.WriteAt(checksums(f.Span, f.Buf), checksumOffset(f.slot, f.Span)); err != nil {
		return err
	}
	return c.addValid(f.slot, f.Span.Key, f.Span.touched())
}

// addValid makes blocks of slot i visible, and writes the slot's header. The caller is a user of the slot.
func (c *Cache) addValid(i int32, key Key, added blocks) error {
	header := &c.headers[int(i)%len(c.headers)]
	header.Lock()
	defer header.Unlock()
	c.mu.Lock()
	valid := c.slots[i].valid | added
	c.setValid(i, valid)
	c.mu.Unlock()
	_, err := c.index.WriteAt(encodeHeader(key, valid), recordOffset(i))
	return err
}

func (f *Fill) finish(err error) {
	c := f.cache
	c.buffers.put(f.pooled)
	err = c.failedWrite(err)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.slots[f.slot].users--
	c.fillBytes -= f.charge()
	c.fillDone.Broadcast()
	if f.done != nil {
		f.done <- err
	}
}
