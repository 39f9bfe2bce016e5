package shardtable

import (
	"iter"
	"maps"
	"sync"

	"strake/chunkd/readcache"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/plantedbug"
	"strake/proto/frame"
)

// Slot identifies a row.
type Slot uint32

const rowsPerPage = 1024

// Table holds every shard of the device, and the active ones among them.
type Table struct {
	mu      sync.RWMutex // guards all below; taken after shard.mu (but see shrink)
	slots   map[layout.ShardKey]Slot
	pages   []*[rowsPerPage]Row
	free    []Slot
	used    int               // the number of slots ever allocated
	active  map[Slot]*Shard   // shards that have appends or were recently used
	Charged int64             // sum of Row.Charge, plus reservations for creates in flight
	Stored  int64             // sum of Row.Stored, in bytes
	removed int64             // cumulative decrease of Stored, in bytes
	version readcache.Version // the last version assigned
}

// New returns an empty table whose shards get the versions that follow the given one.
func New(versions readcache.Version) *Table {
	return &Table{version: versions, slots: map[layout.ShardKey]Slot{}, active: map[Slot]*Shard{}}
}

func (t *Table) at(i Slot) *Row { return &t.pages[i/rowsPerPage][i%rowsPerPage] }

// Insert adds a row; the key must be new. Its charge is added with it.
func (t *Table) Insert(r Row) {
	t.mu.Lock()
	defer t.mu.Unlock()
	var i Slot
	if n := len(t.free); n > 0 {
		i, t.free = t.free[n-1], t.free[:n-1]
	} else {
		if t.used%rowsPerPage == 0 {
			t.pages = append(t.pages, new([rowsPerPage]Row))
		}
		i = Slot(t.used)
		t.used++
	}
	t.version++
	r.Version = t.version
	*t.at(i) = r
	t.slots[r.Key()] = i
	t.Charged += r.Charge()
	t.Stored += int64(r.Stored) * layout.BlockSize
}

// Remove forgets a shard and its charge.
func (t *Table) Remove(i Slot) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.at(i)
	delete(t.slots, r.Key())
	delete(t.active, i)
	t.Charged -= r.Charge()
	t.Stored -= int64(r.Stored) * layout.BlockSize
	t.removed += int64(r.Stored) * layout.BlockSize
	*r = Row{}
	t.free = append(t.free, i)
}

// Update changes a row and adjusts the space totals.
func (t *Table) Update(i Slot, change func(r *Row)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.at(i)
	was := int64(r.Stored) * layout.BlockSize
	t.Charged -= r.Charge()
	version, revision := r.Version, r.Revision
	change(r)
	r.Version, r.Revision = version, revision
	now := int64(r.Stored) * layout.BlockSize
	t.Charged += r.Charge()
	t.Stored += now - was
	t.removed += max(0, was-now)
}

// Renew gives a shard a new version, so that no read finds its old cache entries. Call it after changing bytes or
// checksums that may have been read.
func (t *Table) Renew(i Slot) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.version++
	t.at(i).Version = t.version
}

// Revise marks the beginning of a change to a shard's stored blocks, and returns the function that
// marks its end and renews the shard. A reader can then tell a block that was repaired between two
// reads from one that was read wrongly. The caller has exclusive access to the shard.
func (t *Table) Revise(i Slot) (end func()) {
	step := func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.at(i).Revision++
	}
	step()
	return func() {
		t.Renew(i)
		step()
	}
}

// Row returns a copy.
func (t *Table) Row(i Slot) Row {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return *t.at(i)
}

// Find returns a shard's slot and row.
func (t *Table) Find(ref frame.ShardRef) (Slot, Row, error) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	i, err := t.locate(ref)
	if err != nil {
		return 0, Row{}, err
	}
	return i, *t.at(i), nil
}

// locate is called with mu held.
func (t *Table) locate(ref frame.ShardRef) (Slot, error) {
	i, ok := t.slots[ref.ShardKey]
	if !ok {
		return 0, errs.New(errs.NotHere, "", "shard %v is not on this device", ref.ShardKey)
	}
	if g := t.at(i).Generation; g != ref.Generation && !plantedbug.Is(plantedbug.StaleGenerationAccepted) {
		return 0, errs.New(errs.StaleGeneration, "", "shard %v has generation %d here, not %d", ref.ShardKey, g, ref.Generation)
	}
	return i, nil
}

// Pin returns the active form of a shard and keeps it from being dropped.
func (t *Table) Pin(ref frame.ShardRef) (*Shard, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	i, err := t.locate(ref)
	if err != nil {
		return nil, err
	}
	sh := t.active[i]
	if sh == nil {
		t.shrink()
		sh = newShard(i, ref)
		t.active[i] = sh
	}
	sh.refs++
	return sh, nil
}

// PinActive is like Pin, but returns nil unless the shard is already active. An inactive shard has no entries.
func (t *Table) PinActive(i Slot, ref frame.ShardRef) *Shard {
	t.mu.Lock()
	defer t.mu.Unlock()
	sh := t.active[i]
	if sh == nil || sh.Ref != ref {
		return nil
	}
	sh.refs++
	return sh
}

func (t *Table) Unpin(sh *Shard) {
	t.mu.Lock()
	defer t.mu.Unlock()
	sh.refs--
}

// maxActive is the number of active shards at which Pin starts to drop idle ones.
const maxActive = 4096

// shrink drops idle active shards when there are too many. mu is held. A shard without
// references is not in use, so taking its lock out of order cannot block.
func (t *Table) shrink() {
	if len(t.active) < maxActive {
		return
	}
	looked := 0
	for i, sh := range t.active {
		looked++
		if looked > 64 {
			return // a few at a time: each pin drops more than it adds
		}
		if sh.refs == 0 && !sh.held() {
			delete(t.active, i)
		}
	}
}

// PinAll pins every active shard.
func (t *Table) PinAll() []*Shard {
	t.mu.Lock()
	defer t.mu.Unlock()
	list := make([]*Shard, 0, len(t.active))
	for _, sh := range t.active {
		sh.refs++
		list = append(list, sh)
	}
	return list
}

// Lookup returns the slot of a shard of any generation.
func (t *Table) Lookup(k layout.ShardKey) (Slot, bool) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	i, ok := t.slots[k]
	return i, ok
}

// All iterates over all shards without the lock, so none may be added or removed meanwhile.
func (t *Table) All() iter.Seq2[layout.ShardKey, Slot] { return maps.All(t.slots) }

// Size returns the number of slots ever allocated.
func (t *Table) Size() int {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.used
}
