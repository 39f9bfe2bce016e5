package openfile_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"strake/files"
	"strake/files/filestest"
	"strake/files/node"
	"strake/files/node/volumes"
	"strake/internal/errs"
	"strake/proto/filespb"
)

func TestAWriteThatOutlastsItsSessionIsNeverCommitted(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		ctx, paused, other := t.Context(), openNode(t, cell), openNode(t, cell)
		h := create(t, paused, "f", "one")
		must(t, h.Sync(ctx))
		var cut atomic.Bool
		session := uint64(tableOf(paused).Conn.CurrentSession())
		cell.SetFaults(filestest.Faults{Call: func(r *filespb.Request, deliver func() (*filespb.Reply, error)) (*filespb.Reply, error) {
			if cut.Load() && r.Session == session {
				return nil, errs.New(errs.Unavailable, "", "the node is cut off")
			}
			return deliver()
		}})
		_ = h.WriteAfter(ctx, make([]byte, files.BlockSize), func() { // It has the write lease, and is held up as by a slow write of its buffer.
			cut.Store(true)
			elsewhere := openName(t, other, "f", true)
			_, err := elsewhere.Append(ctx, []byte(" two"))
			must(t, err)
			must(t, elsewhere.Close(ctx))
			cut.Store(false)
			time.Sleep(2 * heartbeatInterval)
		})
		_, _ = h.Append(ctx, []byte(" four"))
		if err := h.Close(ctx); errs.KindOf(err) != errs.LeaseLost {
			t.Errorf("the close returns %v", err)
		}
		sees(t, other, "f", []byte("one two"))
	})
}

func TestATakeoverWaitsNeitherForItsFormerSessionNorForItsVolumes(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		first := openNode(t, cell)
		must(t, create(t, first, "log", "").Close(t.Context()))
		var leased sync.Map // No crashed process gives its volume's lease back.
		cell.SetFaults(filestest.Faults{Open: func(volume string, o files.OpenOptions) error {
			if !o.Write {
				return nil
			}
			if _, held := leased.LoadOrStore(volume, true); held {
				return errs.New(errs.LeaseHeld, "", "another process has the lease")
			}
			return nil
		}})
		cfg, want := configFor(cell), ""
		cfg.RecordSession = func(session files.Session) { cfg.Predecessor = &node.Predecessor{SharedLocks: true, Session: session} }
		for range 2 * volumes.GrantTries {
			fs, err := node.Open(t.Context(), cfg)
			must(t, err)
			func() {
				defer tableOf(fs).Tasks.Close() // The process crashes.
				h := openName(t, fs, "log", true)
				appendWithin(t, h, "line ", time.Second)
				tryLock(t, h, exclusiveBy(1), nil)
				must(t, h.Sync(t.Context()))
			}()
			want += "line "
		}
		sees(t, first, "log", []byte(want))
	})
}

func TestMissingBlocksAreCalledStaleOnlyIfTheNameServerSaysSo(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		fs := openNode(t, cell)
		must(t, create(t, fs, "f", "content").Close(t.Context()))
		v, err := cell.Open(t.Context(), filestest.DataVolume(1), files.OpenOptions{Write: true, Data: true})
		must(t, err)
		must(t, v.Discard(t.Context(), 0, files.BlockSize))
		must(t, v.Flush(t.Context()))
		h := openName(t, openNode(t, cell), "f", false)
		cell.SetFaults(filestest.Faults{Call: func(r *filespb.Request, deliver func() (*filespb.Reply, error)) (*filespb.Reply, error) {
			if r.GetGetAttr() != nil {
				return nil, errUnreachable()
			}
			return deliver()
		}})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := h.ReadAt(ctx, make([]byte, 1), 0); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the read returns %v", err)
		}
	})
}
