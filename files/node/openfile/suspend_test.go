package openfile_test

import (
	"testing"
	"time"

	"strake/files"
	"strake/files/filestest"
	"strake/files/node"
	"strake/files/node/openfile"
)

// restart moves a machine's node to its next process, and returns what becomes of a handle.
func (m *machine) restart(h *node.Handle) *node.Handle {
	m.t.Helper()
	s, err := m.fs.Suspend(m.t.Context(), []*node.Handle{h})
	must(m.t, err)
	if !s.Handles[0].Failed || h.Exposure() != (node.Exposure{Uncommitted: true}) {
		m.t.Error("a process that does not get the redo log would report no loss")
	}
	clear(m.ledger.Logs)
	m.cfg.Predecessor = &node.Predecessor{SharedLocks: true, Suspended: s}
	m.fs, err = node.Open(m.t.Context(), m.cfg)
	must(m.t, err)
	return m.fs.Resumed()[0]
}

func TestARestartWithoutSpaceKeepsTheRefusedWrites(t *testing.T) {
	for _, trouble := range []string{"a full cell", "a removed file", "a crash afterwards"} {
		t.Run(trouble, func(t *testing.T) {
			inCell(t, func(t *testing.T, cell *filestest.Cell) {
				ctx, m, other := t.Context(), newMachine(t, cell), openNode(t, cell)
				h := create(t, m.fs, "log", "one")
				if trouble == "a removed file" {
					must(t, m.fs.Remove(ctx, files.RootInode, "log", false))
					must(t, h.Sync(ctx))
				}
				fillCell(cell)
				appendWithin(t, h, " two", time.Second)
				h = m.restart(m.restart(h))
				if trouble == "a crash afterwards" {
					h = m.takeOver(m.crash(h))[0]
				}

				cell.SetFaults(filestest.Faults{})
				appendWithin(t, h, " three", time.Second)
				time.Sleep(2 * openfile.CommitAge)
				reads(t, h, []byte("one two three"))
				if trouble != "a removed file" {
					sees(t, other, "log", []byte("one two three"))
				}
				must(t, h.Close(ctx))
			})
		})
	}
}
