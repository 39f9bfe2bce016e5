package disk

import (
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"strings"
	"time"

	"strake/chunkd/format"
	"strake/chunkd/store"
	"strake/internal/layout"
	"strake/internal/vfs"
	"strake/internal/vfs/faultfs"
	"strake/internal/vfs/memfs"
)

const (
	Bytes    = 64 << 20
	indexDir = "index"
	LogDir   = "log"
	minLog   = 256 << 10 // the smallest size of the store's log
)

// Disk is a device's medium: the index's files in one Mem (or the index itself,
// where it is not Pebble), all others in another.
type Disk struct {
	Data, index *memfs.FS
	Ordered     *memoryIndex
	Fault       *faultfs.Fault // wraps Data
}

func newDisk() *Disk {
	d := &Disk{Data: memfs.New(memfs.Options{Capacity: Bytes}), index: memfs.New(memfs.Options{Capacity: Bytes}), Ordered: newMemoryIndex()}
	d.Fault = faultfs.NewFault(d.Data)
	return d
}

// AfterPowerCut returns the disk that a power cut would leave now, and does not change d.
// The index is copied first, so that the data is never older than it.
func (d *Disk) AfterPowerCut(rng *rand.Rand, keepPercent int) *Disk {
	n := &Disk{Ordered: d.Ordered.After(), index: d.index.CrashClone(rand.New(rand.NewPCG(uint64(keepPercent), 3)), keepPercent)}
	n.Data = d.Data.CrashClone(rng, keepPercent)
	n.Fault = faultfs.NewFault(n.Data)
	return n
}

// fs is the disk as a store sees it.
func (d *Disk) fs() vfs.FS { return split{d.Fault, d.index} }

// split sends the index's files to a file system of their own.
type split struct{ data, index vfs.FS }

func (s split) of(path string) vfs.FS {
	if path == indexDir || strings.HasPrefix(path, indexDir+"/") {
		return s.index
	}
	return s.data
}

func (s split) Create(p string) (vfs.File, error)   { return s.of(p).Create(p) }
func (s split) Open(p string) (vfs.File, error)     { return s.of(p).Open(p) }
func (s split) OpenRead(p string) (vfs.File, error) { return s.of(p).OpenRead(p) }
func (s split) Remove(p string) error               { return s.of(p).Remove(p) }
func (s split) Rename(from, to string) error        { return s.of(from).Rename(from, to) }
func (s split) Link(from, to string) error          { return s.of(from).Link(from, to) }
func (s split) MkdirAll(p string) error             { return s.of(p).MkdirAll(p) }
func (s split) List(p string) ([]string, error)     { return s.of(p).List(p) }
func (s split) Stat(p string) (fs.FileInfo, error)  { return s.of(p).Stat(p) }
func (s split) Lock(p string) (vfs.Lock, error)     { return s.of(p).Lock(p) }
func (s split) Usage() (vfs.Usage, error)           { return s.data.Usage() }

// SyncDir syncs the root in both.
func (s split) SyncDir(p string) error {
	if p == "." {
		if err := s.index.SyncDir(p); err != nil {
			return err
		}
	}
	return s.of(p).SyncDir(p)
}

// Factory creates formatted disks. It caches them, because formatting is expensive. It is not safe for concurrent use.
type Factory struct{ disks map[diskKey]*Disk }

type diskKey struct {
	server int
	stores Kind
}

// Kind is how a seed's stores are set up.
type Kind struct {
	Mode   Mode
	Pebble bool // use Pebble for the index, instead of e2e/sim/disk
	Hashes bool // the stores keep block hashes
}

// Mode is how stores treat small appends.
type Mode uint8

const (
	ModeData  Mode = iota // no log: all units go to the data files
	modeLog               // a log that hardly ever fills, written in short pieces
	modeMover             // the smallest log: it is emptied all the time
	Modes
)

// Open opens a disk's store.
func (k Kind) Open(d *Disk, clock func() time.Duration, log *slog.Logger) (*store.Store, error) {
	o := store.Options{LogBytes: minLog, HeaderCacheBytes: 32 << 10, Clock: clock, Logger: log, BlockHashes: func() bool { return k.Hashes }}
	if !k.Pebble {
		o.Engine = d.Ordered.Open
	}
	switch k.Mode {
	case ModeData:
		o.SmallAppend = 1
	case modeLog:
		o.LogBytes, o.Queue = 3*minLog, shortPieces{}
	}
	return store.Open(d.fs(), format.Superblock{}, o)
}

// shortPieces is a queue that splits writes into short pieces, as on a device that serves inference, but
// never waits.
type shortPieces struct{}

func (shortPieces) Piece() int              { return 2 * layout.BlockSize }
func (shortPieces) Turn(_ int, work func()) { work() }

// CellID is the cell for which disks are formatted.
const CellID layout.CellID = 0xce11

// New returns a fresh disk for a server, which has been opened and closed once.
func (p *Factory) New(server int, stores Kind) (*Disk, error) {
	key := diskKey{server, stores}
	if d := p.disks[key]; d != nil {
		return d.AfterPowerCut(nil, 100), nil
	}
	d := newDisk()
	id := format.Superblock{Cell: CellID, Server: uuidOf(server, 1), UUID: uuidOf(server, 2), LogKey: [16]byte{byte(server), 7}}
	if err := store.Format(d.fs(), id); err != nil {
		return nil, err
	}
	s, err := stores.Open(d, nil, nil)
	if err != nil {
		return nil, err
	}
	if err := s.Close(); err != nil {
		return nil, err
	}
	if p.disks == nil {
		p.disks = map[diskKey]*Disk{}
	}
	p.disks[key] = d.AfterPowerCut(nil, 100)
	return p.disks[key].AfterPowerCut(nil, 100), nil
}

func uuidOf(server int, what byte) (u layout.UUID) {
	u[0], u[1] = byte(server), what
	return u
}

// ShardFile describes a shard's data file.
type ShardFile struct {
	Path  string
	Size  int64
	pages []int64 // offsets of the pages that are not all zeros
}

// ShardFile looks up a shard's data file.
func (d *Disk) ShardFile(key layout.ShardKey, generation layout.Generation) (f ShardFile) {
	f.Path = "shards/" + format.ShardFileName(key, generation)
	file, err := d.Data.OpenRead(f.Path)
	if err != nil {
		return f
	}
	defer file.Close()
	for page := vfs.AlignedBytes(PageSize); ; f.Size += PageSize {
		if n, _ := file.ReadAt(page, f.Size); n < PageSize {
			return f
		}
		if [PageSize]byte(page) != [PageSize]byte{} {
			f.pages = append(f.pages, f.Size)
		}
	}
}

// PageSize is the unit in which a Disk stores files.
const PageSize = 4096

// RandomPage picks a page of a file that is not empty. Most of an open shard is holes, so it
// prefers pages with data; sometimes it picks any, because padding is zeros too.
func (f ShardFile) RandomPage(rng *rand.Rand) int64 {
	if len(f.pages) == 0 || rng.IntN(10) == 0 {
		return rng.Int64N(f.Size/PageSize) * PageSize
	}
	return f.pages[rng.IntN(len(f.pages))]
}
