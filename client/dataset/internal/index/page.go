package index

import (
	"bytes"
	"encoding/binary"
	"sort"
)

// A page:
//
//	0       4          8        12      14      16      24
//	| magic | checksum | number | level | count | first | records ... zeros |
//
// A record is three varints (bytes shared with the previous key, length of the rest
// of the key, length of the value), the rest of the key, and the value. Every
// restartInterval-th record shares nothing. Above level 0, a record has the first key
// of a child page, and its value is the child's page number and first record number.
const (
	// PageSize is the size of every page of the index of files.
	PageSize = 16 << 10
	// SamplePageSize is the size of every page of the index of samples. It is one block, because
	// a shuffled epoch over an index that exceeds the cache reads a page for each sample.
	SamplePageSize = 4 << 10
	// PageMagic starts every page.
	PageMagic = "SDXP"

	pageHeader      = 24
	restartInterval = 16
	maxKey          = 4096
)

// page is a validated page.
type page struct {
	number   int64
	level    int
	count    int
	first    int64 // number of the first record in or below this page
	data     []byte
	restarts []uint16 // offsets of the records that share nothing
	children []child  // above level 0
}

type child struct{ page, first int64 }

// decodePage validates p as the page with the given number. The result refers to p.
func decodePage(p []byte, number int64) (*page, error) {
	le := binary.LittleEndian
	if len(p) != PageSize && len(p) != SamplePageSize || string(p[:4]) != PageMagic || le.Uint32(p[4:]) != Checksum(p[8:]) {
		return nil, Damaged("page %d has a wrong checksum", number)
	}
	pg := &page{number: int64(le.Uint32(p[8:])), level: int(le.Uint16(p[12:])), count: int(le.Uint16(p[14:])), first: int64(le.Uint64(p[16:])), data: p}
	if pg.number != number || pg.count == 0 || pg.first < 0 || !pg.scan() {
		return nil, Damaged("page %d is malformed", number)
	}
	return pg, nil
}

// scan checks that all records are in bounds, and fills in restarts and children.
func (pg *page) scan() bool {
	f, keyLen := fields{rest: pg.data[pageHeader:]}, int64(0)
	for i := range pg.count {
		if i%restartInterval == 0 {
			pg.restarts, keyLen = append(pg.restarts, uint16(len(pg.data)-len(f.rest))), 0
		}
		shared, suffix, value := f.record()
		if f.bad || shared > keyLen {
			return false
		}
		keyLen = shared + int64(len(suffix))
		if keyLen > maxKey {
			return false
		}
		if pg.level > 0 {
			v := fields{rest: value}
			pg.children = append(pg.children, child{v.number(), v.number()})
			if v.bad {
				return false
			}
		}
	}
	return true
}

// cursor reads the records of a page in order.
type cursor struct {
	fields
	key, value []byte
}

// cursorAt returns a cursor whose first call of next reads record i.
func (pg *page) cursorAt(i int) cursor {
	c := cursor{fields: fields{rest: pg.data[pg.restarts[i/restartInterval]:]}, key: make([]byte, 0, 128)}
	for range i % restartInterval {
		c.next()
	}
	return c
}

func (c *cursor) next() {
	shared, suffix, value := c.record()
	c.key, c.value = append(c.key[:shared], suffix...), value
}

// search returns the position of the last record whose key is at most key, or -1.
func (pg *page) search(key []byte) int {
	group := sort.Search(len(pg.restarts), func(g int) bool {
		f := fields{rest: pg.data[pg.restarts[g]:]}
		_, first, _ := f.record()
		return bytes.Compare(first, key) > 0
	}) - 1
	if group < 0 {
		return -1
	}
	i := group * restartInterval
	for c := pg.cursorAt(i); i < pg.count; i++ {
		c.next()
		if bytes.Compare(c.key, key) > 0 {
			break
		}
	}
	return i - 1
}

// fields decodes varints and byte strings. After an error, bad stays set.
type fields struct {
	rest []byte
	bad  bool
}

func (f *fields) number() int64 {
	v, n := binary.Uvarint(f.rest)
	if n <= 0 || v >= 1<<62 {
		f.bad = true
		return 0
	}
	f.rest = f.rest[n:]
	return int64(v)
}

func (f *fields) take(n int64) (p []byte) {
	if n > int64(len(f.rest)) {
		f.bad = true
		return nil
	}
	p, f.rest = f.rest[:n], f.rest[n:]
	return p
}

func (f *fields) record() (shared int64, suffix, value []byte) {
	shared, suffixLen, valueLen := f.number(), f.number(), f.number()
	return shared, f.take(suffixLen), f.take(valueLen)
}

func appendNumbers(p []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		p = binary.AppendUvarint(p, uint64(n))
	}
	return p
}
