package packed

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"io"
)

// The footer of an xz stream has a CRC32 of the next six bytes, those bytes, and the magic.
const (
	xzFooterBytes = 12
	xzFooterMagic = "YZ"
)

// tailReader remembers how its input ends, apart from trailing zeros, and appends some zeros to it.
type tailReader struct {
	r       io.Reader
	padding int // how many zeros to append

	offset   int64 // how many bytes were returned
	appended int
	dataEnd  int64               // the offset after the last byte that is not zero
	tail     [xzFooterBytes]byte // the bytes before dataEnd
}

func (t *tailReader) Read(p []byte) (int, error) {
	n, err := t.r.Read(p)
	if data := bytes.TrimRight(p[:n], "\x00"); len(data) > 0 {
		t.remember(make([]byte, min(t.offset-t.dataEnd, xzFooterBytes)))
		t.remember(data)
		t.dataEnd = t.offset + int64(len(data))
	}
	if err == io.EOF && t.appended < t.padding {
		zeros := min(len(p)-n, t.padding-t.appended)
		clear(p[n : n+zeros])
		n, t.appended, err = n+zeros, t.appended+zeros, nil
	}
	t.offset += int64(n)
	return n, err
}

// remember shifts p into the tail.
func (t *tailReader) remember(p []byte) {
	p = p[max(len(p)-len(t.tail), 0):]
	kept := copy(t.tail[:], t.tail[len(p):])
	copy(t.tail[kept:], p)
}

func (t *tailReader) endsWithXZFooter() bool {
	return string(t.tail[10:]) == xzFooterMagic && binary.LittleEndian.Uint32(t.tail[:]) == crc32.ChecksumIEEE(t.tail[4:10])
}
