package index

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"

	"strake/internal/errs"
)

const (
	// Version is the format version of the trailer and the pages.
	Version = 1
	// TrailerSize is the size of the trailer, which is the last block of the volume.
	TrailerSize = 4096

	trailerMagic = "STRAKEDS"
	trailerBody  = 16 // the fields follow the magic, the version and the checksum
)

// State is how far an import has got. The values are stored.
type State uint32

const (
	// Copying means that only FilesEnd and Tag are valid. The tar headers before FilesEnd are intact.
	Copying State = 1
	// Indexed means that the index is valid, but removed files may not be padding yet.
	Indexed State = 2
	// Complete means that the tar and the index describe the same files.
	Complete State = 3
)

// Tree locates a tree.
type Tree struct {
	Records int64
	Root    int64 // page number; unused if there are no records
}

// Trailer describes a dataset. Its fields are stored in this order, little-endian.
type Trailer struct {
	State      State
	FirstBlock uint32 // Checksum of the volume's first 4096 bytes
	FilesEnd   int64  // where the last regular file's member ends
	MembersEnd int64  // where the last member of any type ends
	Offset     int64  // where page 0 starts; the tar ends before it
	Pages      int64
	Files      Tree
	Nodes      Tree
	Links      int64    // how many of the nodes are symbolic links
	Bytes      int64    // sum of the files' sizes
	Tag        [64]byte // the tag that the import creates, padded with zeros
	// Samples lies in bytes that releases up to 0.5.0 ignore when they read a trailer, and clear
	// when they write one. Their imports therefore cannot leave a stale index of samples in use.
	Samples Samples
	// ID identifies the version's content. Releases up to 0.6.0 ignore and clear it, and Options, in the same way.
	ID      [16]byte
	Options Options
}

// The room for Options.Lines and Options.Columns.
const (
	MaxLinesBytes   = 2560
	MaxColumnsBytes = 1280
)

// Options are the options of an import that also apply to the versions that build on it.
type Options struct {
	Decompress  bool
	LargeWindow bool
	// Checked says that no record in the index of samples comes from a release up to 0.6.0, which did
	// not check the lines of JSON Lines.
	Checked bool
	Lines   [MaxLinesBytes]byte // patterns, each followed by a zero byte
	Parquet bool
	Columns [MaxColumnsBytes]byte // names, each followed by a zero byte
}

// Samples describes the index of samples, whose pages follow those of the index of files.
// Package samples validates it, so that an unknown version or damage in this index does not affect the files.
type Samples struct {
	Version int64 // 0 if there is no such index
	Pages   int64
	Count   int64 // the number of samples
	Runs    Tree
	Files   Tree
}

// SamplesOffset returns where the index of files ends, and the index of samples starts.
func (t *Trailer) SamplesOffset() int64 { return t.Offset + t.Pages*PageSize }

// TagName returns Tag as a string.
func (t *Trailer) TagName() string { return string(bytes.TrimRight(t.Tag[:], "\x00")) }

// Checksum returns the CRC32C of p.
func Checksum(p []byte) uint32 { return crc32.Checksum(p, crc32.MakeTable(crc32.Castagnoli)) }

// Encode returns the trailer's block.
func (t *Trailer) Encode() []byte {
	p := make([]byte, TrailerSize)
	copy(p, trailerMagic)
	binary.LittleEndian.PutUint32(p[8:], Version)
	_, _ = binary.Encode(p[trailerBody:], binary.LittleEndian, t) // fixed size, and it fits
	binary.LittleEndian.PutUint32(p[12:], Checksum(p[trailerBody:]))
	return p
}

// DecodeTrailer decodes the block p, which was read at the given offset. It returns
// NotFound if p is not a trailer, Version or Corrupt.
func DecodeTrailer(p []byte, offset int64) (Trailer, error) {
	var t Trailer
	if len(p) != TrailerSize || !bytes.HasPrefix(p, []byte(trailerMagic)) {
		return t, errs.New(errs.NotFound, "", "there is no dataset index")
	}
	if v := binary.LittleEndian.Uint32(p[8:]); v != Version {
		return t, errs.New(errs.Version, "", "the dataset has format version %d, and this program reads version %d", v, Version).
			WithHint("upgrade strake; `strake volume export NAME@TAG - | tar x` extracts the files of any version")
	}
	if binary.LittleEndian.Uint32(p[12:]) != Checksum(p[trailerBody:]) {
		return t, Damaged("the trailer has a wrong checksum")
	}
	if _, err := binary.Decode(p[trailerBody:], binary.LittleEndian, &t); err != nil || !t.valid(offset) {
		return Trailer{}, Damaged("the trailer does not fit the volume")
	}
	return t, nil
}

func (t *Trailer) valid(end int64) bool {
	if t.State == Copying {
		return within(t.FilesEnd, end)
	}
	if t.State != Indexed && t.State != Complete || !within(t.Offset, end) || !within(t.Pages, (end-t.Offset)/PageSize) {
		return false
	}
	tree := func(r Tree) bool { return within(r.Records, t.Pages*PageSize) && within(r.Root, t.Pages-1) }
	return within(t.FilesEnd, t.MembersEnd) && within(t.MembersEnd, t.Offset) &&
		tree(t.Files) && tree(t.Nodes) && within(t.Links, t.Nodes.Records-1) && within(t.Bytes, t.FilesEnd)
}

func within(n, limit int64) bool { return 0 <= n && n <= limit }

// Damaged returns the error for an index that is corrupt.
func Damaged(format string, args ...any) error {
	return errs.New(errs.Corrupt, "", "the dataset index is corrupt: "+format, args...).
		WithHint("the files do not depend on it: `strake volume export NAME@TAG - | tar x` extracts them")
}
