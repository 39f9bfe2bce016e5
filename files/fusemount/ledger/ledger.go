// Package ledger keeps values by their keys in files, so that they outlast a crash of the process. It does not sync, because it is
// meant for files in memory that another process holds open.
//
// The values are a log of records in one of two files. Each file begins with a generation, and the higher one counts. When the
// log has grown too long, the live values go into the other file, whose generation is written last.
package ledger

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"math"
	"os"
	"slices"
	"strings"
	"sync"
)

const (
	generationBytes = 8
	// A record begins with the lengths of its key and its value. An empty value removes the key.
	lengthBytes = 4
	// extension begins the key of a record that appends to a value. The rest of the key names that value.
	extension = "+"
	// A log is rewritten when it is longer than slack plus twice its live records.
	slack = 1 << 20
)

// Ledger is safe for concurrent use. Only one process at a time may have it open.
type Ledger struct {
	mu         sync.Mutex // guards all below
	log, spare *area
	generation uint64
	values     map[string][]byte
	live       int // the bytes of the values' records
}

// Open reads a ledger from its two files, in any order. Empty files are an empty ledger.
func Open(first, second *os.File) (*Ledger, error) {
	l := &Ledger{log: &area{File: first}, spare: &area{File: second}, values: map[string][]byte{}}
	content, firstErr := readAll(first)
	other, secondErr := readAll(second)
	if err := errors.Join(firstErr, secondErr); err != nil {
		return nil, err
	}
	if generationOf(other) > generationOf(content) {
		l.log, l.spare, content = l.spare, l.log, other
	}
	l.generation = generationOf(content)
	if l.generation > 0 {
		l.replay(content[generationBytes:])
	}
	return l, l.rewrite() // The log may end in a part of a record.
}

// InMemory returns an empty ledger without files, for simulated processes.
func InMemory() *Ledger { return &Ledger{values: map[string][]byte{}} }

func readAll(file *os.File) ([]byte, error) {
	return io.ReadAll(io.NewSectionReader(file, 0, math.MaxInt64))
}

func generationOf(content []byte) uint64 {
	if len(content) < generationBytes {
		return 0
	}
	return binary.LittleEndian.Uint64(content)
}

// replay applies the whole records of a log.
func (l *Ledger) replay(records []byte) {
	for len(records) >= 2*lengthBytes {
		keyBytes := int(binary.LittleEndian.Uint32(records))
		valueBytes := int(binary.LittleEndian.Uint32(records[lengthBytes:]))
		records = records[2*lengthBytes:]
		if len(records) < keyBytes+valueBytes {
			return
		}
		key, extends := strings.CutPrefix(string(records[:keyBytes]), extension)
		var former []byte
		if extends {
			former = l.values[key]
		}
		l.set(key, append(former, records[keyBytes:keyBytes+valueBytes]...))
		records = records[keyBytes+valueBytes:]
	}
}

func (l *Ledger) set(key string, value []byte) {
	if old, ok := l.values[key]; ok {
		l.live -= 2*lengthBytes + len(key) + len(old)
		delete(l.values, key)
	}
	if len(value) > 0 {
		l.live += 2*lengthBytes + len(key) + len(value)
		l.values[key] = value
	}
}

// rewrite puts the live values into the spare file, and makes that file the log. The caller holds mu.
func (l *Ledger) rewrite() error {
	if err := l.spare.restart(); err != nil {
		return err
	}
	for key, value := range l.values {
		if err := l.spare.add(key, value); err != nil {
			return err
		}
	}
	if _, err := l.spare.WriteAt(binary.LittleEndian.AppendUint64(nil, l.generation+1), 0); err != nil {
		return err
	}
	l.log, l.spare = l.spare, l.log
	l.generation++
	return l.spare.trim()
}

// Files returns what another process needs to open the ledger.
func (l *Ledger) Files() []*os.File {
	l.mu.Lock()
	defer l.mu.Unlock()
	return []*os.File{l.log.File, l.spare.File}
}

// Put sets a value, which the caller must not change afterwards. An empty one removes the key.
// No key may begin with a plus sign.
func (l *Ledger) Put(key string, value []byte) error { return l.Extend(key, value, 0) }

// Extend is like Put, for a value that begins with the key's current value. kept is the length of that
// current value, and only the rest is written.
func (l *Ledger) Extend(key string, value []byte, kept int) error {
	recordKey := key
	if kept > 0 {
		recordKey = extension + key
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.log == nil {
		l.set(key, slices.Concat(l.values[key][:kept], value[kept:]))
		return nil
	}
	if err := l.log.add(recordKey, value[kept:]); err != nil {
		return err
	}
	l.set(key, value)
	if l.log.end > slack+2*l.live {
		return l.rewrite()
	}
	return nil
}

// PutJSON is Put for a value that it encodes.
func (l *Ledger) PutJSON(key string, value any) error {
	encoded, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return l.Put(key, encoded)
}

// Get returns a value, which the caller must not change, or nil.
func (l *Ledger) Get(key string) []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.values[key]
}

// GetJSON decodes a value of PutJSON, if there is one.
func (l *Ledger) GetJSON(key string, into any) (found bool, err error) {
	encoded := l.Get(key)
	if encoded == nil {
		return false, nil
	}
	return true, json.Unmarshal(encoded, into)
}

// Keys returns the keys that begin with prefix, in order.
func (l *Ledger) Keys(prefix string) []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(l.values)), func(key string) bool { return !strings.HasPrefix(key, prefix) })
}
