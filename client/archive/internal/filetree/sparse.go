package filetree

import (
	"archive/tar"
	"bytes"
	"fmt"
	"io"
	"maps"
	"path"
	"strconv"
)

const (
	tarBlock = 512
	// maxRegions keeps the map of a sparse file below the 1 MiB that Go's reader accepts.
	maxRegions = 24 << 10
)

// tarWriter adds sparse files to a tar.Writer; package tar can only read them. They use version 1.0 of the GNU format
// for PAX: the content is a map of the regions that have data, followed by those regions.
type tarWriter struct {
	*tar.Writer
	raw io.Writer // the stream underneath Writer
}

// region is a range of a file that is stored.
type region struct{ off, n uint64 }

// regionsOf merges the pieces of a file. If there would be too many regions, it also merges across the
// shortest holes.
func regionsOf(pieces []piece) (regions []region) {
	for gap := uint64(0); ; gap = 2*gap + tarBlock {
		regions = regions[:0]
		for _, p := range pieces {
			if last := len(regions) - 1; last >= 0 && p.off <= regions[last].off+regions[last].n+gap {
				regions[last].n = p.off + p.n - regions[last].off
			} else {
				regions = append(regions, region{p.off, p.n})
			}
		}
		if len(regions) <= maxRegions {
			return regions
		}
	}
}

// beginFile writes the header of a regular file that has data in some pieces.
func (w *tarWriter) beginFile(h *tar.Header, pieces []piece) (*tarContent, error) {
	regions := regionsOf(pieces)
	if len(regions) == 1 && regions[0].n == uint64(h.Size) {
		return &tarContent{to: w.Writer, regions: regions}, w.WriteHeader(h)
	}
	var stored uint64
	index := fmt.Appendf(nil, "%d\n", len(regions)+1)
	for _, r := range append(regions, region{off: uint64(h.Size)}) { // the last one gives GNU tar the size of a file that ends in a hole
		index, stored = fmt.Appendf(index, "%d\n%d\n", r.off, r.n), stored+r.n
	}
	index = append(index, make([]byte, padding(uint64(len(index))))...)
	header, err := sparseHeader(h, int64(len(index))+int64(stored))
	if err == nil {
		err = w.Flush()
	}
	if err == nil {
		_, err = w.raw.Write(append(header, index...))
	}
	return &tarContent{to: w.raw, regions: regions, padding: padding(stored)}, err
}

// sparseHeader encodes the header of a sparse file whose map and regions together have the given size. A tar.Writer
// drops the records of that format, so they are passed under a placeholder prefix of the same length, which is then
// replaced.
func sparseHeader(file *tar.Header, size int64) ([]byte, error) {
	const placeholder, prefix = "GNU.Sparse.", "GNU.sparse."
	h := *file
	h.Name, h.Size = fmt.Sprintf("GNUSparseFile.0/%.60s", path.Base(file.Name)), size // for programs that do not know the format
	h.PAXRecords = map[string]string{placeholder + "major": "1", placeholder + "minor": "0", placeholder + "name": file.Name, placeholder + "realsize": strconv.FormatInt(file.Size, 10)}
	maps.Copy(h.PAXRecords, file.PAXRecords)
	var out bytes.Buffer
	if err := tar.NewWriter(&out).WriteHeader(&h); err != nil {
		return nil, err
	}
	// The records follow the first block, each as "LENGTH KEY=VALUE\n".
	for records := out.Bytes()[tarBlock : out.Len()-tarBlock]; len(records) > 0 && records[0] != 0; {
		digits, record, _ := bytes.Cut(records, []byte(" "))
		length, err := strconv.Atoi(string(digits))
		if err != nil {
			return nil, err
		}
		if bytes.HasPrefix(record, []byte(placeholder)) {
			copy(record, prefix)
		}
		records = records[length:]
	}
	return out.Bytes(), nil
}

func padding(n uint64) uint64 { return -n % tarBlock }

// tarContent writes the regions of one file.
type tarContent struct {
	to      io.Writer
	regions []region // the regions that are not yet complete
	written uint64   // bytes written of the first region
	padding uint64
}

// add writes the next piece, after the zeros of a hole within its region.
func (c *tarContent) add(off uint64, data []byte) error {
	r := c.regions[0]
	if _, err := io.CopyN(c.to, zeros{}, int64(off-r.off-c.written)); err != nil {
		return err
	}
	c.written = off - r.off + uint64(len(data))
	if c.written == r.n {
		c.regions, c.written = c.regions[1:], 0
	}
	_, err := c.to.Write(data)
	return err
}

func (c *tarContent) finish() error {
	_, err := io.CopyN(c.to, zeros{}, int64(c.padding))
	return err
}

type zeros struct{}

// Read implements io.Reader.
func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}
