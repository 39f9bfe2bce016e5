package index

import (
	"errors"
	"io"

	"github.com/cockroachdb/pebble/v2"
)

// Engine is the ordered map that holds a device's index, normally Pebble. A test may supply its own
// for the same directory (Options.Engine). It must keep the same contract, including that commits
// survive a power cut. All methods are safe for concurrent use, except that Close must come last.
type Engine interface {
	// Get returns a key's value, which is valid until the closer is closed, or
	// pebble.ErrNotFound.
	Get(key []byte) ([]byte, io.Closer, error)
	// NewIter returns a view of the keys in [lower, upper) as they are now.
	NewIter(lower, upper []byte) (Iterator, error)
	// NewBatch starts a batch of sets, deletes and range deletes.
	NewBatch() *pebble.Batch
	// Commit applies a batch atomically. The batch is durable when Commit returns.
	Commit(b *pebble.Batch) error
	Close() error
}

// Iterator walks over an Engine's keys, as pebble.Iterator does.
type Iterator interface {
	First() bool
	Last() bool
	Next() bool
	Prev() bool
	SeekGE(key []byte) bool
	SeekLT(key []byte) bool
	Key() []byte
	Value() []byte
	ValueAndErr() ([]byte, error)
	Error() error
	Close() error
}

// PebbleEngine is Pebble as an Engine.
type PebbleEngine struct{ Db *pebble.DB }

func (p PebbleEngine) Get(key []byte) ([]byte, io.Closer, error) { return p.Db.Get(key) }
func (p PebbleEngine) NewBatch() *pebble.Batch                   { return p.Db.NewBatch() }
func (p PebbleEngine) Commit(b *pebble.Batch) error              { return b.Commit(pebble.Sync) }

func (p PebbleEngine) NewIter(lower, upper []byte) (Iterator, error) {
	return p.Db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
}

// Close flushes first, which leaves nothing in Pebble's log for the next incarnation to misread.
func (p PebbleEngine) Close() error { return errors.Join(p.Db.Flush(), p.Db.Close()) }
