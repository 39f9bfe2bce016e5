package openfile

import (
	"context"

	"strake/files"
	"strake/proto/filespb"
)

// The tests use whole nodes, so they are in a package of their own.

const (
	ClosingTime = closingTime
	CommitAge   = commitAge
	LineBytes   = lineBytes
	ManyExtents = manyExtents
	MinTrust    = minTrust

	MaxLoggedUsers = maxLoggedUsers
)

var MayOpen = mayOpen

func (h *Handle) Table() *Table      { return h.f.table }
func (h *Handle) Inode() files.Inode { return h.f.inode }
func (h *Handle) Label() Label       { return h.label }
func (h *Handle) Tracks() bool       { return h.tracks }
func (t *Table) LogBytes() int64     { return t.logBytes.Load() }

// Heartbeat returns what the node would report now.
func (t *Table) Heartbeat() *filespb.NodeHeartbeat {
	t.mu.Lock()
	defer t.mu.Unlock()
	beat := &filespb.NodeHeartbeat{}
	t.Volumes.Report(beat)
	t.Report(beat)
	return beat
}

// WriteAfter takes the write lease, runs a function, and then writes at the start of the file.
func (h *Handle) WriteAfter(ctx context.Context, p []byte, delay func()) error {
	return h.change(ctx, 0, func() error {
		delay()
		_, err := h.f.write(ctx, p, 0)
		return err
	})
}
