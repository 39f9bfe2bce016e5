// Package samples writes and reads a dataset's index of samples. client/dataset/FORMAT.md
// specifies the format.
//
// Samples are numbered from 0, in the order of their files and then of their offsets. A run is a
// short sequence of consecutive samples of one file. The index consists of two trees of package index. The
// tree of runs finds a sample by its number, and the tree of files has each file's range of numbers. Opening
// the index reads nothing, and a lookup reads at most one page for each level of a tree.
//
// Invariants:
//
//   - I1: the samples of a run lie in one file, and are encoded relative to that file. A later
//     version therefore copies the runs of an unchanged file without decoding them.
//   - I2: a file has all of its samples in the index, or has none there and a recorded reason.
//   - I3: a sample that the Reader returns lies within the dataset's files.
package samples
