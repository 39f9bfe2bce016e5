// Package hostio opens what an operator names as the source or target of a copy: files,
// directories, symbolic links, block and character devices, FIFOs, standard input and
// output, and inherited descriptors (/dev/fd/N). It knows nothing of volumes.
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
