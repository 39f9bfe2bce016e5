package applog

import (
	"math/bits"
	"sync"

	"strake/chunkd/format"
	"strake/proto/frame"
)

// Record is a small append between its arrival and its sync: laid out in memory
// as it will stand in the log, so that the payload is copied once, on arrival.
type Record struct {
	Head  format.LogHead // LSN and First are set by the log
	Ref   frame.ShardRef
	Bytes []byte // the whole record, padding included
	File  *File
	Pos   int64 // file and pos are set by the log: where it went
}

func (r *Record) Length() int64 { return int64(len(r.Bytes)) }

func (r *Record) Header() []byte {
	return r.Bytes[format.LogHeadLen : format.LogHeadLen+r.Head.Header]
}

func (r *Record) Payload() []byte {
	at := format.LogHeadLen + r.Head.Header
	return r.Bytes[at : at+r.Head.Payload]
}

// Pool keeps records for use again, by capacity: four classes for each power
// of two, as they stay in memory for some time.
type Pool struct {
	classes [4 * 32]sync.Pool
}

// classOf returns the class that n bytes belong to, and what it holds.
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
	*r = Record{Bytes: r.Bytes}
	class, _ := classOf(int64(cap(r.Bytes)))
	p.classes[class].Put(r)
}
