package server

import (
	"bytes"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/vfs"
	"strake/internal/vfs/memfs"
	"strake/proto/frame"
)

// sectors is a file system that counts the direct reads of its data files, and fails those that touch a bad block.
type sectors struct {
	vfs.FS
	reads atomic.Int64
	bad   atomic.Int64 // its offset; 0 means none
}

type sectorFile struct {
	vfs.File
	of *sectors
}

func (s *sectors) wrap(path string, open func(string) (vfs.File, error)) (vfs.File, error) {
	f, err := open(path)
	if err != nil || !strings.HasPrefix(path, "shards/") {
		return f, err
	}
	return sectorFile{f, s}, nil
}

func (s *sectors) Create(path string) (vfs.File, error)   { return s.wrap(path, s.FS.Create) }
func (s *sectors) Open(path string) (vfs.File, error)     { return s.wrap(path, s.FS.Open) }
func (s *sectors) OpenRead(path string) (vfs.File, error) { return s.wrap(path, s.FS.OpenRead) }

func (f sectorFile) ReadDirect(p []byte, off int64) (int, error) {
	f.of.reads.Add(1)
	if bad := f.of.bad.Load(); bad != 0 && off <= bad && bad < off+int64(len(p)) {
		return 0, syscall.EIO
	}
	return f.File.ReadDirect(p, off)
}

// everyNth returns n single blocks at a distance, and their bytes.
func everyNth(data []byte, n, distance int) (ranges []frame.ReadRange, want []byte) {
	for i := range n {
		at := i * distance * layout.BlockSize
		ranges = append(ranges, frame.ReadRange{Offset: layout.ShardOffset(at), Length: layout.BlockSize})
		want = append(want, data[at:][:layout.BlockSize]...)
	}
	return ranges, want
}

func TestScatteredBlocksShareDeviceReadsAndDispatchSlots(t *testing.T) {
	disk := &sectors{FS: memfs.New(memfs.Options{})}
	s := openStore(t, disk)
	data, c := sealedShard(t, s, ref(9, 0), 4), start(t, Limits{}, s)
	p := c.connect(t)
	dispatched := func() (n uint64) {
		for _, flow := range c.Stats()[0].Flows {
			n += flow.Queue.Count()
		}
		return n
	}
	for _, want := range []struct{ distance, reads, slots int }{{2, 3, 3}, {16, 64, 16}} {
		ranges, blocks := everyNth(data, 64, want.distance)
		reads, slots := disk.reads.Load(), dispatched()
		if rep, _, got := p.call(frame.Request{Kind: frame.Read}, readMeta(ref(9, 0), ranges...), nil); rep.Status != errs.OK || !bytes.Equal(got, blocks) {
			t.Fatalf("one block in %d: %v, or wrong bytes", want.distance, rep.Status)
		}
		reads, slots = disk.reads.Load()-reads, dispatched()-slots
		if reads != int64(want.reads) || slots == 0 || slots > uint64(want.slots) {
			t.Errorf("one block in %d: %d device reads in %d slots, want %d in at most %d", want.distance, reads, slots, want.reads, want.slots)
		}
	}
}

func TestABadSectorFailsOnlyTheReadsThatWantIt(t *testing.T) {
	disk := &sectors{FS: memfs.New(memfs.Options{})}
	s := openStore(t, disk)
	data, c := sealedShard(t, s, ref(9, 0), 1), start(t, Limits{}, s)
	p := c.connect(t)
	ranges, want := everyNth(data, 64, 2)
	disk.bad.Store(5 * layout.BlockSize)
	if rep, _, got := p.call(frame.Request{Kind: frame.Read}, readMeta(ref(9, 0), ranges...), nil); rep.Status != errs.OK || !bytes.Equal(got, want) {
		t.Errorf("with the sector in a gap: %v, or wrong bytes", rep.Status)
	}
	disk.bad.Store(6 * layout.BlockSize)
	p.refused(errs.Corrupt, frame.Request{Kind: frame.Read}, readMeta(ref(9, 0), ranges...), nil)
	waitFor(t, c.holdsNoMemory)
}

func TestAscendingRangesArriveWithoutTheirGaps(t *testing.T) {
	s := openStoreWith(t, onDisk(t), cached())
	data, c := sealedShard(t, s, ref(9, 0), 4), start(t, Limits{}, s)
	p, random := c.connect(t), rand.New(rand.NewPCG(1, 2))
	for round := range 200 {
		var ranges []frame.ReadRange
		var want []byte
		longest, widest := 1<<random.IntN(8), 1<<random.IntN(6)
		for at := layout.BlockSize * random.IntN(512); len(ranges) < 1+round; {
			n := layout.BlockSize * (1 + random.IntN(longest))
			if at+n > len(data) {
				break
			}
			ranges, want = append(ranges, frame.ReadRange{Offset: layout.ShardOffset(at), Length: uint32(n)}), append(want, data[at:at+n]...)
			at += n + layout.BlockSize*random.IntN(widest)
		}
		if rep, _, got := p.call(frame.Request{Kind: frame.Read}, readMeta(ref(9, 0), ranges...), nil); rep.Status != errs.OK || !bytes.Equal(got, want) {
			t.Fatalf("%v: %v, or wrong bytes", ranges, rep.Status)
		}
	}
	waitFor(t, c.holdsNoMemory)
}
