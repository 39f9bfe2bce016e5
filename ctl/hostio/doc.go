// Package hostio opens what an operator names as the source or target of a copy: files,
// directories, symbolic links, block and character devices, FIFOs, standard input and
// output, and inherited descriptors (/dev/fd/N).
//
// [Import] and [Export] copy between those and volumes. Both keep thin data thin: holes are neither read nor stored,
// so a copy takes time and space in proportion to its data. They print nothing and handle no signals.
//
// I1. Opening checks everything that can be known in advance and changes no existing data.
//
// I2. Every call that takes a context returns when the context ends, even while the
// kernel blocks in open, read, write or fsync. After that, only Close and Abort may be called.
//
// I3. After Target.Commit returns nil, the data is durable wherever the target supports
// that. A regular file appears under its name only at Commit, unless it cannot be replaced by a rename and
// is overwritten in place.
//
// A Source or Target is used by one goroutine at a time.
package hostio
