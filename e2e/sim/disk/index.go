package disk

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/tidwall/btree"

	"strake/chunkd/store"
	"strake/internal/vfs"
)

// This file has the index of a device in the simulation: an ordered map in memory. It stands in for
// Pebble, which has its own goroutines and costs more to open and close than everything else in a seed.
//
// A memoryIndex is the state that outlives an engine. A batch is applied to it atomically before Commit returns,
// which meets the engine's contract for power cuts. This does not test what a power cut does to Pebble's own
// files, so some seeds use the real Pebble.

// memoryIndex is the durable content of one device's index. All methods are safe for
// concurrent use.
type memoryIndex struct {
	mu   sync.Mutex
	keys *btree.BTreeG[pair]
}

// pair is a key with its value. Neither is ever changed.
type pair struct{ key, value []byte }

func less(a, b pair) bool { return bytes.Compare(a.key, b.key) < 0 }

// newMemoryIndex returns an empty disk.
func newMemoryIndex() *memoryIndex {
	return &memoryIndex{keys: btree.NewBTreeGOptions(less, btree.Options{NoLocks: true, Degree: 16})}
}

// After returns the disk that a power cut would leave now. It does not change d.
func (d *memoryIndex) After() *memoryIndex {
	d.mu.Lock()
	defer d.mu.Unlock()
	return &memoryIndex{keys: d.keys.Copy()}
}

// FlipBit corrupts the value of one of the keys in [from, to). It returns false if there is no such key.
func (d *memoryIndex) FlipBit(from, to []byte, rng *rand.Rand) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	list := engine{d}.between(from, to)
	if len(list) == 0 {
		return false
	}
	p := list[rng.IntN(len(list))]
	value := bytes.Clone(p.value)
	value[rng.IntN(len(value))] ^= 1 << rng.IntN(8)
	d.keys.Set(pair{p.key, value})
	return true
}

// Open opens the index on the disk; it is a store's Options.Engine.
func (d *memoryIndex) Open(vfs.FS, string) (store.Engine, error) { return engine{d}, nil }

// engine is an open index.
type engine struct{ *memoryIndex }

// NewBatch implements store.Engine.
func (engine) NewBatch() *pebble.Batch { return new(pebble.Batch) }

// Commit implements store.Engine.
func (e engine) Commit(b *pebble.Batch) error {
	var kept pebble.Batch // the map keeps the bytes
	if err := kept.SetRepr(bytes.Clone(b.Repr())); err != nil {
		return err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	for r := kept.Reader(); ; {
		kind, key, value, ok, err := r.Next()
		if !ok || err != nil {
			return err
		}
		switch kind {
		case pebble.InternalKeyKindSet:
			e.keys.Set(pair{key, value})
		case pebble.InternalKeyKindDelete:
			e.keys.Delete(pair{key: key})
		case pebble.InternalKeyKindRangeDelete:
			for _, p := range e.between(key, value) {
				e.keys.Delete(p)
			}
		default:
			return errors.New("ordered: a batch with an operation that the index has no use for")
		}
	}
}

// between lists the pairs with keys in [from, to).
func (e engine) between(from, to []byte) (list []pair) {
	e.keys.Ascend(pair{key: from}, func(p pair) bool {
		if bytes.Compare(p.key, to) >= 0 {
			return false
		}
		list = append(list, p)
		return true
	})
	return list
}

// Get implements store.Engine.
func (e engine) Get(key []byte) ([]byte, io.Closer, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	p, ok := e.keys.Get(pair{key: key})
	if !ok {
		return nil, nil, pebble.ErrNotFound
	}
	return p.value, e, nil
}

// NewIter implements store.Engine.
func (e engine) NewIter(lower, upper []byte) (store.Iterator, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return &iterator{pairs: e.between(lower, upper)}, nil
}

// Close implements store.Engine and io.Closer. There is nothing to release.
func (engine) Close() error { return nil }
