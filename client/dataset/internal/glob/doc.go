// Package glob matches the patterns that select a dataset's files for reading. They are those of a
// shell: *, ? and [a-z] within a name, ** for any number of directories, and {a,b} and {000..127}.
// [Exclusions] are the patterns by which an import leaves files out.
package glob
