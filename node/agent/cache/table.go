package cache

// noSlot ends the list of slots.
const noSlot = -1

// slot is the state of one slot. It has no pointers, so the garbage collector skips the table.
type slot struct {
	key          Key
	valid        blocks
	lastRead     uint64 // by policy.clock
	newer, older int32  // neighbours in the list
	users        int32  // reads and fills in progress
	reader       uint16 // the entry of policy.readers that last read it
	assigned     bool
	listed       bool
}

// table maps keys to slots. Assigned slots that are not pinned form a list by recency.
type table struct {
	slots          []slot
	byKey          map[Key]int32
	free           []int32
	pinned         map[Key]int32  // the number of pins of each pinned key, cached or not
	held           map[uint64]int // assigned slots by Key.Cell, which differs between tenants
	newest, oldest int32

	usedBytes, evictedBytes int64
}

func newTable(slots int32) table {
	return table{slots: make([]slot, slots), byKey: map[Key]int32{}, pinned: map[Key]int32{}, held: map[uint64]int{}, newest: noSlot, oldest: noSlot}
}

// restore adds a slot that was read from the index file. After a crash, two records may have the same key.
func (t *table) restore(i int32, key Key, valid blocks) {
	if _, duplicate := t.byKey[key]; !duplicate && int(i) < len(t.slots) && valid != 0 {
		t.assign(i, key)
		t.setValid(i, valid)
	}
}

// collectFree lists the unassigned slots so that the lowest is used first.
func (t *table) collectFree() {
	for i := int32(len(t.slots)) - 1; i >= 0; i-- {
		if !t.slots[i].assigned {
			t.free = append(t.free, i)
		}
	}
}

// candidate returns the slot for a new key: a free one, else the least recently used one
// that is not in use, else noSlot.
func (t *table) candidate() int32 {
	if len(t.free) > 0 {
		return t.free[len(t.free)-1]
	}
	i := t.oldest
	for i != noSlot && t.slots[i].users > 0 {
		i = t.slots[i].newer
	}
	return i
}

// replace gives the slot that candidate returned to key.
func (t *table) replace(i int32, key Key) {
	if s := &t.slots[i]; s.assigned {
		t.evictedBytes += s.valid.bytes()
		t.setValid(i, 0)
		t.unlist(i)
		delete(t.byKey, s.key)
		t.held[s.key.Cell]--
	} else {
		t.free = t.free[:len(t.free)-1]
	}
	t.assign(i, key)
}

func (t *table) assign(i int32, key Key) {
	t.slots[i], t.byKey[key] = slot{key: key, assigned: true}, i
	t.held[key.Cell]++
	if t.pinned[key] == 0 {
		t.list(i)
	}
}

func (t *table) setValid(i int32, valid blocks) {
	t.usedBytes += valid.bytes() - t.slots[i].valid.bytes()
	t.slots[i].valid = valid
}

// promote makes a slot the most recently used.
func (t *table) promote(i int32) {
	if t.slots[i].listed {
		t.unlist(i)
		t.list(i)
	}
}

func (t *table) list(i int32) {
	s := &t.slots[i]
	s.listed, s.newer, s.older = true, noSlot, t.newest
	if t.newest == noSlot {
		t.oldest = i
	} else {
		t.slots[t.newest].newer = i
	}
	t.newest = i
}

func (t *table) unlist(i int32) {
	s := &t.slots[i]
	s.listed = false
	if s.newer == noSlot {
		t.newest = s.older
	} else {
		t.slots[s.newer].older = s.older
	}
	if s.older == noSlot {
		t.oldest = s.newer
	} else {
		t.slots[s.older].newer = s.newer
	}
}

func (t *table) pin(key Key) {
	t.pinned[key]++
	if i, ok := t.byKey[key]; ok && t.slots[i].listed {
		t.unlist(i)
	}
}

func (t *table) unpin(key Key) {
	t.pinned[key]--
	if t.pinned[key] > 0 {
		return
	}
	delete(t.pinned, key)
	if i, ok := t.byKey[key]; ok {
		t.list(i)
	}
}
