package catalog

import (
	"fmt"
	"io"
	"iter"
	"strings"

	"strake/internal/errs"
)

// RowsVersion is the first version of the state that has rows.
const RowsVersion = 9

// Limits of rows. The number of rows is limited by the owner of each table.
const (
	MaxRowKey   = 512      // bytes, including the table's name
	MaxRowValue = 64 << 10 // bytes, encoded
)

// Secret is a byte string that prints as "[secret]" with every verb, in logs and in JSON.
// The Raft log, snapshots and backups hold it unencrypted.
type Secret []byte

const redacted = "[secret]"

// Format implements fmt.Formatter.
func (Secret) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, redacted) }

// MarshalText implements encoding.TextMarshaler.
func (Secret) MarshalText() ([]byte, error) { return []byte(redacted), nil }

// Row is one record of package table. The state does not interpret its value, which may
// contain secrets. In a command, an empty value deletes the row.
type Row struct {
	Key   []byte `cbor:"1,keyasint,omitempty" since:"9"`
	Value Secret `cbor:"2,keyasint,omitempty" since:"9"`
}

// Check refuses a row that exceeds the limits.
func (r Row) Check() error {
	if len(r.Key) == 0 || len(r.Key) > MaxRowKey || len(r.Value) > MaxRowValue {
		return errs.New(errs.TooLarge, "store record", "its key has %d bytes and its value %d, the limits are %d and %d",
			len(r.Key), len(r.Value), MaxRowKey, MaxRowValue)
	}
	return nil
}

// PutRow stores a row, or deletes it if its value is empty.
func (t *Tables) PutRow(r Row) {
	if len(r.Value) == 0 {
		t.Rows.Delete(string(r.Key))
		return
	}
	t.Rows.Set(string(r.Key), string(r.Value))
}

// Row returns the encoded value of a row. Use package table to read it.
func (v *View) Row(key string) (string, bool) { return v.t.Rows.Get(key) }

// Rows returns the rows whose keys have a prefix, in order, starting at the key from.
func (v *View) Rows(prefix, from string) iter.Seq2[string, string] {
	return func(yield func(key, value string) bool) {
		v.t.Rows.Ascend(max(prefix, from), func(key, value string) bool { return strings.HasPrefix(key, prefix) && yield(key, value) })
	}
}

// RowsChanged returns the log index of the last change of any table.
func (v *View) RowsChanged() uint64 { return v.t.RowsChanged }

// Remembers reports whether a command with this ID was carried out recently.
func (v *View) Remembers(id CommandID) bool {
	_, ok := v.t.Recent.Get(id)
	return ok
}
