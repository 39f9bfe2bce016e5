// Package index encodes and reads a dataset's index and trailer. client/dataset/FORMAT.md
// specifies the format.
//
// An index is an array of fixed-size pages that holds two immutable B+ trees: one of
// the regular files, and one of the directories and symbolic links. Each tree finds a
// record by key and by number, which is the record's position in key order.
// Package samples keeps two more trees in smaller pages, and encodes their values itself.
//
// Invariants:
//
//   - I1: a page is used only after its checksum, position and structure were checked.
//   - I2: a child's level is one below its parent's, so every descent ends.
//   - I3: a decoded page never changes. A Reader locks only its cache, and never during I/O.
package index
