package cache

import (
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"iter"
	"maps"
	"slices"

	"strake/internal/errs"
)

const (
	pinsFile    = "pins.json"
	pinsVersion = 1
	// maxPins bounds the number of pins.
	maxPins = 1024
)

// Pin keeps the slots of a snapshot from being evicted. The name only labels it.
type Pin struct {
	Name string `json:"name"`
	Cell uint64 `json:"cell"`
	Runs []Run  `json:"runs"`
}

// Run is a sequence of slots of one segment.
type Run struct {
	Segment uint64 `json:"segment"`
	First   uint64 `json:"first"`
	Count   uint32 `json:"count"`
}

// NewPin returns a pin of keys, which must be of one cell. It sorts keys.
func NewPin(name string, keys []Key) Pin {
	slices.SortFunc(keys, func(a, b Key) int { return cmp.Or(cmp.Compare(a.Segment, b.Segment), cmp.Compare(a.Number, b.Number)) })
	p := Pin{Name: name}
	for _, k := range slices.Compact(keys) {
		if n := len(p.Runs) - 1; n >= 0 && p.Runs[n].Segment == k.Segment && p.Runs[n].First+uint64(p.Runs[n].Count) == k.Number {
			p.Runs[n].Count++
		} else {
			p.Cell, p.Runs = k.Cell, append(p.Runs, Run{k.Segment, k.Number, 1})
		}
	}
	return p
}

func (p Pin) keys() iter.Seq[Key] {
	return func(yield func(Key) bool) {
		for _, r := range p.Runs {
			for i := range uint64(r.Count) {
				if !yield(Key{p.Cell, r.Segment, r.First + i}) {
					return
				}
			}
		}
	}
}

// Bytes returns the space that the pin's slots take.
func (p Pin) Bytes() (n int64) {
	for _, r := range p.Runs {
		n += int64(r.Count) * SlotSize
	}
	return n
}

// Fits fails with NoSpace unless the slots of p fit beside those that are pinned.
func (c *Cache) Fits(p Pin) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.fits(p)
}

func (c *Cache) fits(p Pin) error {
	needMiB := (p.Bytes() + 1<<20 - 1) >> 20
	if capacity := int64(len(c.slots)) * SlotSize; p.Bytes() > capacity {
		return errs.New(errs.NoSpace, "", "it needs %d MiB, and the whole cache has %d MiB", needMiB, capacity>>20).
			WithHint("restart the agent with a larger --cache-size, or ask its operator to")
	}
	room := len(c.slots) - len(c.pinned)
	for k := range p.keys() {
		if c.pinned[k] > 0 {
			continue
		}
		room--
		if room < 0 {
			return errs.New(errs.NoSpace, "", "it needs %d MiB, and the cache has %d MiB that are not pinned", needMiB, int64(len(c.slots)-len(c.pinned))*SlotSize>>20).
				WithHint("remove a pin with `strake cache unpin`; if `strake cache show` lists none of yours, ask the operator to do that or to raise --cache-size")
		}
	}
	return nil
}

// Pin adds a pin durably, replacing one of the same name. Errors: NoSpace, Unavailable.
func (c *Cache) Pin(p Pin) error { return c.PinWithin(p, Share{}) }

// PinWithin is like Pin, but fails if the owner's pins would exceed its share of the cache.
func (c *Cache) PinWithin(p Pin, share Share) error { return c.changePin(p.Name, &p, share) }

// Unpin removes a pin durably. Its slots stay until they are evicted. Errors: NotFound, Unavailable.
func (c *Cache) Unpin(name string) error { return c.changePin(name, nil, Share{}) }

func (c *Cache) changePin(name string, p *Pin, share Share) error {
	c.pinning.Lock()
	defer c.pinning.Unlock()
	if p != nil {
		if err := c.checkShare(*p, share); err != nil {
			return err
		}
	}
	old, err := c.swapPin(name, p)
	if err != nil {
		return err
	}
	if p == nil && old == nil {
		return errs.New(errs.NotFound, "", "%s is not pinned", name).WithHint("`strake cache show` lists the pins")
	}
	if err := c.savePins(); err != nil {
		_, _ = c.swapPin(name, old) // cannot fail: the old pin fitted before
		return diskFailed(err)
	}
	return nil
}

// swapPin sets the pin of a name in memory, or removes it if p is nil, and returns the old one.
func (c *Cache) swapPin(name string, p *Pin) (old *Pin, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if was, ok := c.pins[name]; ok {
		old = &was
		delete(c.pins, name)
		for k := range was.keys() {
			c.unpin(k)
		}
	}
	if p != nil {
		if err = c.fits(*p); err == nil && len(c.pins) >= maxPins {
			err = errs.New(errs.NoSpace, "", "the cache has %d pins, which is the limit", maxPins).WithHint("remove one with `strake cache unpin`")
		}
	}
	if err != nil {
		p = old
	}
	if p != nil {
		c.pins[name] = *p
		for k := range p.keys() {
			c.pin(k)
		}
	}
	return old, err
}

// Pins returns the pins by name.
func (c *Cache) Pins() []Pin {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.SortedFunc(maps.Values(c.pins), func(a, b Pin) int { return cmp.Compare(a.Name, b.Name) })
}

// CachedBytes returns how much data the slots of p hold.
func (c *Cache) CachedBytes(p Pin) (n int64) {
	for _, r := range p.Runs { // one run at a time, to let reads in between
		c.mu.Lock()
		for k := range (Pin{Cell: p.Cell, Runs: []Run{r}}).keys() {
			if i, ok := c.byKey[k]; ok {
				n += c.slots[i].valid.bytes()
			}
		}
		c.mu.Unlock()
	}
	return n
}

// savedPins is the content of pins.json.
type savedPins struct {
	Version int   `json:"version"`
	Pins    []Pin `json:"pins"`
}

func (c *Cache) savePins() error {
	const temporary = pinsFile + ".new"
	text, err := json.Marshal(savedPins{pinsVersion, c.Pins()})
	if err != nil {
		return err
	}
	_ = c.fs.Remove(temporary) // a crash may have left one
	f, err := c.fs.Create(temporary)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(text, 0); err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = c.fs.Rename(temporary, pinsFile)
	}
	if err != nil {
		return err
	}
	return c.fs.SyncDir(".")
}

// loadPins restores the pins. One that no longer fits is dropped with a warning.
func (c *Cache) loadPins() {
	pins, err := c.readPins()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		c.log.Warn("cannot read the cache's pins; nothing is pinned", "err", err)
	}
	for _, p := range pins {
		if _, err := c.swapPin(p.Name, &p); err != nil {
			c.log.Warn("dropped a pin of the cache", "snapshot", p.Name, "err", err)
		}
	}
}

func (c *Cache) readPins() ([]Pin, error) {
	f, err := c.fs.OpenRead(pinsFile)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	text := make([]byte, size)
	if _, err := f.ReadAt(text, 0); err != nil {
		return nil, err
	}
	return decodePins(text)
}

func decodePins(text []byte) ([]Pin, error) {
	var saved savedPins
	if err := json.Unmarshal(text, &saved); err != nil {
		return nil, err
	}
	if saved.Version != pinsVersion {
		return nil, errs.New(errs.Version, "", "%s has version %d, not %d", pinsFile, saved.Version, pinsVersion)
	}
	return saved.Pins, nil
}
