package parquet

import (
	"bytes"
	"context"
	"encoding/binary"
	"path"
	"strings"

	pq "github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"strake/client/dataset/internal/scan"
	"strake/internal/errs"
)

// The suffixes of a Parquet file and of what it becomes.
const (
	suffix      = ".parquet"
	LinesSuffix = ".jsonl"
	ShardSuffix = ".tar"
)

const (
	// A file ends with its footer, the footer's length in four bytes, and a magic number.
	tailBytes      = 8
	plainMagic     = "PAR1"
	encryptedMagic = "PARE"

	// maxFooterBytes is enough for about half a million column chunks.
	maxFooterBytes = 64 << 20
)

// Match reports whether a path names a Parquet file. Hidden files, such as macOS's ._a.parquet, do not count.
func Match(name string) bool { return scan.Suffix(name) == suffix && !scan.IsHidden(name) }

// Rename gives another suffix to a name that [Match] accepts. It keeps a shard's number after the suffix.
func Rename(name, newSuffix string) string {
	old := path.Ext(name)
	return strings.TrimSuffix(name, old) + newSuffix + old[len(suffix):]
}

// Source fills p with the bytes of a file at offset, or fails with an error that has a kind. It is called
// concurrently.
type Source func(ctx context.Context, p []byte, offset int64) error

// File is a Parquet file whose footer has been read. It is immutable, and holds no resources.
type File struct {
	source Source
	schema *schema
	groups []rowGroup
}

// Open reads a file's footer, and selects the named top-level columns, or all if there are no names.
// Errors: Corrupt, InvalidArgument (encryption, a missing column, an unsupported type), TooLarge, and
// those of the source.
func Open(ctx context.Context, source Source, size int64, columns []string) (_ *File, err error) {
	defer explain(&err)
	footer, err := readFooter(ctx, source, size)
	if err != nil {
		return nil, err
	}
	// This package reads the pages, so parquet-go needs to see only the footer.
	file, err := pq.OpenFile(footer, footer.Size(), pq.SkipMagicBytes(true), pq.SkipPageIndex(true), pq.SkipBloomFilters(true))
	if err != nil {
		return nil, err
	}
	schema, err := newSchema(file, columns)
	if err != nil {
		return nil, err
	}
	groups, err := rowGroupsOf(file, size, schema.leaves)
	if err != nil {
		return nil, err
	}
	return &File{source, schema, groups}, nil
}

// Suffix returns the suffix of the converted file: ShardSuffix if a selected column has binary values,
// and otherwise LinesSuffix.
func (f *File) Suffix() string {
	if f.schema.row.hasBinary {
		return ShardSuffix
	}
	return LinesSuffix
}

// readFooter returns the end of the file, from the start of its footer.
func readFooter(ctx context.Context, source Source, size int64) (*bytes.Reader, error) {
	if size < int64(len(plainMagic)+tailBytes) {
		return nil, damaged("it has only %d bytes", size)
	}
	tail := make([]byte, tailBytes)
	if err := source(ctx, tail, size-tailBytes); err != nil {
		return nil, err
	}
	length, magic := int64(binary.LittleEndian.Uint32(tail)), string(tail[4:])
	switch {
	case magic == encryptedMagic:
		return nil, errEncrypted()
	case magic != plainMagic:
		return nil, errs.New(errs.Corrupt, "", "it is truncated, or is not a Parquet file: it does not end with %s", plainMagic).
			WithHint("check that it was downloaded whole and is not a pointer of Git LFS, or leave it out with --exclude; the import then resumes")
	case length > size-tailBytes:
		return nil, damaged("its footer claims %d bytes", length)
	case length > maxFooterBytes:
		return nil, tooLarge("its footer", length, maxFooterBytes).WithHint("write it again with larger row groups, or as several files")
	}
	end := make([]byte, length+tailBytes)
	if err := source(ctx, end, size-int64(len(end))); err != nil {
		return nil, err
	}
	return bytes.NewReader(end), checkFooter(end[:length])
}

// checkFooter passes over the footer without keeping its lists. That proves their lengths, for which
// parquet-go allocates memory unchecked.
func checkFooter(footer []byte) error {
	var fields struct {
		Encryption format.EncryptionAlgorithm `thrift:"8,optional"`
	}
	if err := thrift.NewDecoder(new(thrift.CompactProtocol).NewReaderFromBytes(footer)).Decode(&fields); err != nil {
		return damaged("its footer cannot be read: %v", err)
	}
	if fields.Encryption.Value != nil {
		return errEncrypted()
	}
	return nil
}
