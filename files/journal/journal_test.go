package journal

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"strake/files"
	"strake/files/kv"
	"strake/internal/errs"
)

// memory is a volume that records each block write and discard, so that it can crash after any.
type memory struct {
	files.Volume
	blocks  map[int64][]byte
	history []func(map[int64][]byte)
	flushed int
}

func (m *memory) do(change func(map[int64][]byte)) {
	change(m.blocks)
	m.history = append(m.history, change)
}

func (m *memory) after(n int) *memory {
	out := &memory{blocks: map[int64][]byte{}}
	for _, change := range m.history[:n] {
		out.do(change)
	}
	return out
}

func (m *memory) ReadAt(_ context.Context, p []byte, off int64) error {
	clear(p)
	for at := 0; at < len(p); at += files.BlockSize {
		copy(p[at:], m.blocks[off+int64(at)])
	}
	return nil
}

func (m *memory) WriteDurable(ctx context.Context, p []byte, off int64) error {
	return m.WriteAt(ctx, p, off)
}

func (m *memory) WriteAt(_ context.Context, p []byte, off int64) error {
	for block := range slices.Chunk(slices.Clone(p), files.BlockSize) {
		at := off
		m.do(func(blocks map[int64][]byte) { blocks[at] = block })
		off += files.BlockSize
	}
	return nil
}

func (m *memory) Discard(_ context.Context, off, n int64) error {
	m.do(func(blocks map[int64][]byte) {
		maps.DeleteFunc(blocks, func(at int64, _ []byte) bool { return off <= at && at < off+n })
	})
	return nil
}

func (m *memory) Flush(context.Context) error { m.flushed = len(m.history); return nil }
func (m *memory) Position() files.Position    { return files.Position{Seq: uint64(len(m.history))} }

func content(tree *kv.Tree) string { return strings.Join(slices.Collect(tree.Pages()), "") }

// add appends a batch of some blocks.
func add(t testing.TB, j *Journal, tree *kv.Tree, clock int) {
	var batch []byte
	for i := range 1 + clock%4 {
		e := kv.Entry{Key: fmt.Sprint((clock + i) % 7), Value: strings.Repeat(fmt.Sprint(clock%10), 3000), Deleted: clock%5 == 0}
		tree.Apply(e)
		batch = e.Append(batch)
	}
	if err := j.Append(t.Context(), files.Clock(clock), batch); err != nil {
		t.Fatal(err)
	}
}

func TestACrashAfterAnyBlockKeepsEveryFlushedBatch(t *testing.T) {
	v := &memory{blocks: map[int64][]byte{}}
	v.WriteAt(t.Context(), superblock{logFrom: areaBytes - 5*files.BlockSize}.encode(files.FirstFormat), 0) // the log will wrap
	j, tree, err := Open(t.Context(), v)
	if err != nil {
		t.Fatal(err)
	}
	states, flushedAt := []string{""}, []int{0}
	old, oldEnd := tree.Copy(), j.End()
	for clock := 1; clock < 20; clock++ {
		add(t, j, tree, clock)
		states, flushedAt = append(states, content(tree)), append(flushedAt, v.flushed)
		if clock%6 == 0 {
			if err := j.Checkpoint(t.Context(), old, oldEnd); err != nil {
				t.Fatal(err)
			}
		} else if clock%6 == 4 {
			old, oldEnd = tree.Copy(), j.End()
		}
	}
	for n := 1; n <= len(v.history); n++ {
		crashed := v.after(n)
		clock, clockErr := Clock(t.Context(), crashed)
		j, tree, err := Open(t.Context(), crashed)
		if errors.Join(err, clockErr) != nil || content(tree) != states[clock] || int(clock)+1 < len(states) && flushedAt[clock+1] <= n {
			t.Fatalf("after %d changes: clock %d, %v, %v", n, clock, err, clockErr)
		}
		add(t, j, tree, 100)
		if again, err := Read(t.Context(), crashed); err != nil || content(again) != content(tree) {
			t.Fatalf("a batch after %d changes and a crash: %v", n, err)
		}
	}
	if len(v.blocks) > 20 {
		t.Errorf("%d blocks are left after the checkpoints", len(v.blocks))
	}
}

// sample returns an index volume of format version 1. Each line of its file is an offset and a block's bytes.
func sample(t testing.TB) *memory {
	text, err := os.ReadFile("testdata/version1")
	if err != nil {
		t.Fatal(err)
	}
	v := &memory{blocks: map[int64][]byte{}}
	for line := range strings.Lines(string(text)) {
		var off int64
		var data string
		fmt.Sscan(line, &off, &data)
		v.blocks[off], _ = hex.DecodeString(data)
	}
	return v
}

func TestVersion1IsReadAndALaterOneRefused(t *testing.T) {
	v := sample(t)
	if tree, err := Read(t.Context(), v); err != nil || content(tree) != "\x01b\x022\x01c\x023" {
		t.Fatal(err)
	}
	v.blocks[0][8] = files.FormatVersion + 1
	if _, err := Read(t.Context(), v); !errors.Is(err, errs.Version) {
		t.Fatal(err)
	}
}

func FuzzRead(f *testing.F) {
	v := sample(f)
	f.Add(v.blocks[0], v.blocks[areaStart(1)], v.blocks[logStart+files.BlockSize], []byte("\x01a\x00"))
	f.Fuzz(func(t *testing.T, super, checkpoint, log, batch []byte) {
		v := &memory{blocks: map[int64][]byte{0: super, areaStart(1): checkpoint, logStart + files.BlockSize: log}}
		v.WriteAt(t.Context(), record{files.FirstFormat, 2 * files.BlockSize, 9, batch}.encode(), logStart+2*files.BlockSize)
		if _, err := Read(t.Context(), v); err != nil && !errors.Is(err, errs.Corrupt) && !errors.Is(err, errs.Version) {
			t.Fatal(err)
		}
	})
}
