package shardtable

import (
	"cmp"
	"slices"
	"sort"
	"sync"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/applog"
	"strake/chunkd/store/internal/datafile"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
)

// entryState is an entry's progress toward the index.
type entryState uint8

const (
	Writing entryState = iota // a large unit whose write to the data file is in flight
	Written                   // complete but unsynced: in the data file, or in Record if small
	Logged                    // durable in the append log
)

// Entry is a stripe that is not in the index yet. Its state transitions are:
//
//	large: writing -> written -> (fdatasync, index batch) -> gone
//	small: written -> (log write, fdatasync) -> logged -> (move) -> gone
//	small, of a stream: written -> (data file, fdatasync, index batch) -> gone
type Entry struct {
	Offset    layout.ShardOffset
	Seq       layout.Seq
	Unit      uint32
	HeaderLen uint32 // length of the stripe header, bytes
	State     entryState
	File      *applog.File // Logged: the log file
	Pos       int64        // Logged: the offset in File
	LSN       format.LSN
	Record    *applog.Record // small: the unit in memory; nil for one that a replay found in the log
	Large     []byte         // large: the stripe header
	Hashes    []uint32       // hashes of the unit's blocks; nil for an entry that a replay found in the log
}

func (e *Entry) End() layout.ShardOffset { return e.Offset + layout.ShardOffset(e.Unit) }

// InMemory reports whether the stripe header, and a small unit's payload, are in memory. It is
// false only for entries that a replay restored from the log.
func (e *Entry) InMemory() bool { return e.State != Logged || e.Record != nil }

// HeaderBytes is the stripe header of an entry that is in memory.
func (e *Entry) HeaderBytes() []byte {
	if e.Record != nil {
		return e.Record.Header()
	}
	return e.Large
}

// Shard is the in-memory state of a shard that is in use.
//
// Large appends, syncs (Enter) and the mover, which empties the append log (TryEnter), run concurrently and
// count in Inflight. A fence, finalize, delete or repair calls EnterExclusive, which keeps new callers out
// and waits until Inflight is zero. Only that caller can then change Entries, so it does its I/O without
// holding Mu. Reads are never excluded.
type Shard struct {
	Slot Slot
	Ref  frame.ShardRef
	refs int // guarded by table.mu

	// SyncMu is deliberately held across the I/O of a sync. Syncs of one shard queue here: the first
	// takes all written units, and the others find them done. Multiple shards are locked in key order.
	SyncMu SyncLock

	Mu            sync.Mutex // guards all below; taken before table.mu
	Changed       sync.Cond  // signaled when an entry leaves Writing, Inflight falls or Exclusive ends
	Exclusive     bool       // exclusive access is pending or held: syncs wait and appends fail
	exclusiveHeld bool       // exclusive access is held: the mover is kept out too
	Inflight      int
	Gone          bool    // deleted
	Entries       []Entry // by (offset, seq)
	TailKnown     bool    // TailEnd and TailSeq are valid
	TailEnd       layout.ShardOffset
	TailSeq       layout.Seq     // with TailEnd, the seq and end of the last indexed stripe
	Drops         uint64         // number of small entries dropped; lets reads detect a move
	Dirty         *datafile.File // retained while the data file holds un-synced units
}

func newShard(i Slot, ref frame.ShardRef) *Shard {
	sh := &Shard{Slot: i, Ref: ref}
	sh.Changed.L = &sh.Mu
	return sh
}

// held reports whether the shard must stay active, because it has entries or unsynced data.
func (sh *Shard) held() bool {
	sh.Mu.Lock()
	defer sh.Mu.Unlock()
	return len(sh.Entries) > 0 || sh.Dirty != nil
}

// Search returns a stripe's position or insertion point in Entries. The caller holds Mu.
func (sh *Shard) Search(offset layout.ShardOffset, seq layout.Seq) (i int, found bool) {
	if n := len(sh.Entries); n > 0 {
		if last := &sh.Entries[n-1]; last.Offset < offset || last.Offset == offset && last.Seq < seq {
			return n, false
		}
	}
	return slices.BinarySearchFunc(sh.Entries, Entry{Offset: offset, Seq: seq}, ByPlace)
}

func ByPlace(a, b Entry) int {
	return cmp.Or(cmp.Compare(a.Offset, b.Offset), cmp.Compare(a.Seq, b.Seq))
}

// Drop removes the entries for which gone returns true. The caller holds Mu.
func (sh *Shard) Drop(gone func(e *Entry) bool) {
	kept := sh.Entries[:0]
	for i := range sh.Entries {
		if e := sh.Entries[i]; !gone(&e) {
			kept = append(kept, e)
		} else if e.State == Logged || e.Record != nil {
			sh.Drops++
		}
	}
	clear(sh.Entries[len(kept):])
	sh.Entries = kept
	if len(kept) == 0 {
		sh.Entries = nil
	}
}

