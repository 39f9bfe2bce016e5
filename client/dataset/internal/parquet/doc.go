// Package parquet converts the rows of a Parquet file to JSON Lines, or to a WebDataset shard if
// they have binary values. docs/guides/parquet.md specifies the form of each type.
//
// The library parquet-go decodes the footer and the pages. This package decides what to read,
// assembles rows from the columns' values and levels, and writes them:
//
//	fetch.go    reads the column chunks (rowgroups.go), in few and large requests
//	pages.go    checks each page before parquet-go allocates memory for it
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
// I1 and I2 assume that the pages are intact or have checksums. If damage leaves a page with fewer numbers
// than its levels call for, parquet-go fills in the rest from its buffer, and does not report that.
package parquet
