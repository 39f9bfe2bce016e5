package hardware

import (
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"strake/internal/vfs"
)

// DriveModel describes a drive. The zero value takes no time.
type DriveModel struct {
	Read, Write Rate
	// Latency is added to each read and write, and SyncTime is the duration of a sync.
	Latency, SyncTime time.Duration
	Flash             FlashModel
	// AllFiles makes the log and the index take time too. The test must then let fake time pass under a mutex.
	AllFiles bool
}

// Drive is a chunk server's file system with the timing of a model. It is safe for concurrent use.
type Drive struct {
	vfs.FS
	model    atomic.Pointer[DriveModel]
	transfer timeline
	flash    flash

	read, written atomic.Int64 // bytes of the files that take time
	pausedUntil   atomic.Int64 // Unix ns

	mu     sync.Mutex
	inodes map[string]*inode // the shards' files, by path; guarded by mu
}

// inode tracks when the space of a shard's file is freed. Drive.mu guards it.
type inode struct {
	// users counts the open handles, and the file's name until that is removed.
	users int
	// written is the end of the data. A hole beyond it costs nothing to free.
	written int64
}

// NewDrive returns a drive that keeps its files in fs.
func NewDrive(fs vfs.FS, model DriveModel) *Drive {
	d := &Drive{FS: fs, inodes: map[string]*inode{}}
	d.SetModel(model)
	return d
}

// SetModel changes the timing of later requests.
func (d *Drive) SetModel(model DriveModel) { d.model.Store(&model) }

// Pause stalls the drive's transfers and syncs for some time.
func (d *Drive) Pause(length time.Duration) {
	d.pausedUntil.Store(time.Now().Add(d.transfer.reserve(length)).UnixNano())
}

// BytesRead returns how much has been read from shards.
func (d *Drive) BytesRead() int64 { return d.read.Load() }

// BytesWritten returns how much has been written to shards.
func (d *Drive) BytesWritten() int64 { return d.written.Load() }

// TakesTime reports whether the model delays the I/O at or below a path. A store calls it for the path of
// its index.
func (d *Drive) TakesTime(path string) bool {
	return d.model.Load().AllFiles || strings.HasPrefix(path+"/", "shards/")
}

// SyncDir implements vfs.FS.
func (d *Drive) SyncDir(path string) error {
	if d.model.Load().AllFiles {
		d.sync()
	}
	return d.FS.SyncDir(path)
}

// sync waits for the end of a pause, and for the time of a sync.
func (d *Drive) sync() {
	time.Sleep(max(time.Until(time.Unix(0, d.pausedUntil.Load())), 0) + d.model.Load().SyncTime)
}

// Create implements vfs.FS.
func (d *Drive) Create(path string) (vfs.File, error) { return d.open(path, d.FS.Create) }

// Open implements vfs.FS.
func (d *Drive) Open(path string) (vfs.File, error) { return d.open(path, d.FS.Open) }

// OpenRead implements vfs.FS.
func (d *Drive) OpenRead(path string) (vfs.File, error) { return d.open(path, d.FS.OpenRead) }

func (d *Drive) open(path string, open func(string) (vfs.File, error)) (vfs.File, error) {
	f, err := open(path)
	if err != nil || !d.TakesTime(path) {
		return f, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.inodes[path] == nil {
		d.inodes[path] = &inode{users: 1}
	}
	d.inodes[path].users++
	return shardFile{f, d, d.inodes[path]}, nil
}

// Remove implements vfs.FS.
func (d *Drive) Remove(path string) error {
	if err := d.FS.Remove(path); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if node := d.inodes[path]; node != nil {
		delete(d.inodes, path)
		d.release(node)
	}
	return nil
}

// release frees a file when its last user has gone. The caller holds d.mu.
func (d *Drive) release(node *inode) {
	node.users--
	if node.users == 0 {
		d.shrink(node, 0)
	}
}

// shrink discards a file's data beyond a size. The caller holds d.mu.
func (d *Drive) shrink(node *inode, size int64) {
	if size < node.written {
		d.flash.discard(d.model.Load().Flash, node.written-size)
		node.written = size
	}
}

// shardFile models the calls that a store makes on the file of a shard.
type shardFile struct {
	vfs.File
	drive *Drive
	inode *inode
}

func (f shardFile) ReadDirect(p []byte, off int64) (int, error) {
	model := f.drive.model.Load()
	bus := f.drive.transfer.reserve(model.Read.timeFor(len(p)))
	time.Sleep(max(bus, f.drive.flash.read(model.Flash, len(p))) + model.Latency)
	f.drive.read.Add(int64(len(p)))
	return f.File.ReadDirect(p, off)
}

func (f shardFile) WriteDirect(p []byte, off int64, durable bool) (int, error) {
	model := f.drive.model.Load()
	bus := f.drive.transfer.reserve(model.Write.timeFor(len(p)))
	time.Sleep(max(bus, f.drive.flash.write(model.Flash, len(p))) + model.Latency)
	if durable {
		time.Sleep(model.SyncTime)
	}
	f.drive.mu.Lock()
	f.inode.written = max(f.inode.written, off+int64(len(p)))
	f.drive.mu.Unlock()
	f.drive.written.Add(int64(len(p)))
	return f.File.WriteDirect(p, off, durable)
}

func (f shardFile) Sync() error {
	f.drive.sync()
	return f.File.Sync()
}

func (f shardFile) Truncate(size int64) error {
	f.drive.mu.Lock()
	f.drive.shrink(f.inode, size)
	f.drive.mu.Unlock()
	return f.File.Truncate(size)
}

func (f shardFile) Close() error {
	f.drive.mu.Lock()
	f.drive.release(f.inode)
	f.drive.mu.Unlock()
	return f.File.Close()
}
