package cache

import (
	"bytes"
	"encoding/binary"
	"errors"
	"log/slog"
	"math/rand/v2"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/errs"
	"strake/internal/vfs"
	"strake/internal/vfs/faultfs"
	"strake/internal/vfs/memfs"
	"strake/proto/blocksum/selfsum"
)

func open(t *testing.T, disk vfs.FS, slots int) *Cache {
	t.Helper()
	c, err := Open(disk, int64(slots)*SlotSize, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func newDisk() *memfs.FS { return memfs.New(memfs.Options{}) }

// content is what the cell holds at s: every block starts with its own identity. All have one CRC.
func content(s Span) []byte {
	whole := s.Aligned()
	data := make([]byte, whole.Len())
	for at := 0; at < len(data); at += BlockSize {
		binary.LittleEndian.AppendUint64(s.append(data[at:at]), uint64(whole.Start+at))
	}
	return selfsum.Blocks(data)[s.Start-whole.Start:][:s.Len()]
}

// read reads n bytes of a segment as the agent does, and returns how many were hits. The
// segment's number doubles as the snapshot's.
func read(t *testing.T, c *Cache, segment uint64, off, n int) (hit int) {
	t.Helper()
	for end := off + n; off < end; {
		s := Span{Key{1, segment, uint64(off / SlotSize)}, off % SlotSize, min(off%SlotSize+end-off, SlotSize), 0}
		got := make([]byte, s.Len())
		switch cached, fill := c.Lookup(segment, s); {
		case cached && c.Read(t.Context(), "training", s, got):
			if hit += s.Len(); !bytes.Equal(got, content(s)) {
				t.Fatalf("wrong data for %+v", s)
			}
		case fill != nil:
			copy(fill.Buf, content(fill.Span))
			fill.Commit()
			c.Drain()
		}
		off += s.Len()
	}
	return hit
}

// epoch reads a dataset of equal samples in random order, and returns the share of hits.
func epoch(t *testing.T, c *Cache, rng *rand.Rand, segment uint64, slots, sample int) float64 {
	hit, n := 0, slots*SlotSize/sample
	for _, i := range rng.Perm(n) {
		hit += read(t, c, segment, i*sample, sample)
	}
	return float64(hit) / float64(n*sample)
}

func TestHalfOfAShuffledDatasetHitsFromTheSecondEpoch(t *testing.T) {
	for _, sample := range []int{3584, 110_000, 600_000} {
		c, rng := open(t, newDisk(), 24), rand.New(rand.NewPCG(1, 2))
		epoch(t, c, rng, 1, 48, sample)
		for i := 2; i <= 5; i++ {
			if share := epoch(t, c, rng, 1, 48, sample); share < 0.45 {
				t.Errorf("samples of %d bytes, epoch %d: %.3f hit, want at least 0.45", sample, i, share)
			}
		}
		if evicted := c.Stats().EvictedBytes; evicted != 0 {
			t.Errorf("samples of %d bytes: the dataset evicted %d bytes of itself", sample, evicted)
		}
		c.Close()
	}
}

func TestAScanEvictsNothingButARepeatedDatasetMovesIn(t *testing.T) {
	c, rng := open(t, newDisk(), 8), rand.New(rand.NewPCG(1, 2))
	defer c.Close()
	epoch(t, c, rng, 1, 8, 64<<10)
	epoch(t, c, rng, 2, 40, 64<<10)
	if share := epoch(t, c, rng, 1, 8, 64<<10); share != 1 {
		t.Errorf("%.2f hit after a scan, want all", share)
	}
	epoch(t, c, rng, 3, 6, 64<<10)
	epoch(t, c, rng, 3, 6, 64<<10)
	if share := epoch(t, c, rng, 3, 6, 64<<10); share != 1 {
		t.Errorf("%.2f hit in a new dataset's third epoch, want all", share)
	}
}

func TestTheHotPartOfOneSnapshotMayMove(t *testing.T) {
	c := open(t, newDisk(), 4)
	defer c.Close()
	read(t, c, 1, 0, 4*SlotSize)
	for range 3 {
		read(t, c, 1, 10*SlotSize, 2*SlotSize)
	}
	if hit := read(t, c, 1, 10*SlotSize, 2*SlotSize); hit != 2*SlotSize {
		t.Errorf("%d bytes hit on the fourth read, want all", hit)
	}
}

func TestAbandonedDataYieldsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, newDisk(), 4)
		defer c.Close()
		read(t, c, 1, 0, 4*SlotSize)
		time.Sleep(abandonedAfter + time.Second)
		read(t, c, 2, 0, 4*SlotSize)
		if hit := read(t, c, 2, 0, 4*SlotSize); hit != 4*SlotSize {
			t.Errorf("%d bytes hit on the second read, want all", hit)
		}
	})
}

