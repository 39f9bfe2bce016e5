// Package dataset stores a tree of files in a tag, and reads them by number or by name.
//
// A dataset is a plain tar archive, followed by an index and, in the tag's last block, a
// trailer. client/dataset/FORMAT.md specifies the format. [Import] creates a version, and [Open]
// reads one:
//
//	vol, err := cell.OpenSnapshot(ctx, "imagenet@v1")
//	ds, err := dataset.Open(ctx, vol, dataset.Options{Name: "imagenet@v1"})
//	files, err := ds.Files(ctx, []int64{7, 1042, 99})
//	err = ds.ReadFiles(ctx, files, bufs)
//
// [Dataset.FS] offers the same files to code that takes an fs.FS. [Dataset.Samples] reads the
// lines of JSONL and text files, or the samples of tar shards, by number.
//
// Regular files are numbered from 0 in bytewise order of their paths, so the files below a
// directory have consecutive numbers. A Dataset is safe for concurrent use. The package
// uses only the public API of package client, and returns errors of type [client.Error].
package dataset

// The rest of this file is for maintainers, and is not part of the package's documentation.
//
// Invariants of an import:
//
//   - I1: it writes only to a volume that is empty or has a dataset's trailer.
//   - I2: it skips a write only after it has read the same bytes from the volume, or has
//     compared the volume with the base. The previous index says where a file goes, never
//     whether it has changed.
//   - I3: every prefix of its writes leaves a volume that the next import can continue.
//   - I4: it creates the tag last, while it holds the volume's lease.
//   - I5: a file's samples come from the bytes that it stores, or from the index of the base that
//     the file itself comes from. The volume's previous index of samples is never read.
//   - I6: it goes on after it has refused a file, to find the others, and then fails before it writes
//     the index.
