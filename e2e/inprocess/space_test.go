package inprocess

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"strake/client"
	"strake/internal/layout"
)

// Each device in the cells of these tests has smallDisk bytes for data, beside its log and index.
const smallDisk, diskOverhead = 48 * mib, 34 * mib

// smallCell starts a cell of three small devices. It returns the size of a 2+1 volume that
// takes so many percent of them.
func smallCell(t *testing.T) (c *Cell, cell *client.Cell, sizeFor func(percent int) int) {
	c = start(t, Options{Chunkds: 3, DiskBytes: smallDisk + diskOverhead, Network: slowNetwork()})
	return c, c.Dial(), func(percent int) int { return 2 * smallDisk * percent / 100 / mib * mib }
}

// filledVolume creates a 2+1 volume, writes all of it, and returns it with its content.
func filledVolume(t *testing.T, cell *client.Cell, name string, size int) (*client.Volume, []byte) {
	t.Helper()
	create(t, cell, name, int64(size), 2, 1)
	v, model := open(t, cell, name, writing), pattern(uint64(size), size)
	write(t, v, model, 0)
	flush(t, v)
	return v, model
}

// overwriteRandomly writes so many bytes in random pieces, sixteen at a time, and calls each after every batch.
func overwriteRandomly(t *testing.T, v *client.Volume, model []byte, seed uint64, bytes, piece int, each func()) {
	t.Helper()
	r, source := rand.New(rand.NewPCG(seed, 0)), pattern(seed, mib+piece)
	for done := 0; done < bytes; {
		var batch []*client.Completion
		for ; len(batch) < 16; done += piece {
			at := r.IntN(len(model)/piece) * piece
			copy(model[at:], source[r.IntN(mib):][:piece])
			batch = append(batch, v.WriteAsync(model[at:][:piece], int64(at)))
		}
		for _, w := range batch {
			if err := w.Wait(t.Context()); err != nil {
				t.Fatalf("an overwrite after %d MiB: %v", done/mib, err)
			}
		}
		if each != nil {
			each()
		}
	}
	flush(t, v)
}

func TestOverwritesInANearlyFullCellAreSlowedAndNeverFail(t *testing.T) {
	for _, piece := range []int{128 << 10, 16 << 10} {
		t.Run(layout.SizeText(uint64(piece)), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				long(t)
				_, cell, sizeFor := smallCell(t)
				v, model := filledVolume(t, cell, "v", sizeFor(66))
				neighbour, theirs := filledVolume(t, cell, "neighbour", sizeFor(4))
				var said string
				batches := 0
				overwriteRandomly(t, v, model, 1, len(model), piece, func() {
					if batches++; batches%4 != 0 {
						return
					}
					write(t, neighbour, theirs[:block], 0)
					flush(t, neighbour)
					if s, err := cell.Status(t.Context()); err == nil {
						said += strings.Join(s.Warnings, "\n")
					}
				})
				if !strings.Contains(said, "writes to volume v ") || strings.Contains(said, "volume neighbour are slowed") {
					t.Errorf("status must say that v is slowed or waits, and not that its neighbour is slowed: %.500s", said)
				}
				holds(t, v, model, 0)
				holds(t, neighbour, theirs, 0)
			})
		})
	}
}

func TestAWriteWaitsForTheGarbageOfOtherVolumes(t *testing.T) {
	for name, leave := range map[string]func(*testing.T, *client.Cell, *client.Volume){
		"open":   func(*testing.T, *client.Cell, *client.Volume) {},
		"closed": func(t *testing.T, _ *client.Cell, v *client.Volume) { closed(t, v) },
		"removed": func(t *testing.T, cell *client.Cell, v *client.Volume) {
			closed(t, v)
			succeeds(t, cell.RemoveVolume(t.Context(), "old", false))
		},
		"discarded": func(t *testing.T, _ *client.Cell, v *client.Volume) {
			if err := v.Discard(t.Context(), 0, v.Size()); err != nil {
				t.Fatal(err)
			}
			closed(t, v)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				long(t)
				_, cell, sizeFor := smallCell(t)
				old, model := filledVolume(t, cell, "old", sizeFor(35))
				overwriteRandomly(t, old, model, 1, len(model), 128<<10, nil)
				leave(t, cell, old)
				v, want := filledVolume(t, cell, "v", sizeFor(40))
				holds(t, v, want, 0)
			})
		})
	}
}

func TestARemovedVolumeCanBePurgedWhileItIsCleaned(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newVersioned(t, Options{Chunkds: 3, Network: slowNetwork()})
		h.snapshot("v@s")
		h.burst(3)
		closed(t, h.v)
		id := got[client.VolumeInfo](t)(h.cell.Volume(t.Context(), "v")).ID
		succeeds(t, h.cell.RemoveVolume(t.Context(), "v", false))
		var cleaning sync.WaitGroup
		defer cleaning.Wait()
		cleaning.Go(func() { h.c.janitor.CleanVolume(t.Context(), layout.VolumeID(id), "a test") })
		for try := 0; got[[]client.VolumeInfo](t)(h.cell.RemovedVolumes(t.Context(), "v"))[0].ReservedBytes == 0; try++ {
			if try == 10_000 {
				t.Fatal("the cleaning allocates no segment")
			}
		}
		succeeds(t, errOf(h.cell.PurgeVolume(t.Context(), "v", 0)))
	})
}

