package agent

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"strake/client/checkpoint"
	"strake/e2e/inprocess"
	"strake/internal/errs"
	wire "strake/proto/agent"
)

// startBufferedNode starts a cell, and an agent with a burst buffer.
func startBufferedNode(t testing.TB, bytes int64) *node {
	n := startNode(t, 0)
	n.cfg.BufferDir, n.cfg.BufferBytes = t.TempDir(), bytes
	n.restart()
	return n
}

func (a *application) begin(step int) (save openedCheckpoint) {
	a.Helper()
	a.must(a.call("checkpoint.begin", params{"name": "run", "step": step}, &save))
	return save
}

// bufferRank writes a rank's data in two pieces, the second first, and leaves the handle open.
func (a *application) bufferRank(id string, rank int, data []byte) (h bufferedRank) {
	a.Helper()
	a.must(a.call("checkpoint.buffer_rank", params{"name": id, "rank": rank, "size": len(data)}, &h))
	half := uint64(copy(a.buffer.Bytes, data) / 2)
	a.must(a.do(wire.OpWrite, h.Handle, span(half, uint64(len(data))-half, half), span(0, half, 0)))
	return h
}

func (a *application) closeRank(h bufferedRank) {
	a.Helper()
	a.must(a.call("close", params{"handle": h.Handle.Handle}, nil))
}

func (a *application) commitBuffered(save openedCheckpoint, keep int, sizes ...int) checkpoint.State {
	a.Helper()
	metadata, err := a.conn.NewBuffer(a.Context(), 5)
	a.must(err)
	defer metadata.Free()
	var result stateResult
	a.must(a.call("checkpoint.commit_buffered", params{"handle": save.Handle, "buffer": metadata.Number, "rank_bytes": sizes, "keep": keep}, &result))
	return result.State
}

// awaitState waits without publishing anything, and until the buffer is empty.
func (n *node) awaitState(id string, want checkpoint.State) {
	n.Helper()
	n.cell.Eventually("the save is "+string(want), func() error {
		state, err := checkpoint.StateOf(n.Context(), n.admin, id)
		if files := n.bufferFiles("*"); err != nil || state != want || len(files) > 0 {
			return fmt.Errorf("it is %s (%v), and the buffer holds %v", state, err, files)
		}
		return nil
	})
}

func (n *node) bufferFiles(pattern string) []string {
	files, err := filepath.Glob(filepath.Join(n.cfg.BufferDir, "*", pattern))
	n.must(err)
	return files
}

func (n *node) expectRank(step int64, rank int, want []byte) {
	n.Helper()
	c, err := checkpoint.Open(n.Context(), n.admin, "run", step)
	n.must(err)
	defer c.Close()
	v, err := n.admin.OpenSnapshot(n.Context(), c.Ranks[rank].Snapshot)
	n.must(err)
	defer v.Close()
	got := make([]byte, len(want))
	if _, err := v.ReadAt(got, 0); err != nil || !bytes.Equal(got, want) {
		n.Errorf("step %d, rank %d: wrong data, %v", step, rank, err)
	}
}

func TestABufferedCheckpointIsPublishedOnceEveryRankHasDrained(t *testing.T) {
	t.Parallel()
	n := startBufferedNode(t, 1<<20)
	a, small, large := n.connect(""), randomBytes(300_001), randomBytes(2<<20)
	for step := 1; step <= 2; step++ {
		save := a.begin(step)
		first, last := a.bufferRank(save.ID, 0, large), a.bufferRank(save.ID, 2, small)
		if first.Buffered || !last.Buffered {
			t.Fatalf("buffered: %v for a rank larger than the buffer, %v for a smaller one", first.Buffered, last.Buffered)
		}
		a.refused("writing twice", a.do(wire.OpWrite, last.Handle, span(10, 1, 0)), errs.InvalidArgument)
		a.refused("writing past the end", a.do(wire.OpWrite, last.Handle, span(300_001, 1, 0)), errs.OutOfRange)
		a.closeRank(first)
		if state := a.commitBuffered(save, 1, len(large), 0, len(small)); state != checkpoint.Buffered {
			t.Fatalf("the save is %s while a rank has not drained", state)
		}
		a.must(a.call("checkpoint.prune", params{"name": "run"}, nil))
		a.refused("loading it", a.call("checkpoint.open", params{"name": "run", "step": step}, nil), errs.NotFound)
		a.closeRank(last)
		n.awaitState(save.ID, checkpoint.Durable)
		n.expectRank(int64(step), 0, large)
		n.expectRank(int64(step), 2, small)
	}
	if list, err := checkpoint.List(t.Context(), n.admin, "run"); err != nil || len(list) != 1 {
		t.Errorf("with keep 1: %+v, %v", list, err)
	}
}

