package cache

import (
	"context"
	"errors"
	"io"
	"time"

	"strake/internal/errs"
)

// Stage stores blocks that are not trusted yet, where no reader finds them (C5 in doc.go). Its owner claims spans,
// calls Prepare, writes the spans, and publishes them once it has verified them. Release must follow in any case.
//
// The blocks lie in their final slots, so they need no extra space and no copy. Their checksums stay in
// memory until Publish, so a crash leaves nothing that describes them.
//
// One goroutine calls the methods. Any goroutine may pass the stage to Peek.
type Stage struct {
	cache    *Cache
	snapshot uint64
	// slots is changed only by the owner, under cache.mu.
	slots map[int32]*stagedSlot
	// rewritten is set if the disk may still hold bytes that the owner has rejected.
	rewritten bool
}

// stagedSlot is a stage's part of a slot. The stage counts as one of the slot's users.
type stagedSlot struct {
	key              Key
	claimed, written blocks
	checksums        [SlotSize / BlockSize * 4]byte
}

func (s *stagedSlot) checksumsOf(span Span) []byte {
	return s.checksums[span.Start/BlockSize*4 : span.End/BlockSize*4]
}

// claim is what all stages together hold of a slot.
type claim struct {
	blocks blocks
	stages int32
}

// NewStage returns an empty stage. The snapshot matters only to the eviction policy.
func (c *Cache) NewStage(snapshot uint64) *Stage {
	return &Stage{cache: c, snapshot: snapshot, slots: map[int32]*stagedSlot{}}
}

// Claim reserves a span of whole blocks for Write, unless it is cached. Either way its slot is not evicted before Release.
// Reads of a claimed span miss, and store nothing.
//
// Errors: those of Prefetch. Overloaded also means that a read, a fill or another stage is using the span.
func (s *Stage) Claim(span Span) (cached bool, err error) {
	c, now := s.cache, time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	i, cached, err := c.locateForPrefetch(s.snapshot, span, now)
	if err != nil {
		return false, err
	}
	all := c.claims[i]
	if !cached && c.slots[i].users > all.stages {
		return false, errBusy()
	}
	if s.slots[i] == nil {
		s.slots[i] = &stagedSlot{key: span.Key}
		c.slots[i].users++
		all.stages++
	}
	if !cached {
		s.slots[i].claimed |= span.touched()
		all.blocks |= span.touched()
		c.setValid(i, c.slots[i].valid&^span.touched())
	}
	c.claims[i] = all
	return cached, nil
}

// Prepare durably removes the claimed blocks from the index file, which may still describe what their slots held
// before. The checksums there would reject other bytes, but not bytes that were forged to match. Errors: Unavailable.
func (s *Stage) Prepare() error {
	c, changed := s.cache, false
	header := make([]byte, headerSize)
	for i, own := range s.slots {
		if own.claimed == 0 {
			continue
		}
		n, err := c.index.ReadAt(header, recordOffset(i))
		if err != nil && !errors.Is(err, io.EOF) {
			return c.failedWrite(err)
		}
		if _, _, used := decodeHeader(header[:n]); !used {
			continue
		}
		if err := c.addValid(i, own.key, 0); err != nil {
			return c.failedWrite(err)
		}
		changed = true
	}
	if !changed {
		return nil
	}
	return c.failedWrite(c.index.Sync())
}

// Write stores a span that was claimed, and may replace an earlier Write. Errors: Unavailable.
func (s *Stage) Write(span Span, data []byte) error {
	c := s.cache
	c.mu.Lock()
	i := c.byKey[span.Key]
	c.mu.Unlock()
	own := s.slots[i]
	if own == nil || own.key != span.Key || own.claimed&span.touched() != span.touched() || len(data) != span.Len() {
		panic("cache: write outside a stage's claims")
	}
	if _, err := c.data.WriteAt(data, dataOffset(i, span)); err != nil {
		return c.failedWrite(err)
	}
	sums := checksums(span, data)
	c.mu.Lock()
	defer c.mu.Unlock()
	s.rewritten = s.rewritten || own.written&span.touched() != 0
	own.written |= span.touched()
	copy(own.checksumsOf(span), sums)
	return nil
}

// Publish makes the written blocks visible. Errors: Unavailable.
func (s *Stage) Publish() error {
	c := s.cache
	if s.rewritten {
		if err := c.data.Sync(); err != nil {
			return c.failedWrite(err)
		}
	}
	for i, own := range s.slots {
		if own.written == 0 {
			continue
		}
		for span := range own.written.spans(own.key) {
			if _, err := c.index.WriteAt(own.checksumsOf(span), checksumOffset(i, span)); err != nil {
				return c.failedWrite(err)
			}
		}
		if err := c.addValid(i, own.key, own.written); err != nil {
			return c.failedWrite(err)
		}
	}
	return nil
}

// Release gives up the claims. Blocks that were not published are lost.
func (s *Stage) Release() {
	c := s.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, own := range s.slots {
		c.slots[i].users--
		c.claims[i] = claim{c.claims[i].blocks &^ own.claimed, c.claims[i].stages - 1}
		if c.claims[i].stages == 0 {
			delete(c.claims, i)
		}
	}
	clear(s.slots)
}

// failedWrite suspends fills after an error of the disk, and explains it. It returns nil for nil.
func (c *Cache) failedWrite(err error) error {
	if err == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stats.DiskErrors++
	c.suspend(err, false)
	return diskFailed(err)
}

// Peek copies a span of whole blocks to dst, if it is cached or the stage has it. The stage may be nil. Peek is not
// for applications: it yields to their reads, counts neither a hit nor a miss, and leaves the eviction order alone.
// Errors: NotFound, and those of ctx.
func (c *Cache) Peek(ctx context.Context, stage *Stage, s Span, dst []byte) error {
	charge, err := c.limiter.takeSpare(ctx, s.Len())
	if err != nil {
		return err
	}
	defer c.limiter.releaseSpare(charge)
	if i, staged, ok := c.beginPeek(stage, s); ok {
		err = c.readWithTimeout(i, s, staged, dst)
		if staged != nil && err == errChecksum {
			c.endUse(i) // the stage's owner may have been rewriting the span
		} else {
			c.finishRead(i, s, err, false)
		}
		if err == nil {
			return nil
		}
	}
	return errs.New(errs.NotFound, "", "%d bytes at %d are not in the cache", s.Len(), s.Origin+int64(s.Start))
}

// beginPeek makes the caller a user of the span's slot, and returns the span's checksums if it is staged.
func (c *Cache) beginPeek(stage *Stage, s Span) (i int32, staged []byte, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	i, ok = c.byKey[s.Key]
	if !ok || time.Now().Before(c.readsResume) {
		return 0, nil, false
	}
	if c.slots[i].valid&s.touched() != s.touched() {
		if stage == nil || stage.slots[i] == nil || stage.slots[i].written&s.touched() != s.touched() {
			return 0, nil, false
		}
		staged = append(staged, stage.slots[i].checksumsOf(s)...)
	}
	c.slots[i].users++
	return i, staged, true
}

func (c *Cache) endUse(i int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.slots[i].users--
}
