package filestress

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"
)

const (
	// flockCounter has one counter, which also decides the file's size. rangeCounters has several in one page, each with a lock
	// of its own.
	flockCounter, rangeCounters = "flock", "ranges"
	countersInRanges            = 3
	counterBytes                = 8
	// Each process opens a file counterSessions times, and takes up to visitsPerSession locks each time.
	counterSessions, visitsPerSession = 6, 5
)

// counterFileBytes returns the size that goes with a count. It grows for a few counts, and then shrinks.
func counterFileBytes(count uint64) int { return 1000 + int(count%5)*1500 }

// visit is one access to a counter under a lock. Under an exclusive lock, it increments the counter.
type visit struct {
	Worker, Node int
	File         string
	Lock         lockRequest
	Granted      int64
	Count        uint64 // the count that it found
	How          string // the method by which it read and wrote the count
}

// counterFile is an open file with counters.
type counterFile struct {
	*worker
	name   string
	fd     int
	mapped []byte
}

func countUnderLocks(w *worker) {
	for range counterSessions {
		f := counterFile{worker: w, name: flockCounter}
		kind := lockKind(w.rand.IntN(int(lockKinds)))
		if kind != flock {
			f.name = rangeCounters
		}
		f.fd = w.openFile(f.name, unix.O_RDWR)
		f.mapped = w.mapFile(f.fd, counterFileBytes(0))
		if f.mapped == nil {
			return
		}
		for left := w.rand.IntN(visitsPerSession); left >= 0; left-- {
			l := lockRequest{Kind: kind, Mode: []lockMode{shared, exclusive, exclusive}[w.rand.IntN(3)], Waits: true}
			if kind != flock {
				l.First = w.rand.IntN(countersInRanges)
				l.Last = l.First
			}
			f.visit(l)
			if left > 0 { // The close releases the last lock.
				l.Mode = unlocked
				w.must("unlock", func() error { return l.send(f.fd) })
			}
		}
		w.unmap(f.mapped)
		w.closeFile(f.fd)
	}
}

func (f counterFile) visit(l lockRequest) {
	v := visit{Worker: f.Worker, Node: f.Node, File: f.name, Lock: l, How: "load"}
	v.Granted = f.must("lock", func() error { return l.send(f.fd) }).End
	offset := l.First * counterBytes
	value := f.mapped[offset:][:counterBytes]
	size := int64(-1)
	if l.Kind == flock && f.rand.IntN(2) == 0 { // Asking for the size could hide a stale page, and a read could hide a stale size.
		size = f.sizeOf(f.fd)
	}
	if f.rand.IntN(2) == 0 {
		value, v.How = append(f.readAt(f.fd, int64(offset), counterBytes), make([]byte, counterBytes)...), "read"
	}
	v.Count = binary.LittleEndian.Uint64(value)
	if size >= 0 && size != int64(counterFileBytes(v.Count)) {
		f.fault("under a lock, the file has the count %d and %d bytes instead of %d", v.Count, size, counterFileBytes(v.Count))
	}
	if l.Mode == exclusive {
		v.How += ", " + f.setCount(offset, v.Count+1)
	}
	f.Visits = append(f.Visits, v)
}

func (f counterFile) setCount(offset int, count uint64) (how string) {
	size := int64(counterFileBytes(count))
	switch grows := counterFileBytes(count) > counterFileBytes(count-1); {
	case f.name != flockCounter:
	case grows && f.rand.IntN(2) == 0:
		f.writeAt(f.fd, size-1, []byte{0})
	default:
		f.must("ftruncate", func() error { return unix.Ftruncate(f.fd, size) })
	}
	if f.rand.IntN(2) == 0 {
		binary.LittleEndian.PutUint64(f.mapped[offset:], count)
		return "store"
	}
	f.writeAt(f.fd, int64(offset), binary.LittleEndian.AppendUint64(nil, count))
	return "write"
}

func checkCounters(h *history, dirs []string, _ excuses) []string {
	type counter struct {
		file  string
		index int
	}
	slices.SortFunc(h.Visits, func(a, b visit) int { return cmp.Compare(a.Granted, b.Granted) })
	counts, lastWriter := map[counter]uint64{}, map[counter]visit{}
	for _, v := range h.Visits {
		c := counter{v.File, v.Lock.First}
		if v.Count != counts[c] {
			return []string{fmt.Sprintf("the count is %d, but the visit %+v follows %+v", counts[c], v, lastWriter[c])}
		}
		if v.Lock.Mode == exclusive {
			counts[c]++
			lastWriter[c] = v
		}
	}
	var faults []string
	for _, name := range []string{flockCounter, rangeCounters} {
		faults = append(faults, checkFinal(dirs, name, func(content []byte) string {
			for i := range countersInRanges {
				want := binary.LittleEndian.AppendUint64(nil, counts[counter{name, i}])
				if len(content) < counterFileBytes(0) || !slices.Equal(content[i*counterBytes:][:counterBytes], want) {
					return fmt.Sprintf("counter %d lacks the visit %+v", i, lastWriter[counter{name, i}])
				}
			}
			return ""
		})...)
	}
	return faults
}