func TestNoSpaceMeansThatLiveDataDoesNotFit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		long(t)
		_, cell, sizeFor := smallCell(t)
		create(t, cell, "v", int64(sizeFor(99)), 2, 1)
		v, p := open(t, cell, "v", writing), pattern(1, mib)
		var fits int64
		_, err := v.WriteAt(p, 0)
		for ; err == nil; _, err = v.WriteAt(p, fits) {
			fits += mib
		}
		if !errors.Is(err, client.ErrNoSpace) || fits < int64(sizeFor(80)) {
			t.Fatalf("%d MiB of %d fit: %v", fits/mib, sizeFor(100)/mib, err)
		}
		for at := int64(0); at < fits; at += mib { // half of every segment
			if err := v.Discard(t.Context(), at, mib/2); err != nil {
				t.Fatalf("a discard in a full cell: %v", err)
			}
		}
		for at := int64(0); at < fits*3/4; at += mib {
			write(t, v, p[:mib/2], at)
		}
		holds(t, v, p, 0)
	})
}

func TestOverwritesInANearlyFullCellOutlastTheOutageOfAServer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		long(t)
		c, cell, sizeFor := smallCell(t)
		v, model := filledVolume(t, cell, "v", sizeFor(70))
		c.Chunkds[0].Kill()
		defer time.AfterFunc(time.Minute, c.Chunkds[0].Restart).Stop()
		overwriteRandomly(t, v, model, 1, len(model)/2, 128<<10, nil)
		holds(t, v, model, 0)
	})
}

func TestOverwritesInANearlyFullCellGoOnAsSoonAsAStalledServerDoes(t *testing.T) {
	for _, stall := range []time.Duration{1200 * time.Millisecond, 8 * time.Second} {
		t.Run(stall.String(), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				long(t)
				c, cell, sizeFor := smallCell(t)
				v, model := filledVolume(t, cell, "v", sizeFor(70))
				overwriteRandomly(t, v, model, 1, len(model)/3, 128<<10, nil)
				c.Chunkds[0].Pause()
				defer time.AfterFunc(stall, c.Chunkds[0].Resume).Stop()
				last := time.Now() // of the bubble's clock
				overwriteRandomly(t, v, model, 2, len(model)/4, 128<<10, func() {
					if waited := time.Since(last); waited > stall+6*time.Second {
						t.Errorf("a stall of %v held up writes for %v", stall, waited)
					}
					last = time.Now()
				})
			})
		})
	}
}

// The unflushed stripes need twice as much of the two other servers at 1+1, which is more than they
// have. Until those stripes are stored, the collector cannot work.
func TestStripesThatFailOverInANearlyFullCellAreStoredOnceTheServerReturns(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, cell, sizeFor := smallCell(t)
		filledVolume(t, cell, "old", sizeFor(48))
		time.Sleep(2 * time.Second) // of the bubble's clock, in which the leader learns of that
		create(t, cell, "v", int64(sizeFor(30)), 2, 1)
		v, model := open(t, cell, "v", writing), pattern(1, sizeFor(30))
		for at := 0; at < len(model); at += mib {
			write(t, v, model[at:][:mib], int64(at))
		}
		c.Chunkds[0].Kill()
		time.Sleep(10 * time.Second) // of the bubble's clock
		c.Chunkds[0].Restart()
		flush(t, v)
		holds(t, v, model, 0)
	})
}

func TestOverwritesDoNotWaitForASpareServerThatIsDown(t *testing.T) {
	bubble(t, func(t *testing.T) {
		long(t)
		c := start(t, Options{Chunkds: 4, DiskBytes: smallDisk + diskOverhead})
		v, model := filledVolume(t, c.Dial(), "v", smallDisk*4/3)
		c.Chunkds[0].Kill()
		last := time.Now() // of the bubble's clock
		overwriteRandomly(t, v, model, 1, len(model), 128<<10, func() {
			if waited := time.Since(last); waited > 15*time.Second {
				t.Errorf("writes waited for %v", waited)
			}
			last = time.Now()
		})
	})
}

// storesWhatItRefersTo waits until the cell stores at most 1.3 times the distinct blocks of some
// versions of a volume, with the parity of 2+1.
func storesWhatItRefersTo(t *testing.T, c *Cell, cell *client.Cell, versions map[string][]byte) {
	t.Helper()
	distinct := map[string]bool{}
	for _, content := range versions {
		for at := 0; at < len(content); at += block {
			distinct[fmt.Sprint(at, content[at:][:16])] = true
		}
	}
	needed := uint64(len(distinct) * block * 3 / 2)
	c.Within(10*time.Minute, "the volume stores only what it and its snapshots refer to", func() error {
		time.Sleep(time.Second) // of the bubble's clock
		info, err := cell.LookUpTenant(t.Context(), layout.DefaultTenant)
		if err == nil && info.StoredBytes > needed*13/10+4*mib {
			err = fmt.Errorf("%d MiB are stored, and %d are needed", info.StoredBytes/mib, needed/mib)
		}
		if err == nil && info.StoredBytes < needed {
			err = fmt.Errorf("only %d of %d MiB are in sealed segments", info.StoredBytes/mib, needed/mib)
		}
		return err
	})
}
