package blockio

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"strake/files"
	"strake/internal/task"
)

// volume has files of one size, one after another, and counts its reads.
type volume struct {
	files.Volume
	t            *testing.T
	cache        *neighborCache
	fileBytes    int
	data         []byte
	discarded    map[int]bool // by the file's number
	beforeWindow func(context.Context) error
	reads, bytes atomic.Int64
}

func newVolume(t *testing.T, count, fileBytes int) *volume {
	v := &volume{t: t, fileBytes: fileBytes, data: make([]byte, count*fileBytes), discarded: map[int]bool{}}
	rand.NewChaCha8([32]byte{}).Read(v.data)
	v.cache = newNeighborCache(task.Real, func(_ context.Context, _ files.VolumeNumber, read func(files.Volume) error) error { return read(v) })
	return v
}

func (v *volume) Holds(_ context.Context, off, n int64) (bool, error) {
	for at := off; at < off+n; at += files.BlockSize {
		if at >= int64(len(v.data)) || v.discarded[int(at)/v.fileBytes] {
			return false, nil
		}
	}
	return true, nil
}

func (v *volume) ReadAt(ctx context.Context, p []byte, off int64) error {
	if v.beforeWindow != nil && len(p) > v.fileBytes {
		if err := v.beforeWindow(ctx); err != nil {
			return err
		}
	}
	if stored, _ := v.Holds(ctx, off, int64(len(p))); !stored {
		v.t.Errorf("the read of %d+%d has a hole", off, len(p))
	}
	v.reads.Add(1)
	v.bytes.Add(int64(copy(p, v.data[off:])))
	return nil
}

// readFile reads a file in pieces of some size, as a node does.
func (v *volume) readFile(number, pieceBytes int) {
	for at := number * v.fileBytes; at < (number+1)*v.fileBytes; at += pieceBytes {
		p := make([]byte, pieceBytes)
		if !v.cache.Read(v.t.Context(), 1, p, int64(at)) {
			_ = v.ReadAt(v.t.Context(), p, int64(at))
		}
		if !bytes.Equal(p, v.data[at:][:pieceBytes]) {
			v.t.Errorf("file %d has wrong bytes", number)
		}
	}
}

func TestFilesInOrderTakeOneReadForEachWindowInBoundedMemory(t *testing.T) {
	const count, fileBytes = 2000, 20 << 10 // Some lie in two windows, and the last window is not full.
	v := newVolume(t, count, fileBytes)
	for number := range count {
		v.readFile(number, fileBytes)
	}
	if got, most := v.reads.Load(), int64((count*fileBytes+windowBytes)/windowBytes+windowBytes/fileBytes+1); got > most {
		t.Errorf("they took %d reads, want %d at most", got, most)
	}
	if got := len(v.cache.windows); got != maxWindows {
		t.Errorf("%d windows are kept", got)
	}
	v.cache.Trim(time.Now().Add(2 * maxIdle))
	if got := len(v.cache.windows); got != 0 {
		t.Errorf("%d idle windows are kept", got)
	}
}

func TestShuffledAndStridedReadsFetchLittleMoreThanTheirFiles(t *testing.T) {
	for _, fileBytes := range []int{4 << 10, 20 << 10, maxNeighborBytes} {
		for _, total := range []int{16 << 20, 64 << 20} {
			count := total / fileBytes
			orders := map[string][]int{"shuffled": rand.New(rand.NewPCG(1, 2)).Perm(count)}
			for i := 0; i < count; i += 8 {
				orders["strided"] = append(orders["strided"], i)
			}
			for name, order := range orders {
				t.Run(fmt.Sprint(name, "/", count, " of ", fileBytes), func(t *testing.T) {
					v := newVolume(t, count, fileBytes)
					for _, number := range order {
						v.readFile(number, files.BlockSize)
					}
					if ratio := float64(len(order)*fileBytes) / float64(v.bytes.Load()); ratio < 0.95 {
						t.Errorf("%.2f of the fetched bytes were wanted", ratio)
					}
				})
			}
		}
	}
}

func TestTheCacheFollowsAChangeOfOrder(t *testing.T) {
	const count, fileBytes = 4096, 16 << 10
	v := newVolume(t, count, fileBytes)
	for round := range 2 {
		v.reads.Store(0)
		for number := range count {
			v.readFile(number, fileBytes)
		}
		if got := v.reads.Load(); got > count/10 {
			t.Errorf("round %d: files in order took %d reads", round, got)
		}
		v.bytes.Store(0)
		for _, number := range rand.New(rand.NewPCG(1, 2)).Perm(count) {
			v.readFile(number, fileBytes)
		}
		if got := v.bytes.Load(); got > count*fileBytes+watched*windowBytes {
			t.Errorf("round %d: shuffled files took %d bytes", round, got)
		}
	}
}

func TestAWindowEndsAtGarbage(t *testing.T) {
	const count, fileBytes = 320, 8 << 10
	v := newVolume(t, count, fileBytes)
	for number := 30; number < count; number += 32 {
		v.discarded[number] = true
	}
	for number := range count {
		if !v.discarded[number] {
			v.readFile(number, fileBytes)
		}
	}
	if got := v.reads.Load(); got > 31+9*2 {
		t.Errorf("they took %d reads", got)
	}
}

func TestANeighborsTroubleCostsOneAttempt(t *testing.T) {
	for name, trouble := range map[string]func(context.Context) error{
		"damage":  func(context.Context) error { return errors.New("a block is corrupt") },
		"outages": func(ctx context.Context) error { return task.Real.Wait(ctx, nil) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				v, began := newVolume(t, 32, 16<<10), time.Now()
				var attempts atomic.Int32
				v.beforeWindow = func(ctx context.Context) error {
					attempts.Add(1)
					return trouble(ctx)
				}
				for number := range 16 {
					v.readFile(number, v.fileBytes)
				}
				var readers sync.WaitGroup
				for number := range 16 {
					readers.Go(func() { v.readFile(16+number, v.fileBytes) })
				}
				readers.Wait()
				if took := time.Since(began); attempts.Load() != 1 || took > fetchTimeout {
					t.Errorf("%d attempts took %v", attempts.Load(), took)
				}
			})
		})
	}
}