func TestARestartKeepsWhatFits(t *testing.T) {
	disk := newDisk()
	c := open(t, disk, 8)
	read(t, c, 1, 5000, 8*SlotSize-10000)
	if _, err := Open(disk, MinBytes, nil); !errors.Is(err, errs.Busy) {
		t.Errorf("a second Open: %v, want busy", err)
	}
	c.Close()
	for _, slots := range []int{8, 16, 4} {
		c = open(t, disk, slots)
		want := min(slots*SlotSize, 8*SlotSize-5000) - 5000
		if hit := read(t, c, 1, 5000, 8*SlotSize-10000); hit != want {
			t.Errorf("with %d slots: %d bytes hit, want %d", slots, hit, want)
		}
		if cached, fill := c.Lookup(1, Span{Key{2, 1, 1}, 0, 1, 0}); cached {
			t.Error("the same segment of another cell hit")
		} else if fill != nil {
			fill.Abort()
		}
		c.Close()
	}
}

// The slots are reused before the power fails, so old and new records and data mix.
func TestAPowerCutNeverYieldsWrongData(t *testing.T) {
	hits := 0
	for seed := range uint64(20) {
		disk := newDisk()
		c := open(t, disk, 4)
		read(t, c, 1, 0, 4*SlotSize)
		if err := errors.Join(c.data.Sync(), c.index.Sync()); err != nil {
			t.Fatal(err)
		}
		read(t, c, 2, 0, 4*SlotSize)
		read(t, c, 2, 0, 4*SlotSize)
		after := open(t, disk.CrashClone(rand.New(rand.NewPCG(seed, 0)), int(seed%5)*25), 4)
		for off := 0; off < 4*SlotSize; off += 16 * BlockSize {
			hits += read(t, after, 1, off, BlockSize) + read(t, after, 2, off, BlockSize)
		}
		c.Close()
		after.Close()
	}
	if hits == 0 {
		t.Error("nothing survived any power cut")
	}
}

func TestACorruptBlockIsAMissAndIsFilledAgain(t *testing.T) {
	disk := newDisk()
	c := open(t, disk, 4)
	defer c.Close()
	read(t, c, 1, 0, 2*BlockSize)
	if err := disk.FlipBit("data", BlockSize+100, 3); err != nil {
		t.Fatal(err)
	}
	for i, want := range []int{0, 0, BlockSize} {
		if hit := read(t, c, 1, BlockSize, BlockSize); hit != want {
			t.Errorf("read %d: %d bytes hit, want %d", i+1, hit, want)
		}
	}
	if s := c.Stats(); s.CorruptReads != 1 || read(t, c, 1, 0, BlockSize) != BlockSize {
		t.Errorf("got %+v, want one corrupt read and the other block intact", s)
	}
}

func TestAFullOrFailingDiskCostsOnlyHits(t *testing.T) {
	for name, fault := range map[string]func(faultfs.Op) error{
		"full": func(op faultfs.Op) error {
			if op.Kind == faultfs.OpWrite {
				return syscall.ENOSPC
			}
			return nil
		},
		"broken": func(faultfs.Op) error { return syscall.EIO },
		"hung":   func(faultfs.Op) error { time.Sleep(10 * diskTimeout); return nil },
	} {
		synctest.Test(t, func(t *testing.T) {
			disk := faultfs.NewFault(newDisk())
			c := open(t, disk, 32)
			defer c.Close()
			read(t, c, 1, 0, 10*SlotSize)
			disk.Hook(fault)
			began := time.Now()
			hit := read(t, c, 1, 0, 20*SlotSize)
			if s := c.Stats(); s.Problem == nil || (hit > 0) != (name == "full") || time.Since(began) > diskTimeout {
				t.Errorf("%s: %d bytes hit in %v, %+v", name, hit, time.Since(began), s)
			}
			if _, err := c.Prefetch(1, Span{Key{1, 9, 0}, 0, 1, 0}); !errors.Is(err, errs.Unavailable) {
				t.Errorf("%s: prefetch: %v, want unavailable", name, err)
			}
			disk.Heal()
			time.Sleep(retryInterval)
			read(t, c, 1, 0, 20*SlotSize)
			if hit := read(t, c, 1, 0, 20*SlotSize); hit != 20*SlotSize || c.Stats().Problem != nil {
				t.Errorf("%s: %d bytes hit after the repair, want all", name, hit)
			}
		})
	}
}

