package vfs

import (
	"io/fs"
	"unsafe"
)

// FS is a file system below one root; paths are slash-separated and relative to
// it; one that leaves the root fails with errs.InvalidArgument. All methods are
// safe for concurrent use. Errors satisfy errors.Is for
// fs.ErrNotExist, fs.ErrExist and syscall.ENOSPC where they apply.
type FS interface {
	// Create creates an empty file for reading and writing. It fails with fs.ErrExist if the name exists. The new
	// name is durable only after SyncDir of its directory.
	Create(path string) (File, error)
	// Open opens an existing file for reading and writing.
	Open(path string) (File, error)
	// OpenRead opens an existing file for reading only.
	OpenRead(path string) (File, error)
	// Remove unlinks a file or an empty directory. An open File stays usable.
	Remove(path string) error
	// Rename atomically moves a file within the file system, replacing any existing one. It refuses a directory
	// with EISDIR.
	Rename(from, to string) error
	// Link gives a file a second name.
	Link(from, to string) error
	// MkdirAll creates a directory and its parents.
	MkdirAll(path string) error
	// List returns the names in a directory, sorted.
	List(path string) ([]string, error)
	// Stat returns a file's size and type.
	Stat(path string) (fs.FileInfo, error)
	// SyncDir makes the creations, renames and removals in a directory durable.
	SyncDir(path string) error
	// Lock takes an exclusive lock on a path, until the lock is closed or the process exits. It fails at once with
	// errs.Busy if the lock is held. It creates an empty file if there is none, and never removes it.
	Lock(path string) (Lock, error)
	// Usage returns the capacity and free bytes of the underlying device.
	Usage() (Usage, error)
}

// DirectAlign is the alignment of direct I/O, in bytes. Memory that is not aligned costs a
// copy. Some devices take smaller offsets and lengths: see File.Sector.
const DirectAlign = 4096

// AlignedBytes returns n bytes of memory that begin at a multiple of DirectAlign.
func AlignedBytes(n int) []byte {
	b := make([]byte, n+DirectAlign)
	skip := -uintptr(unsafe.Pointer(unsafe.SliceData(b))) % DirectAlign
	return b[skip : int(skip)+n : int(skip)+n]
}

// Lock is a held lock.
type Lock interface {
	// Close releases the lock.
	Close() error
}

// Usage is the capacity and free space of a file system's device, in bytes.
type Usage struct {
	Total, Free uint64
}

// File is an open file. Methods are safe for concurrent use, except that Close must come last. Offsets and lengths
// are in bytes. A write never extends the file beyond the bytes that it wrote. A read past the end returns the
// available bytes and io.EOF.
type File interface {
	// ReadAt is io.ReaderAt.
	ReadAt(p []byte, off int64) (int, error)
	// WriteAt is io.WriterAt; a gap before off reads as zeros.
	WriteAt(p []byte, off int64) (int, error)
	// ReadvAt fills the buffers in order, starting at off, in one system call if the platform allows. It reads
	// fewer bytes only at the end of the file, and then returns io.EOF.
	ReadvAt(bufs [][]byte, off int64) (int, error)
	// WritevAt writes the buffers one after another at off.
	WritevAt(bufs [][]byte, off int64) (int, error)
	// ReadDirect is ReadAt for callers that need to see what the device holds, or that read the bytes only once.
	// It bypasses the page cache under the same conditions as WriteDirect. It sees unsynced writes.
	ReadDirect(p []byte, off int64) (int, error)
	// WriteDirect is WriteAt for bytes that will not be read soon. It sends them to the device at once. It
	// bypasses the page cache if the platform and the file system support that, and off and len(p) are
	// multiples of Sector. If durable is set, a successful return means that the bytes and the resulting file
	// length are durable, and an error must be treated like a failed Sync.
	WriteDirect(p []byte, off int64, durable bool) (int, error)
	// Sector returns the alignment in bytes that a WriteDirect's offset and length need in order to bypass the
	// page cache. It is a power of two from 512 to DirectAlign. Even if it is interrupted, a write changes no byte
	// of a sector that it does not cover.
	Sector() int64
	// Sync makes the file's data and length durable (fdatasync is enough). After
	// an error the file's un-synced content is unknown: the caller must stop.
	Sync() error
	// StartWriteback asks the device to begin writing a range that was written,
	// without waiting and without any promise of durability.
	StartWriteback(off, n int64) error
	// Truncate sets the length. It discards any bytes beyond it, and extends the file with zeros.
	Truncate(size int64) error
	// PunchHole frees a range, which then reads as zeros. The length stays.
	PunchHole(off, n int64) error
	// Size returns the length in bytes.
	Size() (int64, error)
	// Named reports whether a newly started process would find this file at the path it was opened with. It
	// returns false if the file or the root was removed, renamed or replaced.
	Named() (bool, error)
	// Fd returns the descriptor, for calls such as sendfile. ok is false if there is none, as for in-memory,
	// shaped or fault-injecting files. The caller must then read and copy.
	Fd() (fd uintptr, ok bool)
	// Close releases the file. It does not sync.
	Close() error
}
