package hardware

import (
	"strings"
	"sync/atomic"
	"time"

	"strake/internal/vfs"
)

// DriveModel describes a drive. The zero value takes no time.
type DriveModel struct {
	Read, Write Rate
	// Latency is added to each read and write, and SyncTime is the duration of a sync.
	Latency, SyncTime time.Duration
}

// Drive is a chunk server's file system with the timing of a model. It is safe for concurrent use.
type Drive struct {
	vfs.FS
	model    atomic.Pointer[DriveModel]
	transfer timeline
}

// NewDrive returns a drive that keeps its files in fs.
func NewDrive(fs vfs.FS, model DriveModel) *Drive {
	d := &Drive{FS: fs}
	d.SetModel(model)
	return d
}

// SetModel changes the timing of later requests.
func (d *Drive) SetModel(model DriveModel) { d.model.Store(&model) }

// Create implements vfs.FS.
func (d *Drive) Create(path string) (vfs.File, error) { return d.open(path, d.FS.Create) }

// Open implements vfs.FS.
func (d *Drive) Open(path string) (vfs.File, error) { return d.open(path, d.FS.Open) }

// OpenRead implements vfs.FS.
func (d *Drive) OpenRead(path string) (vfs.File, error) { return d.open(path, d.FS.OpenRead) }

func (d *Drive) open(path string, open func(string) (vfs.File, error)) (vfs.File, error) {
	f, err := open(path)
	if err != nil || !strings.HasPrefix(path, "shards/") {
		return f, err
	}
	return shardFile{f, d}, nil
}

// shardFile delays the three calls that a store makes on the file of a shard.
type shardFile struct {
	vfs.File
	drive *Drive
}

func (f shardFile) ReadDirect(p []byte, off int64) (int, error) {
	model := f.drive.model.Load()
	time.Sleep(f.drive.transfer.reserve(model.Read.timeFor(len(p))) + model.Latency)
	return f.File.ReadDirect(p, off)
}

func (f shardFile) WriteDirect(p []byte, off int64, durable bool) (int, error) {
	model := f.drive.model.Load()
	time.Sleep(f.drive.transfer.reserve(model.Write.timeFor(len(p))) + model.Latency)
	if durable {
		time.Sleep(model.SyncTime)
	}
	return f.File.WriteDirect(p, off, durable)
}

func (f shardFile) Sync() error {
	time.Sleep(f.drive.model.Load().SyncTime)
	return f.File.Sync()
}
