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

// entryState is where an entry stands on its way to the index.
type entryState uint8

const (
	Writing entryState = iota // a large unit on its way to the data file
	Written                   // whole, not synced: in the data file, or in buf when small
	Logged                    // durable in the append log
)

// Entry is a stripe that the index does not have yet. Its life:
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
	File      *applog.File // logged: where
	Pos       int64        // logged: where in file
	LSN       format.LSN
	Record    *applog.Record // small: the unit in memory; nil for one that a replay found in the log
	Large     []byte         // large: the stripe header
}

func (e *Entry) End() layout.ShardOffset { return e.Offset + layout.ShardOffset(e.Unit) }

// InMemory reports whether the stripe header, and of a small unit the payload, is in
// memory: of all but those that a replay found in the log.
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
// Appends, syncs and the mover call Enter and run concurrently. A fence, finalize or delete
// calls EnterExclusive, which blocks new callers and waits until Inflight is zero. It then
// owns Entries, and does its I/O without holding Mu.
type Shard struct {
	Slot Slot
	Ref  frame.ShardRef
	refs int // guarded by table.mu

	// SyncMu is held across the I/O of a sync, on purpose: syncs of one shard
	// queue here, the first takes all that was written, the others find nothing
	// left to do. Several are locked in the order of their keys.
	SyncMu sync.Mutex

	Mu            sync.Mutex // guards all below; taken before table.mu
	Changed       sync.Cond  // an entry left writing, inflight fell, exclusive ended
	Exclusive     bool       // an exclusive caller is pending: all but the mover wait
	exclusiveHeld bool       // and is
	Inflight      int
	Gone          bool    // deleted
	Entries       []Entry // by (offset, seq)
	TailKnown     bool    // tail is known
	TailEnd       layout.ShardOffset
	TailSeq       layout.Seq     // end and last seq of what the index has
	Drops         uint64         // times that units left memory or log for the data file
	Dirty         *datafile.File // retained while the data file holds un-synced units
}

func newShard(i Slot, ref frame.ShardRef) *Shard {
	sh := &Shard{Slot: i, Ref: ref}
	sh.Changed.L = &sh.Mu
	return sh
}

// held reports whether the shard has a reason to stay active.
func (sh *Shard) held() bool {
	sh.Mu.Lock()
	defer sh.Mu.Unlock()
	return len(sh.Entries) > 0 || sh.Dirty != nil
}

// Search finds the place of a stripe among the entries. Called with mu held.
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

// Drop removes the entries that gone selects. Called with mu held.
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

// Enter lets a caller in that may run beside others.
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

// TryEnter is Enter for the mover. It never waits, and it overtakes a pending exclusive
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
			if e.Record != nil { // its memory is used again after the move
				e.Large, e.Record = slices.Clone(e.Record.Header()), nil
			}
			list = append(list, e)
		}
	}
	return list
}

// LoggedIn returns the entries that stand in a log file.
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

// Look tells the count of drops, and whether one unit outside the data file
// covers the whole range.
func (sh *Shard) Look(off layout.ShardOffset, n int) (drops uint64, covered bool) {
	sh.Mu.Lock()
	defer sh.Mu.Unlock()
	i := sh.FirstAt(off)
	covered = i < len(sh.Entries) && sh.Entries[i].Offset <= off && sh.Entries[i].End() >= off+layout.ShardOffset(n) &&
		(sh.Entries[i].State == Logged || sh.Entries[i].Record != nil)
	return sh.Drops, covered
}

// Filed reports whether the data file has every unit with bytes in a range.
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

// FirstAt finds the first entry that ends after off. Called with mu held.
func (sh *Shard) FirstAt(off layout.ShardOffset) int {
	return sort.Search(len(sh.Entries), func(i int) bool { return sh.Entries[i].End() > off })
}

// SyncWork is what one shard has to sync.
type SyncWork struct {
	Sh    *Shard
	File  *datafile.File   // nil: nothing in the data file
	Filed []Entry          // in the data file, ascending
	Small []*applog.Record // for the log, ascending
}

// Unsynced takes a shard's work. The caller holds SyncMu, so that what is taken
// is nobody else's.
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
