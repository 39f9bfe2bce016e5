package applog

import (
	"math/bits"
	"sync"

	"strake/chunkd/format"
	"strake/internal/poison"
	"strake/proto/frame"
)

// Record holds a small append from its arrival until it is in the data file and the index. Bytes
// has the log's layout, so the payload is copied into it once, on arrival.
type Record struct {
	Head  format.LogHead // LSN and First are set by the log
	Ref   frame.ShardRef
	Flow  uint64 // as in store.Append
	Bytes []byte // the whole record, padding included
	File  *File
	Pos   int64 // offset in File; Commit sets both
}

func (r *Record) Length() int64 { return int64(len(r.Bytes)) }

func (r *Record) Header() []byte {
	return r.Bytes[format.LogHeadLen : format.LogHeadLen+r.Head.Header]
}

func (r *Record) Payload() []byte {
	at := format.LogHeadLen + r.Head.Header
	return r.Bytes[at : at+r.Head.Payload]
}

// Pool recycles records by size class. Records stay in memory for some time, so it limits waste
// with four classes for each power of two.
type Pool struct {
	classes [4 * 32]sync.Pool
}

// classOf returns the size class for n bytes, and its capacity.
func classOf(n int64) (class int, capacity int64) {
	power := max(bits.Len64(uint64(n-1)), minPower)
	step := int64(1) << (power - 3)
	steps := max(0, (n-4*step+step-1)/step)
	return 4*power + int(steps) - 1, (4 + steps) * step
}

const minPower = 9 // no record is shorter than a LogStep

// Get returns a record with n bytes of any content.
func (p *Pool) Get(n int64) *Record {
	class, capacity := classOf(n)
	if r, ok := p.classes[class].Get().(*Record); ok {
		r.Bytes = r.Bytes[:n]
		return r
	}
	return &Record{Bytes: make([]byte, n, capacity)}
}

// Put takes back a record that is no longer in use.
func (p *Pool) Put(r *Record) {
	poison.Released(r.Bytes)
	*r = Record{Bytes: r.Bytes}
	class, _ := classOf(int64(cap(r.Bytes)))
	p.classes[class].Put(r)
}
