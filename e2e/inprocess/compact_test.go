package inprocess

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"strake/client"
)

// versioned is a 2+1 volume v with the content of its snapshots, and its own under "v".
type versioned struct {
	*testing.T
	c        *Cell
	cell     *client.Cell
	v        *client.Volume
	versions map[string][]byte
	seed     uint64
}

func newVersioned(t *testing.T, o Options) *versioned {
	long(t)
	h := &versioned{T: t, c: start(t, o), versions: map[string][]byte{}}
	h.cell = h.c.Dial()
	h.v, h.versions["v"] = filledVolume(t, h.cell, "v", 8*mib)
	return h
}

// burst overwrites so many times the volume's size, in small pieces.
func (h *versioned) burst(times float64) {
	h.seed++
	overwriteRandomly(h.T, h.v, h.versions["v"], h.seed, int(times*8*mib), 16<<10, nil)
}

func (h *versioned) snapshot(name string) {
	freeze(h.T, h.cell, name)
	volume, _, _ := strings.Cut(name, "@")
	h.versions[name] = slices.Clone(h.versions[volume])
}

func (h *versioned) remove(name string) {
	unfreeze(h.T, h.cell, name)
	delete(h.versions, name)
}

// check waits until the volume is compact, and then reads every version.
func (h *versioned) check() {
	h.Helper()
	storesWhatItRefersTo(h.T, h.c, h.cell, h.versions)
	for name, want := range h.versions {
		v := open(h.T, h.cell, name, client.OpenOptions{})
		holds(h.T, v, want, 0)
		closed(h.T, v)
	}
}

func TestASnapshotDoesNotKeepTheGarbageOfABurstBeforeIt(t *testing.T) {
	for _, attached := range []bool{true, false} {
		t.Run(fmt.Sprint("open=", attached), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				h := newVersioned(t, Options{Chunkds: 3, ShardLength: 64 * mib})
				h.burst(5)
				if h.snapshot("v@kept"); !attached {
					closed(t, h.v)
				}
				h.check()
			})
		})
	}
}

func TestAKeptSnapshotDoesNotKeepLaterGarbage(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newVersioned(t, Options{Chunkds: 3})
		h.snapshot("v@kept")
		for i := range 8 {
			h.burst(0.7)
			if h.snapshot(fmt.Sprint("v@s", i)); i >= 2 && i != 5 { // s3 is kept too
				h.remove(fmt.Sprint("v@s", i-2))
			}
		}
		h.check()
		closed(t, h.v)
		h.remove("v@kept")
		h.remove("v@s3")
		h.check()
	})
}

func TestACompactedSnapshotCanBeClonedAndRolledBackTo(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newVersioned(t, Options{Chunkds: 3})
		h.burst(3)
		h.snapshot("v@s")
		h.burst(1)
		closed(t, h.v)
		h.check()
		if _, err := h.cell.CloneVolume(t.Context(), "v@s", "clone"); err != nil {
			t.Fatal(err)
		}
		clone, want := open(t, h.cell, "clone", writing), slices.Clone(h.versions["v@s"])
		overwriteRandomly(t, clone, want, 9, mib, block, nil)
		if _, err := h.cell.FlattenVolume(t.Context(), "clone", false); err != nil {
			t.Fatal(err)
		}
		if r := collect(t, clone); r.Inherits != 0 {
			t.Errorf("the clone still has %d bytes of its origin", r.Inherits)
		}
		holds(t, clone, want, 0)
		if _, _, err := h.cell.RollbackVolume(t.Context(), "v@s", false); err != nil {
			t.Fatal(err)
		}
		holds(t, open(t, h.cell, "v", writing), h.versions["v@s"], 0)
	})
}

// clone clones a snapshot, overwrites a little of the clone, and returns it open.
func (h *versioned) clone(snapshot, name string) *client.Volume {
	succeeds(h.T, errOf(h.cell.CloneVolume(h.Context(), snapshot, name)))
	v := open(h.T, h.cell, name, writing)
	h.versions[name] = slices.Clone(h.versions[snapshot])
	h.seed++
	overwriteRandomly(h.T, v, h.versions[name], h.seed, mib/4, 16<<10, nil)
	return v
}

func TestClonesDoNotKeepTheGarbageOfTheirOrigin(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newVersioned(t, Options{Chunkds: 3})
		h.burst(5)
		h.snapshot("v@s")
		attached := h.clone("v@s", "attached")
		h.snapshot("attached@s")
		closed(t, h.clone("attached@s", "nested"))
		closed(t, h.clone("v@s", "removed"))
		removed, follower := h.versions["removed"], open(t, h.cell, "nested", client.OpenOptions{})
		succeeds(t, h.cell.RemoveVolume(t.Context(), "removed", false))
		delete(h.versions, "removed")
		closed(t, h.v)
		h.check()
		holds(t, attached, h.versions["attached"], 0)
		holds(t, follower, h.versions["nested"], 0)
		succeeds(t, errOf(h.cell.UndeleteVolume(t.Context(), "removed", 0)))
		holds(t, open(t, h.cell, "removed", writing), removed, 0)
	})
}

func TestRollbacksDoNotKeepGarbage(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newVersioned(t, Options{Chunkds: 3})
		for _, name := range []string{"v@first", "v@second"} {
			h.burst(3)
			h.snapshot(name)
			h.burst(3)
			closed(t, h.v)
			_, kept, err := h.cell.RollbackVolume(t.Context(), name, false)
			succeeds(t, err)
			h.versions[kept.Name], h.versions["v"] = h.versions["v"], slices.Clone(h.versions[name])
			h.v = open(t, h.cell, "v", writing)
		}
		h.check()
		holds(t, h.v, h.versions["v"], 0)
	})
}

func TestAnOpenSnapshotIsCompactedOnlyAfterItIsClosed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newVersioned(t, Options{Chunkds: 3, Client: unattended})
		h.burst(3)
		h.snapshot("v@s")
		reader := open(t, h.cell, "v@s", client.OpenOptions{})
		if r := collect(t, h.v); r.Moved != 0 {
			t.Errorf("%d bytes were moved under a reader", r.Moved)
		}
		holds(t, reader, h.versions["v@s"], 0)
		closed(t, reader)
		collect(t, h.v)
		h.check()
	})
}

func TestASnapshotSaysWhatRemovingItWouldFree(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newVersioned(t, Options{Chunkds: 3, ShardLength: 64 * mib})
		for i, changed := range []int{6 * mib, 2 * mib} {
			h.snapshot(fmt.Sprint("v@s", i))
			write(t, h.v, pattern(uint64(i), changed), 0)
			flush(t, h.v)
		}
		closed(t, h.v)
		for name, want := range map[string]uint64{"v@s0": 9 * mib, "v@s1": 3 * mib} {
			h.c.Eventually("the estimate of "+name+" is right", func() error {
				s, err := h.cell.Snapshot(t.Context(), name)
				if got := s.FreesBytes + s.CleanableBytes; err == nil && (got < want || got > want+mib) {
					err = fmt.Errorf("it frees %d bytes, want %d", got, want)
				}
				return err
			})
		}
	})
}