// Enter acquires shared access, after any exclusive caller has finished. Leave releases it.
func (sh *Shard) Enter() error {
	sh.Mu.Lock()
	defer sh.Mu.Unlock()
	for sh.Exclusive {
		sh.Changed.Wait()
	}
	if sh.Gone {
		return GoneError(sh.Ref)
	}
	sh.Inflight++
	return nil
}

func (sh *Shard) Leave() {
	sh.Mu.Lock()
	defer sh.Mu.Unlock()
	sh.Inflight--
	sh.Changed.Broadcast()
}

// EnterExclusive waits until all other callers have left. announce runs as soon as no other
// exclusive caller is pending, before that wait.
func (sh *Shard) EnterExclusive(announce func() error) error {
	sh.Mu.Lock()
	defer sh.Mu.Unlock()
	for sh.Exclusive {
		sh.Changed.Wait()
	}
	if sh.Gone {
		return GoneError(sh.Ref)
	}
	if err := announce(); err != nil {
		return err
	}
	sh.Exclusive = true
	for sh.Inflight > 0 {
		sh.Changed.Wait()
	}
	sh.exclusiveHeld = true
	return nil
}

func (sh *Shard) LeaveExclusive() {
	sh.Mu.Lock()
	defer sh.Mu.Unlock()
	sh.Exclusive, sh.exclusiveHeld = false, false
	sh.Changed.Broadcast()
}

// TryEnter is the mover's variant of Enter. It never waits, and it overtakes a pending exclusive
// caller, which may be waiting for a sync that waits for the move.
func (sh *Shard) TryEnter() bool {
	sh.Mu.Lock()
	defer sh.Mu.Unlock()
	if sh.exclusiveHeld || sh.Gone {
		return false
	}
	sh.Inflight++
	return true
}

func GoneError(ref frame.ShardRef) error {
	return errs.New(errs.NotHere, "", "shard %v was deleted", ref.ShardKey)
}

// LoggedFrom returns the entries in the log from a seq on.
func (sh *Shard) LoggedFrom(from layout.Seq) []Entry {
	sh.Mu.Lock()
	defer sh.Mu.Unlock()
	var list []Entry
	for i := range sh.Entries {
		if e := sh.Entries[i]; e.State == Logged && e.Seq >= from {
			if e.Record != nil { // copy the header, because the record is reused after the move
				e.Large, e.Record = slices.Clone(e.Record.Header()), nil
			}
			list = append(list, e)
		}
	}
	return list
}

// LoggedIn returns the entries whose records are in log file f.
func (sh *Shard) LoggedIn(f *applog.File) []Entry {
	sh.Mu.Lock()
	defer sh.Mu.Unlock()
	var list []Entry
	for i := range sh.Entries {
		if sh.Entries[i].State == Logged && sh.Entries[i].File == f {
			list = append(list, sh.Entries[i])
		}
	}
	return list
}

// Look returns Drops, and whether a single unit in memory or in the log covers the whole range.
func (sh *Shard) Look(off layout.ShardOffset, n int) (drops uint64, covered bool) {
	sh.Mu.Lock()
	defer sh.Mu.Unlock()
	i := sh.FirstAt(off)
	covered = i < len(sh.Entries) && sh.Entries[i].Offset <= off && sh.Entries[i].End() >= off+layout.ShardOffset(n) &&
		(sh.Entries[i].State == Logged || sh.Entries[i].Record != nil)
	return sh.Drops, covered
}

// Filed reports whether every unit that overlaps a range is in the data file.
func (sh *Shard) Filed(off layout.ShardOffset, n int) bool {
	sh.Mu.Lock()
	defer sh.Mu.Unlock()
	for i := sh.FirstAt(off); i < len(sh.Entries) && sh.Entries[i].Offset < off+layout.ShardOffset(n); i++ {
		if e := &sh.Entries[i]; e.State == Logged || e.Record != nil {
			return false
		}
	}
	return true
}

// FirstAt finds the first entry that ends after off. The caller holds Mu.
func (sh *Shard) FirstAt(off layout.ShardOffset) int {
	return sort.Search(len(sh.Entries), func(i int) bool { return sh.Entries[i].End() > off })
}

// SyncWork is what one shard has to sync.
type SyncWork struct {
	Sh    *Shard
	File  *datafile.File   // nil means nothing in the data file
	Filed []Entry          // in the data file, ascending
	Small []*applog.Record // for the log, ascending
}

// Unsynced collects the shard's Written entries and takes over its reference to Dirty. The caller
// holds SyncMu, so no other sync is working on them.
func (sh *Shard) Unsynced() SyncWork {
	w := SyncWork{Sh: sh}
	sh.Mu.Lock()
	defer sh.Mu.Unlock()
	w.File, sh.Dirty = sh.Dirty, nil
	for i := range sh.Entries {
		switch e := &sh.Entries[i]; {
		case e.State != Written:
		case e.Record != nil:
			w.Small = append(w.Small, e.Record)
		default:
			w.Filed = append(w.Filed, *e)
		}
	}
	return w
}
