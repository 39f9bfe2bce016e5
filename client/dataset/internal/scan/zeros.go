package scan

import (
	"bytes"
	"math/bits"

	"strake/client/dataset/internal/tarfmt"
)

// An unfinished download often has its full size, with zeros where the data is missing.

const (
	// holeBytes is the shortest run of zeros that counts as missing data in a file of lines. Text may have stray zeros.
	holeBytes = 512
	// maxTarRecord is the largest record to which a writer pads a tar file.
	maxTarRecord = 1 << 20
)

// zeros records where the bytes that were fed so far have zeros.
type zeros struct {
	size    int64
	dataEnd int64 // the offset after the last byte that is not zero
	hole    int64 // the offset of the first run of holeBytes zeros between data, or 0
}

// add records only dataEnd.
func (z *zeros) add(p []byte) {
	if n := len(bytes.TrimRight(p, "\x00")); n > 0 {
		z.dataEnd = z.size + int64(n)
	}
	z.size += int64(len(p))
}

// addText also looks for a hole.
func (z *zeros) addText(p []byte) {
	for len(p) > 0 {
		data := bytes.TrimLeft(p, "\x00")
		z.size += int64(len(p) - len(data))
		if len(data) > 0 && z.size-z.dataEnd >= holeBytes && z.hole == 0 {
			z.hole = z.dataEnd
		}
		if n := bytes.IndexByte(data, 0); n >= 0 {
			data, p = data[:n], data[n:]
		} else {
			p = nil
		}
		z.add(data)
	}
}

// cutTar reports whether the zeros at the end of a tar file have replaced members. That takes more zeros than
// any record size explains. They must also begin within the last member, whose data ends at an offset, or fill the
// file to a size that tar could have given it.
func (z *zeros) cutTar(lastMemberEnd int64) bool {
	padding := z.size - tarfmt.Round(lastMemberEnd) - 2*tarfmt.Block
	if padding < EmptyTarBytes {
		return false
	}
	if record := int64(1) << bits.Len64(uint64(padding)); record <= maxTarRecord && z.size%record == 0 {
		return false
	}
	isWithinData := z.dataEnd < lastMemberEnd && lastMemberEnd%tarfmt.Block != 0 || z.dataEnd <= lastMemberEnd-tarfmt.Block
	return isWithinData || z.size%EmptyTarBytes == 0
}
