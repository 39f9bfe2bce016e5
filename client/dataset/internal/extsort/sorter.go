package extsort

import (
	"bufio"
	"bytes"
	"cmp"
	"container/heap"
	"encoding/binary"
	"io"
	"os"
	"slices"
)

// Sorter collects pairs and returns them in bytewise order of their keys. Pairs with
// equal keys keep the order in which they were added.
type Sorter struct {
	dir   string
	limit int

	data  []byte // the buffered keys and values
	pairs []pair
	file  *os.File
	runs  []int64 // where each run ends in file
}

// pair locates a key, and the value that follows it, in Sorter.data.
type pair struct {
	at         uint32
	key, value uint16
}

const pairSize = 8

// New returns a sorter that buffers about limit bytes, and spills into dir ("" is the
// system's temporary directory).
func New(dir string, limit int) *Sorter { return &Sorter{dir: dir, limit: limit} }

// TempFile creates a file without a name in dir.
func TempFile(dir string) (*os.File, error) {
	f, err := os.CreateTemp(dir, "strake-import-")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(f.Name()); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// Add adds a pair. The key and the value must each be shorter than 64 KiB.
func (s *Sorter) Add(key string, value []byte) error {
	s.pairs = append(s.pairs, pair{uint32(len(s.data)), uint16(len(key)), uint16(len(value))})
	s.data = append(append(s.data, key...), value...)
	if len(s.data)+pairSize*len(s.pairs) < s.limit {
		return nil
	}
	return s.spill()
}

func (s *Sorter) get(p pair) (key, value []byte) {
	rest := s.data[p.at:]
	return rest[:p.key], rest[p.key:][:p.value]
}

func (s *Sorter) sort() {
	slices.SortFunc(s.pairs, func(a, b pair) int {
		return cmp.Or(bytes.Compare(s.data[a.at:][:a.key], s.data[b.at:][:b.key]), cmp.Compare(a.at, b.at))
	})
}

func (s *Sorter) spill() (err error) {
	if s.file == nil {
		if s.file, err = TempFile(s.dir); err != nil {
			return err
		}
	}
	s.sort()
	w := bufio.NewWriterSize(s.file, 1<<16)
	var lengths [4]byte
	for _, p := range s.pairs {
		binary.LittleEndian.PutUint16(lengths[:], p.key)
		binary.LittleEndian.PutUint16(lengths[2:], p.value)
		w.Write(lengths[:])
		w.Write(s.data[p.at:][:int(p.key)+int(p.value)])
	}
	if err := w.Flush(); err != nil {
		return err
	}
	end, err := s.file.Seek(0, io.SeekCurrent)
	s.data, s.pairs, s.runs = s.data[:0], s.pairs[:0], append(s.runs, end)
	return err
}

// Each calls f for every pair in order, until f fails. The slices are valid only during
// the call, and f must not use the sorter. Pairs can be added, and read again, afterwards.
func (s *Sorter) Each(f func(key, value []byte) error) error {
	if s.file != nil {
		if err := s.spill(); err != nil {
			return err
		}
		s.data, s.pairs = nil, nil
		return s.merge(f)
	}
	s.sort()
	for _, p := range s.pairs {
		if err := f(s.get(p)); err != nil {
			return err
		}
	}
	return nil
}

func (s *Sorter) merge(f func(key, value []byte) error) error {
	var h runHeap
	start := int64(0)
	for i, end := range s.runs {
		if end > start {
			r := &run{order: i, r: bufio.NewReaderSize(io.NewSectionReader(s.file, start, end-start), 1<<16)}
			if err := r.next(); err != nil {
				return err
			}
			heap.Push(&h, r)
		}
		start = end
	}
	for len(h) > 0 {
		if err := f(h[0].key, h[0].value); err != nil {
			return err
		}
		switch err := h[0].next(); err {
		case nil:
			heap.Fix(&h, 0)
		case io.EOF:
			heap.Pop(&h)
		default:
			return err
		}
	}
	return nil
}

// Close frees the sorter's memory and its file.
func (s *Sorter) Close() {
	if s.file != nil {
		s.file.Close()
	}
	*s = Sorter{}
}

// run reads one sorted run.
type run struct {
	order      int
	r          *bufio.Reader
	lengths    [4]byte
	key, value []byte
}

func (r *run) next() error {
	if _, err := io.ReadFull(r.r, r.lengths[:]); err != nil {
		return err
	}
	key, value := int(binary.LittleEndian.Uint16(r.lengths[:])), int(binary.LittleEndian.Uint16(r.lengths[2:]))
	buf := slices.Grow(r.key[:0], key+value)[:key+value]
	r.key, r.value = buf[:key], buf[key:]
	_, err := io.ReadFull(r.r, buf)
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

type runHeap []*run

func (h runHeap) Len() int      { return len(h) }
func (h runHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *runHeap) Push(r any)   { *h = append(*h, r.(*run)) }

func (h runHeap) Less(i, j int) bool {
	return cmp.Or(bytes.Compare(h[i].key, h[j].key), h[i].order-h[j].order) < 0
}

func (h *runHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
