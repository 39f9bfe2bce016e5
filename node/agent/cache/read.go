package cache

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/bits"
	"sync"
	"time"

	"strake/internal/errs"
	"strake/internal/iotimeout"
	"strake/internal/poison"
)

var (
	errChecksum = errors.New("checksum mismatch")
	errTimeout  = errs.New(errs.Deadline, "", "a read took more than %v", diskTimeout)
)

// Lookup records a read of s. The snapshot through which it is read matters only to the eviction policy.
// If the span is cached, the caller calls Read. Otherwise it reads from the cell, into the
// fill if it gets one.
func (c *Cache) Lookup(snapshot uint64, s Span) (cached bool, fill *Fill) {
	now := time.Now()
	c.mu.Lock()
	i, cached := c.locate(snapshot, s, now, false)
	if cached && !now.Before(c.readsResume) {
		c.mu.Unlock()
		return true, nil
	}
	c.stats.MissBytes += int64(s.Len())
	if i != noSlot && c.mayFill(now) && !c.claimed(i, s) {
		fill = c.beginFill(i, s)
	}
	c.mu.Unlock()
	return false, fill.withBuffer()
}

// locate returns the slot of s and whether it holds s. It assigns a slot if fills are
// possible and the policy, a pin or force allows it. The caller holds c.mu.
func (c *Cache) locate(snapshot uint64, s Span, now time.Time, force bool) (i int32, cached bool) {
	reader := c.tick(snapshot, now)
	i, found := c.byKey[s.Key]
	if !found {
		i = c.candidate()
		if i == noSlot || !c.mayFill(now) {
			return noSlot, false
		}
		if victim := &c.slots[i]; victim.assigned && !force && c.pinned[s.Key] == 0 && !c.exceedsFairShare(victim.key, s.Key) && !c.admits(s, victim, now) {
			return noSlot, false
		}
		c.replace(i, s.Key)
	}
	c.promote(i)
	c.slots[i].lastRead, c.slots[i].reader = c.clock, reader
	return i, c.slots[i].valid&s.touched() == s.touched()
}

// Has reports whether s is cached. It does not count as a read.
func (c *Cache) Has(s Span) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	i, ok := c.byKey[s.Key]
	return ok && c.slots[i].valid&s.touched() == s.touched()
}

// Read copies s to dst for a reader of some class, and reports whether it could. If not, dst is unchanged.
func (c *Cache) Read(ctx context.Context, class string, s Span, dst []byte) bool {
	permit, err := c.limiter.take(ctx, flow{s.Cell, class}, s.Len()) // Readers share the cache's drive fairly.
	if err != nil {
		return false
	}
	defer c.limiter.release(permit)
	c.mu.Lock()
	i, ok := c.byKey[s.Key]
	cached := ok && c.slots[i].valid&s.touched() == s.touched()
	ok = cached && !time.Now().Before(c.readsResume)
	if ok {
		c.slots[i].users++
	} else {
		c.stats.MissBytes += int64(s.Len())
	}
	c.mu.Unlock()
	if !ok {
		return false
	}
	err = c.readWithTimeout(i, s, nil, dst)
	c.finishRead(i, s, err, true)
	return err == nil
}

// readWithTimeout reads in a goroutine and a buffer of its own, which it can abandon if the
// disk hangs. The buffer also keeps unverified bytes, perhaps another tenant's, out of dst.
// If stored is nil, the checksums come from the index file.
func (c *Cache) readWithTimeout(i int32, s Span, stored, dst []byte) error {
	whole := s.Aligned()
	buf := c.buffers.get(whole.Len())
	done := make(chan error, 1)
	go func() { done <- c.readVerified(i, whole, stored, (*buf)[:whole.Len()]) }()
	watchdog := iotimeout.Watch(diskTimeout, nil)
	defer watchdog.Stop()
	select {
	case err := <-done:
		if err == nil {
			copy(dst, (*buf)[s.Start-whole.Start:][:s.Len()])
		}
		c.buffers.put(buf)
		return err
	case <-watchdog.Done():
		return errTimeout
	}
}

func (c *Cache) readVerified(i int32, s Span, stored, buf []byte) (err error) {
	if stored == nil {
		stored = make([]byte, s.Len()/BlockSize*4)
		_, err = c.index.ReadAt(stored, checksumOffset(i, s))
	}
	if err == nil {
		_, err = c.data.ReadAt(buf, dataOffset(i, s))
	}
	if errors.Is(err, io.EOF) || err == nil && !bytes.Equal(stored, checksums(s, buf)) {
		return errChecksum
	}
	return err
}

// finishRead ends a read. Blocks that could not be read are dropped, so that the next
// miss fills them again.
func (c *Cache) finishRead(i int32, s Span, err error, byApplication bool) {
	if err == errChecksum {
		c.log.Warn("cached blocks are wrong; reading them from the cell", "slot", i, "segment", s.Segment, "offset", s.Origin+int64(s.Start), "bytes", s.Len())
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.slots[i].users--
	if byApplication && err == nil {
		c.stats.HitBytes += int64(s.Len())
	} else if byApplication {
		c.stats.MissBytes += int64(s.Len())
	}
	if err == nil {
		c.readErrors = 0
		return
	}
	if err != errTimeout {
		c.setValid(i, c.slots[i].valid&^s.touched())
	}
	if err == errChecksum {
		c.stats.CorruptReads++
		return
	}
	c.stats.DiskErrors++
	c.readErrors++
	if err == errTimeout || c.readErrors >= maxReadErrors {
		c.suspend(err, true)
	}
}

// bufferPool recycles buffers of one block to one slot, in sizes that are powers of two.
type bufferPool [7]sync.Pool

func sizeClass(n int) int { return bits.Len(uint((n - 1) / BlockSize)) }

func (p *bufferPool) get(n int) *[]byte {
	if buf, ok := p[sizeClass(n)].Get().(*[]byte); ok {
		return buf
	}
	return new(make([]byte, BlockSize<<sizeClass(n)))
}

func (p *bufferPool) put(buf *[]byte) {
	poison.Released(*buf)
	p[sizeClass(len(*buf))].Put(buf)
}
