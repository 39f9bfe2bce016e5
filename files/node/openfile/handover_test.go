package openfile_test

import (
	"bytes"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"strake/files"
	"strake/files/filestest"
	"strake/files/node"
	"strake/files/node/leasetime"
	"strake/files/node/openfile"
	"strake/proto/filespb"
)

// twoWriters returns handles of an empty file on two nodes.
func twoWriters(t *testing.T, cell *filestest.Cell) (a, b *node.Handle) {
	first := openNode(t, cell)
	must(t, create(t, first, "f", "").Close(t.Context()))
	return openName(t, first, "f", true), openName(t, openNode(t, cell), "f", true)
}

// appendWithin fails unless an append takes no longer than some fake time.
func appendWithin(t *testing.T, h *node.Handle, text string, most time.Duration) {
	t.Helper()
	began := time.Now()
	if _, err := h.Append(t.Context(), []byte(text)); err != nil || time.Since(began) > most {
		t.Errorf("appending %q took %v, want at most %v: %v", text, time.Since(began), most, err)
	}
}

func TestAnIdleFileIsHandedOverAtOnceWithItsWrites(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		a, b := twoWriters(t, cell)
		for range 3 {
			appendWithin(t, a, "a", leasetime.IdleAfter)
			appendWithin(t, b, "b", leasetime.IdleAfter)
		}
		reads(t, b, []byte("ababab"))
	})
}

func TestAFileThatIsWrittenWithoutAPauseIsHandedOverWithinASecond(t *testing.T) {
	for name, piece := range map[string]node.Piece{
		"small writes":              {Data: []byte("a")},
		"an append that never ends": {Data: make([]byte, leasetime.BulkPiece+1), More: true},
	} {
		t.Run(name, func(t *testing.T) {
			inCell(t, func(t *testing.T, cell *filestest.Cell) {
				a, b := twoWriters(t, cell)
				var stop atomic.Bool
				var writer sync.WaitGroup
				pause := map[bool]time.Duration{false: time.Millisecond, true: 50 * time.Millisecond}[piece.More]
				writer.Go(func() {
					for ; !stop.Load(); time.Sleep(pause) {
						if _, _, err := a.AppendPiece(t.Context(), piece); err != nil {
							t.Error(err)
						}
					}
				})
				time.Sleep(10 * pause)
				began := time.Now()
				appendWithin(t, b, "b", time.Second)
				if took := time.Since(began); took < leasetime.Stream/2 {
					t.Errorf("the busy writer kept the file for only %v", took)
				}
				stop.Store(true)
				writer.Wait()
			})
		})
	}
}

func TestNoOtherNodeAppendsBetweenThePiecesOfAnAppend(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		a, b := twoWriters(t, cell)
		_, _, err := a.AppendPiece(t.Context(), node.Piece{Data: []byte("one "), More: true})
		must(t, err)
		var other sync.WaitGroup
		other.Go(func() { appendWithin(t, b, ", another", time.Second) })
		time.Sleep(leasetime.PieceWait / 2)
		appendWithin(t, a, "line", 0)
		other.Wait()
		reads(t, b, []byte("one line, another"))
	})
}

func TestATruncatedFileStaysUntilItsCloseOrForTwoSeconds(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		ctx := t.Context()
		a, b := twoWriters(t, cell)
		must(t, a.Truncate(ctx, 0))
		var other sync.WaitGroup
		other.Go(func() { must(t, b.Truncate(ctx, 0)) })
		time.Sleep(leasetime.Save / 2)
		appendWithin(t, a, "the first version", 0)
		must(t, a.Close(ctx))
		began := time.Now()
		other.Wait()
		appendWithin(t, b, "second", 0)

		appendWithin(t, openName(t, nodeOf(a), "f", true), "!", leasetime.Save)
		if took := time.Since(began); took != leasetime.Save {
			t.Errorf("the second truncation kept the file for %v", took)
		}
		sees(t, nodeOf(a), "f", []byte("second!"))
	})
}

func TestAnOpenDuringAHandoverSeesWhatTheNextWriterHasClosed(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		a, b := twoWriters(t, cell)
		appendWithin(t, a, "a", 0)
		cell.SetFaults(filestest.Faults{Call: func(r *filespb.Request, deliver func() (*filespb.Reply, error)) (*filespb.Reply, error) {
			reply, err := deliver()
			if r.GetCommit().GetRelease() {
				time.Sleep(time.Second)
			}
			return reply, err
		}})
		appendWithin(t, b, "b", leasetime.IdleAfter)
		must(t, b.Close(t.Context()))
		sees(t, nodeOf(a), "f", []byte("ab"))
	})
}

func TestAHandoverFetchesOnlyWhatHasChanged(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		ctx := t.Context()
		a, b := twoWriters(t, cell)
		var most atomic.Int64
		cell.SetFaults(filestest.Faults{Call: func(_ *filespb.Request, deliver func() (*filespb.Reply, error)) (*filespb.Reply, error) {
			reply, err := deliver()
			if n := int64(len(reply.GetExtents())); n > most.Load() {
				most.Store(n)
			}
			return reply, err
		}})
		var want []byte
		for i := range 100 {
			line := bytes.Repeat([]byte{byte(i)}, files.BlockSize+1)
			appendWithin(t, []*node.Handle{a, b}[i%2], string(line), leasetime.IdleAfter)
			want = append(want, line...)
		}
		if most.Load() > openfile.ManyExtents+2 {
			t.Errorf("a reply had %d extents", most.Load())
		}
		// A truncation and an extension leave no newer extent behind.
		must(t, errors.Join(b.Truncate(ctx, 50*files.BlockSize), b.Truncate(ctx, uint64(len(want))), b.Close(ctx)))
		clear(want[50*files.BlockSize:])
		appendWithin(t, a, "end", leasetime.IdleAfter)
		reads(t, a, append(want, "end"...))
	})
}

func TestWaitingNodesGetTheLeaseInOrder(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		first := create(t, openNode(t, cell), "f", "0")
		var writers sync.WaitGroup
		for _, text := range []string{"1", "2", "3", "4"} {
			h := openName(t, openNode(t, cell), "f", true)
			writers.Go(func() {
				appendWithin(t, h, text, leasetime.Save+time.Second)
				must(t, h.Close(t.Context()))
			})
			synctest.Wait()
		}
		writers.Wait()
		sees(t, nodeOf(first), "f", []byte("01234"))
	})
}

func TestAFileStaysUntilTheCallOfAnAppendHasEnded(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		a, b := twoWriters(t, cell)
		ended := make(chan struct{})
		var other sync.WaitGroup
		for i, text := range []string{"one ", "slow ", "line"} {
			_, _, err := a.AppendPiece(t.Context(), node.Piece{Data: []byte(text), AwaitEnd: func() { <-ended }})
			must(t, err)
			if i == 0 {
				other.Go(func() { appendWithin(t, b, ", another", 3*time.Minute+leasetime.IdleAfter*2) })
			}
			time.Sleep(time.Minute)
		}
		close(ended)
		other.Wait()
		reads(t, b, []byte("one slow line, another"))
	})
}
