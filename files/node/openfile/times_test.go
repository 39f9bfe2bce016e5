package openfile_test

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"strake/files/filestest"
	"strake/files/node"
	"strake/files/node/openfile"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/filespb"
)

// skewed is a clock that differs from the name server's.
type skewed struct {
	task.Runtime
	by time.Duration
}

func (s skewed) Now() time.Time { return s.Runtime.Now().Add(s.by) }

// withSkews runs a test with a node whose clock is behind, right and ahead.
func withSkews(t *testing.T, test func(*testing.T, *filestest.Cell, *node.FS)) {
	for _, skew := range []time.Duration{-time.Hour, 0, time.Hour} {
		t.Run(fmt.Sprint(skew), func(t *testing.T) {
			inCell(t, func(t *testing.T, cell *filestest.Cell) {
				name := layout.VolumeName{Tenant: filestest.Tenant, Volume: filestest.Name}
				fs, err := node.Open(t.Context(), node.Config{RT: skewed{task.Real, skew}, Log: slog.New(slog.DiscardHandler), Cell: cell, Name: name})
				must(t, err)
				t.Cleanup(func() { _ = fs.Close(t.Context()) }) // The name server is already stopping.
				test(t, cell, fs)
			})
		})
	}
}

// statOn returns what stat shows of a handle's file on some node.
func statOn(t *testing.T, fs *node.FS, h *node.Handle) node.Attr {
	t.Helper()
	a, _, err := fs.GetAttr(t.Context(), h.Inode())
	must(t, err)
	a.Version = 0
	return a
}

func TestNeitherACommitNorACloseChangesWhatStatHasShown(t *testing.T) {
	withSkews(t, func(t *testing.T, cell *filestest.Cell, fs *node.FS) {
		ctx, other := t.Context(), openNode(t, cell)
		for name, change := range map[string]struct {
			on  *node.FS
			set *filespb.SetAttr
		}{
			"a write":                {},
			"a deferred mode":        {fs, &filespb.SetAttr{Mode: new(uint32(0o666))}},
			"a mode that is durable": {fs, &filespb.SetAttr{Mode: new(uint32(0o600))}},
			"a time":                 {fs, &filespb.SetAttr{Mtime: new(int64(5))}},
			"another node's mode":    {other, &filespb.SetAttr{Mode: new(uint32(0o600))}},
		} {
			h := create(t, fs, name, "")
			for step, commit := range []func(){
				func() { time.Sleep(openfile.CommitAge + 2*maintainInterval) },
				func() { must(t, h.Sync(ctx)) },
				func() { must(t, h.Close(ctx)) },
			} {
				time.Sleep(time.Second)
				appendWithin(t, h, "more", 0)
				time.Sleep(time.Second)
				if change.set != nil {
					change.set.Inode = uint64(h.Inode())
					_, err := change.on.SetAttr(ctx, change.set)
					must(t, err)
				}
				shown := statOn(t, fs, h)
				time.Sleep(time.Second)
				commit()
				if here, there := statOn(t, fs, h), statOn(t, other, h); here != shown || there != shown {
					t.Fatalf("%s, commit %d: stat showed\n%+v, and then\n%+v, and on another node\n%+v", name, step, shown, here, there)
				}
			}
		}
	})
}

func TestACommitUndoesNoLaterChangeOfAnotherNode(t *testing.T) {
	withSkews(t, func(t *testing.T, cell *filestest.Cell, fs *node.FS) {
		ctx, other := t.Context(), openNode(t, cell)
		h := create(t, fs, "touched", "a line")
		setOn(t, other, h, &filespb.SetAttr{Mtime: new(int64(5))})
		must(t, h.Sync(ctx))
		if got := statOn(t, other, h).Mtime; got != 5 {
			t.Errorf("the commit has set the time to %d", got)
		}
		appendWithin(t, h, "more", time.Second)
		must(t, h.Sync(ctx))
		if statOn(t, other, h).Mtime == 5 {
			t.Error("a later write has not set the time")
		}

		appendWithin(t, h, "more", time.Second)
		cut := uint64(tableOf(fs).Conn.CurrentSession())
		cell.SetFaults(filestest.Faults{Call: func(r *filespb.Request, deliver func() (*filespb.Reply, error)) (*filespb.Reply, error) {
			if r.Session == cut {
				return nil, errUnreachable()
			}
			return deliver()
		}})
		setOn(t, other, h, &filespb.SetAttr{Mtime: new(int64(6))})
		cell.SetFaults(filestest.Faults{})
		must(t, h.Close(ctx))
		if got := statOn(t, other, h); got.Mtime != 6 || got.Size != 14 {
			t.Errorf("after a lost session, the commit has left %+v", got)
		}

		h = create(t, fs, "private", "secret")
		first := statOn(t, fs, h).Mode & 0o777
		setOn(t, fs, h, &filespb.SetAttr{Mode: new(uint32(0o777))})
		setOn(t, other, h, &filespb.SetAttr{Mode: &first})
		must(t, h.Close(ctx))
		if got := statOn(t, other, h).Mode & 0o777; got != first {
			t.Errorf("the commit has set the mode to %o", got)
		}
	})
}

func TestEachWriteAdvancesTheChangeTime(t *testing.T) {
	withSkews(t, func(t *testing.T, _ *filestest.Cell, fs *node.FS) {
		h := create(t, fs, "f", "")
		for range 3 {
			before := statOn(t, fs, h).Ctime
			appendWithin(t, h, "more", 0)
			if after := statOn(t, fs, h).Ctime; after <= before {
				t.Fatalf("a write has moved the change time by %d ns", after-before)
			}
			must(t, h.Sync(t.Context()))
		}
	})
}
