package table

import (
	"iter"
	"reflect"

	"strake/internal/errs"
	"strake/meta/state/internal/catalog"
	"strake/meta/state/internal/codec"
)

// Secret is a byte string that prints as "[secret]" with every verb, in logs and in JSON.
type Secret = catalog.Secret

// Table is the name of an ordered map from strings to records of type T. The name has no slash.
//
//	const keys table.Table[signingKey] = "signing-keys"
type Table[T any] string

// Reader is a view of the state.
type Reader interface {
	Row(key string) (string, bool)
	Rows(prefix, from string) iter.Seq2[string, string]
}

// Writer is a *Batch, or a type that embeds one.
type Writer interface{ batch() *Batch }

// Batch collects changes. Reads do not see them until the batch is applied.
type Batch struct {
	rows  []catalog.Row
	needs uint32
	err   error
}

func (b *Batch) batch() *Batch { return b }

// Changes returns the changed rows, the state version that their fields need, and the first
// error of a Put.
func (b *Batch) Changes() (rows []catalog.Row, needs uint32, err error) {
	return b.rows, b.needs, b.err
}

// Get returns the record under a key.
func (t Table[T]) Get(from Reader, key string) (record T, ok bool) {
	value, ok := from.Row(t.key(key))
	if !ok {
		return record, false
	}
	return t.decode(value), true
}

// All returns the records whose keys have a prefix, ordered by key.
func (t Table[T]) All(from Reader, prefix string) iter.Seq2[string, T] {
	return t.From(from, prefix, "")
}

// From is All without the keys below first.
func (t Table[T]) From(from Reader, prefix, first string) iter.Seq2[string, T] {
	return func(yield func(string, T) bool) {
		for key, value := range from.Rows(t.key(prefix), t.key(first)) {
			if !yield(key[len(t)+1:], t.decode(value)) {
				return
			}
		}
	}
}

// Count returns the number of keys that have a prefix.
func (t Table[T]) Count(from Reader, prefix string) (n int) {
	for range from.Rows(t.key(prefix), "") {
		n++
	}
	return n
}

// Put stores a record under a key. A record that could not be read back fails the batch.
func (t Table[T]) Put(to Writer, key string, record T) {
	b := to.batch()
	value, err := codec.Marshal(record)
	if err == nil {
		err = codec.Unmarshal(value, new(T))
	}
	if err != nil && b.err == nil {
		b.err = errs.As(err, errs.InvalidArgument, "store a record in table %s", string(t))
	}
	b.rows = append(b.rows, catalog.Row{Key: []byte(t.key(key)), Value: value})
	b.needs = max(b.needs, codec.NewestIn(reflect.ValueOf(record)))
}

// Delete removes the record under a key, if there is one.
func (t Table[T]) Delete(to Writer, key string) {
	b := to.batch()
	b.rows = append(b.rows, catalog.Row{Key: []byte(t.key(key))})
}

func (t Table[T]) key(key string) string { return string(t) + "/" + key }

// decode panics on failure. Put has decoded every value once, so a failure means that memory
// is corrupt or that T was changed incompatibly.
func (t Table[T]) decode(value string) (record T) {
	if err := codec.Unmarshal([]byte(value), &record); err != nil {
		panic(errs.As(err, errs.Internal, "read a record of table %s", string(t)))
	}
	return record
}
