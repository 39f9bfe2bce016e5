package tarfmt

import (
	"strconv"
	"strings"
)

const (
	// Block is the unit of a tar archive.
	Block = 512
	// EndSize is the number of zeros that end an archive.
	EndSize = 2 * Block
	// MaxNumber is the largest size or time that fits a header without an extension.
	MaxNumber = 1<<33 - 1

	nameField   = 100
	prefixField = 155
)

// Member types.
const (
	TypeFile    = '0'
	TypeSymlink = '2'
	TypeDir     = '5'

	typePAX      = 'x'
	typeLongLink = 'K'
)

// Header describes a member. Its owner and group are 0.
type Header struct {
	Type   byte
	Name   string // a directory's name ends with a slash
	Target string
	Size   int64
	Mode   int64 // permission bits
	Time   int64 // 0 to MaxNumber
}

// Round rounds n up to whole blocks.
func Round(n int64) int64 { return (n + Block - 1) &^ (Block - 1) }

// Len returns the length of the encoded header. It does not depend on Mode or Time.
func (h Header) Len() int64 {
	if records := h.paxRecords(); len(records) > 0 {
		return 2*Block + Round(int64(len(records)))
	}
	return Block
}

// Append appends the header to p: a ustar block, after a PAX header if a field does not fit.
func (h Header) Append(p []byte) []byte {
	if records := h.paxRecords(); len(records) > 0 {
		size := int64(len(records))
		p = Header{Type: typePAX, Name: "././@PaxHeader", Size: size, Mode: 0o644}.appendBlock(p)
		p = append(append(p, records...), make([]byte, Round(size)-size)...)
	}
	return h.appendBlock(p)
}

func (h Header) paxRecords() (p []byte) {
	if _, _, fits := splitName(h.Name); !fits {
		p = appendRecord(p, "path", h.Name)
	}
	if len(h.Target) > nameField {
		p = appendRecord(p, "linkpath", h.Target)
	}
	if h.Size > MaxNumber {
		p = appendRecord(p, "size", strconv.FormatInt(h.Size, 10))
	}
	return p
}

// appendRecord appends "length key=value\n", where the length counts its own digits.
func appendRecord(p []byte, key, value string) []byte {
	rest := " " + key + "=" + value + "\n"
	n := len(rest)
	for n != len(rest)+len(strconv.Itoa(n)) {
		n++
	}
	return append(strconv.AppendInt(p, int64(n), 10), rest...)
}

// splitName divides a name between the ustar prefix and name fields.
func splitName(name string) (prefix, rest string, fits bool) {
	if len(name) <= nameField {
		return "", name, true
	}
	i := strings.LastIndexByte(name[:min(len(name)-1, prefixField+1)], '/')
	if i <= 0 || len(name)-i-1 > nameField {
		return "", strings.TrimRight(name[:nameField], "/"), false
	}
	return name[:i], name[i+1:], true
}

func (h Header) appendBlock(p []byte) []byte {
	p = append(p, make([]byte, Block)...)
	b := p[len(p)-Block:]
	prefix, name, _ := splitName(h.Name)
	copy(b[:100], name)
	putOctal(b[100:108], h.Mode)
	putOctal(b[108:116], 0)
	putOctal(b[116:124], 0)
	if h.Size > MaxNumber {
		h.Size = 0 // the PAX header has it
	}
	putOctal(b[124:136], h.Size)
	putOctal(b[136:148], h.Time)
	copy(b[148:156], "        ")
	b[156] = h.Type
	copy(b[157:257], h.Target)
	copy(b[257:265], "ustar\x0000")
	copy(b[345:500], prefix)
	var sum int64
	for _, c := range b {
		sum += int64(c)
	}
	putOctal(b[148:155], sum)
	return p
}

// putOctal fills a field with digits and a final zero byte.
func putOctal(field []byte, n int64) {
	field[len(field)-1] = 0
	for i := len(field) - 2; i >= 0; i-- {
		field[i], n = '0'+byte(n&7), n>>3
	}
}
