package index

import (
	"encoding/binary"
	"io"

	"strake/internal/errs"
)

// recordLengths is the most bytes in the three varints that start a record.
const recordLengths = 6

// Builder writes trees one after another, holding one page for each level in memory.
type Builder struct {
	w        io.Writer
	pageSize int
	pages    int64
	records  int64 // in the current tree
	levels   []*openPage
	value    []byte
}

// openPage is a page that is being filled.
type openPage struct {
	data              []byte
	count             int
	first             int64
	firstKey, lastKey string
}

// NewBuilder returns a builder that writes pages to w.
func NewBuilder(w io.Writer) *Builder { return &Builder{w: w, pageSize: PageSize} }

// NewSampleBuilder is NewBuilder for the index of samples.
func NewSampleBuilder(w io.Writer) *Builder { return &Builder{w: w, pageSize: SamplePageSize} }

// Pages returns the number of pages written.
func (b *Builder) Pages() int64 { return b.pages }

// Add adds a record to the current tree. Keys must ascend.
func (b *Builder) Add(key string, v Value) error {
	b.value = v.Append(b.value[:0])
	return b.AddRaw(key, b.value)
}

// AddRaw is Add for a value that the caller has encoded.
func (b *Builder) AddRaw(key string, value []byte) error {
	tooLong := len(key) > maxKey || pageHeader+recordLengths+len(key)+len(value) > b.pageSize
	if tooLong || b.records > 0 && key <= b.levels[0].lastKey {
		return errs.New(errs.Internal, "build the index", "the record %q is too long or out of order", key)
	}
	b.records++
	return b.add(0, key, value, b.records-1)
}

func (b *Builder) add(level int, key string, value []byte, number int64) error {
	if level == len(b.levels) {
		b.levels = append(b.levels, &openPage{data: make([]byte, pageHeader, b.pageSize)})
	}
	p := b.levels[level]
	if len(p.data)+recordLengths+len(key)+len(value) > b.pageSize {
		if err := b.flush(level); err != nil {
			return err
		}
	}
	if p.count == 0 {
		p.first, p.firstKey = number, key
	}
	shared := 0
	for p.count%restartInterval != 0 && shared < min(len(key), len(p.lastKey)) && key[shared] == p.lastKey[shared] {
		shared++
	}
	p.data = appendNumbers(p.data, int64(shared), int64(len(key)-shared), int64(len(value)))
	p.data = append(append(p.data, key[shared:]...), value...)
	p.count, p.lastKey = p.count+1, key
	return nil
}

// flush writes a level's open page and adds it to the level above.
func (b *Builder) flush(level int) error {
	if err := b.write(level); err != nil {
		return err
	}
	p := b.levels[level]
	return b.add(level+1, p.firstKey, appendNumbers(nil, b.pages-1, p.first), p.first)
}

func (b *Builder) write(level int) error {
	p, le := b.levels[level], binary.LittleEndian
	data := p.data[:b.pageSize]
	clear(data[len(p.data):])
	copy(data, PageMagic)
	le.PutUint32(data[8:], uint32(b.pages))
	le.PutUint16(data[12:], uint16(level))
	le.PutUint16(data[14:], uint16(p.count))
	le.PutUint64(data[16:], uint64(p.first))
	le.PutUint32(data[4:], Checksum(data[8:]))
	p.data, p.count = data[:pageHeader], 0
	b.pages++
	_, err := b.w.Write(data)
	return err
}

// EndTree completes the current tree. The next Add starts another.
func (b *Builder) EndTree() (Tree, error) {
	if b.records == 0 {
		return Tree{}, nil
	}
	for level := 0; level < len(b.levels)-1; level++ { // a flush can add a level
		if err := b.flush(level); err != nil {
			return Tree{}, err
		}
	}
	err := b.write(len(b.levels) - 1)
	tree := Tree{Records: b.records, Root: b.pages - 1}
	b.records, b.levels = 0, nil
	return tree, err
}