// bufferAndCrash commits a save of one rank, and ends the agent before it has drained anything.
func bufferAndCrash(n *node, data []byte) (id string) {
	a := n.connect("")
	save := a.begin(1)
	h := a.bufferRank(save.ID, 0, data)
	a.commitBuffered(save, 0, len(data))
	inprocess.KillAll(n.cell.Chunkds...)
	a.closeRank(h)
	_ = n.server.Close() // it cannot flush anything
	n.server = nil
	for _, s := range n.cell.Chunkds {
		s.Restart()
	}
	return save.ID
}

func TestDrainingResumesAfterTheAgentEnds(t *testing.T) {
	t.Parallel()
	n, data := startBufferedNode(t, 1<<20), randomBytes(700_000)
	id := bufferAndCrash(n, data)
	unfinished := filepath.Join(filepath.Dir(n.bufferFiles("*.json")[0]), "00000000000000000009.data")
	n.must(os.WriteFile(unfinished, data, 0o600))
	n.restart()
	n.awaitState(id, checkpoint.Durable)
	n.expectRank(1, 0, data)
}

func TestACorruptBufferIsNeverPublished(t *testing.T) {
	t.Parallel()
	n, data := startBufferedNode(t, 1<<20), randomBytes(700_000)
	id := bufferAndCrash(n, data)
	data[600_000] ^= 1
	n.must(os.WriteFile(n.bufferFiles("*.data")[0], data, 0o600))
	n.restart()
	n.awaitState(id, checkpoint.Gone)
	_, err := checkpoint.Prune(t.Context(), n.admin, "run", 0)
	if left, _ := n.admin.Volumes(t.Context(), "", false); err != nil || len(left) != 0 {
		t.Errorf("volumes left: %v, %v", left, err)
	}
}

func TestAFullBufferMakesTheWriterWait(t *testing.T) {
	t.Parallel()
	n, data := startBufferedNode(t, 1<<20), randomBytes(700_000)
	a, b := n.connect(""), n.connect("")
	save := a.begin(1)
	first := a.bufferRank(save.ID, 0, data)
	second := make(chan bufferedRank)
	go func() { defer close(second); second <- b.bufferRank(save.ID, 1, data) }()
	a.closeRank(first)
	h := <-second
	if drained, err := checkpoint.RankFinished(t.Context(), n.admin, save.ID, 0); !h.Buffered || !drained || err != nil {
		t.Fatalf("the second rank is buffered: %v, after the first has drained: %v, %v", h.Buffered, drained, err)
	}
	b.closeRank(h)
	a.commitBuffered(save, 0, len(data), len(data))
	n.awaitState(save.ID, checkpoint.Durable)
}

func TestRemovingABufferedSaveFreesTheBuffer(t *testing.T) {
	t.Parallel()
	n := startBufferedNode(t, 1<<20)
	a := n.connect("")
	save := a.begin(1)
	h := a.bufferRank(save.ID, 0, randomBytes(10))
	a.commitBuffered(save, 0, 10)
	a.must(a.call("checkpoint.remove", params{"name": "run", "step": 1}, nil))
	a.closeRank(h)
	n.awaitState(save.ID, checkpoint.Gone)
}

// BenchmarkBurstBuffer compares a rank's way into the buffer with plain writes and an fsync in
// the same directory. The cell does not take part until the rank is closed.
func BenchmarkBurstBuffer(b *testing.B) {
	const size, piece = 192 << 20, 8 << 20
	n := startBufferedNode(b, size)
	a := n.connect("")
	var plain, buffered time.Duration
	for b.Loop() {
		began := time.Now()
		f, err := os.Create(filepath.Join(n.cfg.BufferDir, "plain"))
		for at := 0; at < size && err == nil; at += piece {
			_, err = f.Write(a.buffer.Bytes[:piece])
		}
		n.must(errors.Join(err, f.Sync(), f.Close()))
		plain += time.Since(began)
		n.must(os.Remove(f.Name()))

		save, h := a.begin(1), bufferedRank{}
		began = time.Now()
		a.must(a.call("checkpoint.buffer_rank", params{"name": save.ID, "rank": 0, "size": size}, &h))
		for at := uint64(0); at < size; at += piece {
			a.must(a.do(wire.OpWrite, h.Handle, span(at, piece, 0)))
		}
		buffered += time.Since(began)
		a.must(a.call("close", params{"handle": save.Handle}, nil)) // so that nothing drains
		began = time.Now()
		a.closeRank(h)
		buffered += time.Since(began)
		n.awaitState(save.ID, checkpoint.Gone)
	}
	b.ReportMetric(float64(b.N)*size/(1<<20)/buffered.Seconds(), "MiB/s")
	b.ReportMetric(plain.Seconds()/buffered.Seconds(), "of-disk")
}