func pinOf(name string, segment uint64, slots int) Pin {
	var keys []Key
	for i := range slots {
		keys = append(keys, Key{1, segment, uint64(i)})
	}
	return NewPin(name, keys)
}

func TestPinsSurviveRestartsAndShareSlots(t *testing.T) {
	disk := newDisk()
	c := open(t, disk, 6)
	if err := errors.Join(c.Pin(pinOf("a@v1", 1, 3)), c.Pin(pinOf("a@v2", 1, 4))); err != nil {
		t.Fatal(err)
	}
	if err := c.Pin(pinOf("b@v1", 2, 3)); !errors.Is(err, errs.NoSpace) {
		t.Errorf("a pin beyond the capacity: %v, want no-space", err)
	}
	read(t, c, 1, 0, 4*SlotSize)
	c.Close()
	c = open(t, disk, 6)
	defer c.Close()
	if err := c.Unpin("a@v2"); err != nil {
		t.Fatal(err)
	}
	for range 4 {
		read(t, c, 2, 0, 6*SlotSize)
	}
	if hit := read(t, c, 1, 0, 4*SlotSize); hit != 3*SlotSize {
		t.Errorf("%d slots hit, want the 3 that are still pinned", hit/SlotSize)
	}
	if err := c.Unpin("a@v2"); !errors.Is(err, errs.NotFound) {
		t.Errorf("a second unpin: %v, want not-found", err)
	}
}

// The files in testdata/v1 hold blocks 0 and 1 of segment 7 of cell 1, and pin them.
func TestVersion1PinsAreKeptAndTheirBlocksFetchedAgain(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/v1")); err != nil {
		t.Fatal(err)
	}
	disk, err := vfs.NewOS(dir)
	if err != nil {
		t.Fatal(err)
	}
	c := open(t, disk, 4)
	defer c.Close()
	if hit := read(t, c, 7, 0, 2*BlockSize); hit != 0 {
		t.Errorf("%d bytes hit that only a CRC vouches for", hit)
	}
	if hit, pins := read(t, c, 7, 0, 2*BlockSize), c.Pins(); hit != 2*BlockSize || len(pins) != 1 || c.CachedBytes(pins[0]) != 2*BlockSize {
		t.Errorf("%d bytes hit, pins %+v", hit, pins)
	}
}

func TestASlotsFormerContentIsAMiss(t *testing.T) {
	c := open(t, newDisk(), 4)
	defer c.Close()
	read(t, c, 2, 0, SlotSize)
	former := content(Span{Key: Key{1, 1, 0}, End: SlotSize}) // as if a power cut had lost the write
	if _, err := c.data.WriteAt(bytes.Repeat(former, 4), 0); err != nil {
		t.Fatal(err)
	}
	if hit := read(t, c, 2, 0, SlotSize); hit != 0 || c.Stats().CorruptReads != 1 {
		t.Errorf("%d bytes hit, and the statistics are %+v", hit, c.Stats())
	}
}

func TestABlockThatAWrongExtentNamesIsAMiss(t *testing.T) {
	c := open(t, newDisk(), 4)
	defer c.Close()
	read(t, c, 1, 0, SlotSize)
	shifted := Span{Key: Key{1, 1, 0}, End: BlockSize, Origin: BlockSize}
	if cached, _ := c.Lookup(1, shifted); !cached || c.Read(t.Context(), "training", shifted, make([]byte, BlockSize)) {
		t.Errorf("block 0 was returned for block 1, or was not cached (%v)", cached)
	}
}

func FuzzDecodeFiles(f *testing.F) {
	f.Add(encodeHeader(Key{1, 2, 3}, 5))
	f.Add([]byte(`{"version":1,"pins":[{"name":"a@b","cell":1,"runs":[{"segment":7,"first":0,"count":4294967295}]}]}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		if key, valid, ok := decodeHeader(b); ok && !bytes.HasPrefix(b, encodeHeader(key, valid)) {
			t.Fatalf("%x does not encode to itself", b)
		}
		pins, _ := decodePins(b)
		c := &Cache{table: newTable(4), pins: map[string]Pin{}}
		for _, p := range pins {
			if _, _ = c.swapPin(p.Name, &p); len(c.pinned) > 4 {
				t.Fatalf("%d of 4 slots are pinned", len(c.pinned))
			}
		}
	})
}
