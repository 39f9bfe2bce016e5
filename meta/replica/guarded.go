package replica

import (
	"encoding/binary"
	"errors"
	"runtime"

	"github.com/hashicorp/raft"

	"strake/internal/errs"
)

// This file implements raft's store interfaces on guard (guard.go), the wrapper around the store that adds
// checksums and makes the first failure permanent.

// StoreLog implements raft.LogStore.
func (g *guard) StoreLog(entry *raft.Log) error { return g.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (g *guard) StoreLogs(entries []*raft.Log) error {
	wrapped := make([]*raft.Log, len(entries))
	for i, e := range entries {
		wrapped[i] = addChecksum(e)
		g.recordIfCommand(e)
	}
	return g.write("write the log", func() error { return g.below.StoreLogs(wrapped) })
}

// DeleteRange implements raft.LogStore.
func (g *guard) DeleteRange(first, last uint64) error {
	return g.write("truncate the log", func() error { return g.below.DeleteRange(first, last) })
}

// Set implements raft.StableStore. raft panics when it can't write a term, so on failure Set exits raft's goroutine
// instead, as failOnReadError does.
func (g *guard) Set(key, value []byte) error {
	err := g.write("write term and vote", func() error { return g.below.Set(key, addValueChecksum(key, value)) })
	if err != nil && g.running.Load() {
		runtime.Goexit()
	}
	return err
}

// SetUint64 implements raft.StableStore. It skips a write of 0 if the value is already 0 or missing. raft
// writes term 0 when it starts on an empty directory. Storing that would create the marker file, which
// records that the directory belongs to a member, although this server has not joined a group yet.
func (g *guard) SetUint64(key []byte, value uint64) error {
	if old, err := g.GetUint64(key); err == nil && old == value && value == 0 {
		return nil
	}
	return g.Set(key, binary.LittleEndian.AppendUint64(nil, value))
}

// Get implements raft.StableStore. It returns nil for a missing key.
func (g *guard) Get(key []byte) ([]byte, error) {
	b, err := g.below.Get(key)
	if err != nil {
		return nil, err
	}
	value, err := verifyValueChecksum(key, b)
	return value, g.failOnReadError(err)
}

// GetUint64 implements raft.StableStore. It returns 0 for a missing key.
func (g *guard) GetUint64(key []byte) (uint64, error) {
	b, err := g.Get(key)
	if err != nil || b == nil {
		return 0, err
	}
	if len(b) != 8 {
		return 0, g.failOnReadError(errs.New(errs.Corrupt, "", "stable value %q has %d bytes", key, len(b)))
	}
	return binary.LittleEndian.Uint64(b), nil
}

// GetLog implements raft.LogStore.
func (g *guard) GetLog(index uint64, entry *raft.Log) error {
	err := g.below.GetLog(index, entry)
	if errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	if err == nil {
		err = verifyChecksum(entry, index)
	}
	return g.failOnReadError(err)
}

// failOnReadError latches a read error. raft panics when it can't read an entry that it must apply.
// failOnReadError exits raft's goroutine instead, so that the process ends with the typed error that was
// passed to fatal.
func (g *guard) failOnReadError(err error) error {
	if err == nil {
		return nil
	}
	g.fail(unreadable(err, errs.KindOf(err), "read the log"))
	if g.running.Load() {
		runtime.Goexit()
	}
	return err
}

// FirstIndex implements raft.LogStore.
func (g *guard) FirstIndex() (uint64, error) { return g.below.FirstIndex() }

// LastIndex implements raft.LogStore.
func (g *guard) LastIndex() (uint64, error) { return g.below.LastIndex() }

// IsMonotonic implements raft.MonotonicLogStore. The log allows no gaps, so raft must empty it when a
// snapshot is installed.
func (g *guard) IsMonotonic() bool { return true }
