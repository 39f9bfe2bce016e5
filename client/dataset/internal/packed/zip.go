package packed

import (
	"bytes"
	"encoding/binary"
	"io"
	"math"

	"strake/client/dataset/internal/tarfmt"
)

// The signatures and the fixed sizes of the records that end a zip archive.
const (
	zipEnd, zipEndBytes             = "PK\x05\x06", 22
	zip64Locator, zip64LocatorBytes = "PK\x06\x07", 20
	zip64EndBytes                   = 56
)

// ZipKind says how a file holds a zip archive.
type ZipKind int

// The kinds of files.
const (
	NotZip          ZipKind = iota
	SingleZip               // one archive, which may be damaged or follow a program that extracts it
	SplitZip                // it ends with the last of several parts
	ConcatenatedZip         // its list of members leaves out the archive that it starts with
)

// IsZip reports whether a file's first block is the start of a zip archive.
func IsZip(head []byte) bool {
	switch string(head[:min(len(head), 4)]) {
	case "PK\x03\x04", zipEnd, "PK\x07\x08", "PK00": // `zip -s` writes the last two
		return !hasTarMagic(head)
	}
	return false
}

// ClassifyZip looks at both ends of a file. It leaves errors to the code that reads the members.
func ClassifyZip(r io.ReaderAt, size int64) ZipKind {
	if isTar, _ := IsArchive("", io.NewSectionReader(r, 0, size)); isTar {
		return NotZip // its last member may be a zip file
	}
	head, _ := io.ReadAll(io.NewSectionReader(r, 0, tarfmt.Block))
	disk, prefix, found := readZipEnd(r, size)
	switch {
	case disk != 0 && disk != math.MaxUint16:
		return SplitZip
	case IsZip(head) && prefix >= zipEndBytes:
		return ConcatenatedZip
	case IsZip(head) || found:
		return SingleZip
	}
	return NotZip
}

// readZipEnd returns the number of a file among the parts of its archive, and how many of its
// bytes the archive's offsets do not account for.
func readZipEnd(r io.ReaderAt, size int64) (disk uint16, prefix int64, found bool) {
	start := max(size-zip64LocatorBytes-zipEndBytes-math.MaxUint16, 0) // a comment may follow
	tail, _ := io.ReadAll(io.NewSectionReader(r, start, size-start))
	at := bytes.LastIndex(tail[:max(len(tail)-zipEndBytes+len(zipEnd), 0)], []byte(zipEnd))
	if at < 0 {
		return 0, 0, false
	}
	order := binary.LittleEndian
	expected := int64(order.Uint32(tail[at+12:])) + int64(order.Uint32(tail[at+16:])) // the list's size and offset
	if locator := tail[max(at-zip64LocatorBytes, 0):]; bytes.HasPrefix(locator, []byte(zip64Locator)) {
		expected = int64(order.Uint64(locator[8:])) + zip64EndBytes + zip64LocatorBytes
	}
	return order.Uint16(tail[at+4:]), start + int64(at) - expected, true
}
