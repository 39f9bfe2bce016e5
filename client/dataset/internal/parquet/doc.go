// Package parquet converts the rows of a Parquet file to JSON Lines, or to a WebDataset shard if
// they have binary values. docs/guides/parquet.md specifies the form of each type.
//
// The library parquet-go decodes the footer, and has the codecs and the decoders of levels and values. Its
// reader of pages is not used, because it fills up a page that has too few values from its buffers. This
// package decides what to read, checks what the decoders return, assembles rows, and writes them:
//
//	fetch.go    reads the column chunks (rowgroups.go), in few and large requests
//	pages.go    reads a chunk's pages, checks their sizes and checksums, and decompresses them
//	column.go   divides a page into levels (levels.go) and values (values.go), which are decoded and counted
//	cursor.go   steps through the values of one column
//	rows.go     walks the schema (schema.go) for each row, and writes JSON (forms.go, text.go)
//	shard.go    writes the members of a tar shard
//
// Invariants:
//
//   - I1: the output depends only on the file's bytes and the selected columns, so that an import can
//     convert a file twice, and can compare the result with an earlier version.
//   - I2: every value of a selected column is written once, or the conversion fails. The levels of all
//     columns must agree, and each column must end with its row group.
//   - I3: a conversion holds the footer, one row, readBytes of the file, and a page and the
//     dictionary of each column. Nothing else grows with the file or its row groups.
//   - I4: a panic of parquet-go becomes an error.
//
// A page without a checksum may be damaged and still well-formed, as after a flipped bit in a value.
// That cannot be noticed.
package parquet
