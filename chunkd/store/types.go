package store

import (
	"log/slog"
	"time"

	"strake/chunkd/readcache"
	"strake/chunkd/store/internal/applog"
	"strake/chunkd/store/internal/datafile"
	"strake/chunkd/store/internal/device"
	"strake/chunkd/store/internal/index"
	"strake/internal/cpuyield"
	"strake/internal/layout"
	"strake/internal/vfs"
	"strake/proto/frame"
)

// Options are the properties of a store; the zero value takes the defaults.
type Options struct {
	Logger           *slog.Logger      // nil means no log lines
	LogBytes         int64             // size limit of the log of small appends; default 32 MiB
	SmallAppend      int               // payloads up to this many bytes go to the log; default 64 KiB
	HeaderCacheBytes int64             // size limit of the checksum cache; default 8 MiB
	IndexCacheBytes  int64             // size limit of the index's block cache; default 8 MiB
	Cache            *readcache.Cache  // cache of hot data, shared by a server's stores; nil means none
	Queue            Queue             // schedules the store's own writes; nil means that they run immediately
	Yield            *cpuyield.Yielder // while Yield.Asked, removed files are freed in steps; may be nil
	// FlushEarly reports whether to flush the drive's write cache after every few writes. Many drives serve no
	// reads during a flush, which takes tens of milliseconds if the cache is full. It may be nil.
	FlushEarly func() bool
	// BlockHashes reports whether the store may begin to store block hashes, after which older
	// programs refuse the device. It may be nil. A device that has hashes always stores them.
	BlockHashes func() bool
	// Registered is the incarnation that the cell has on record. Open chooses a higher one.
	Registered layout.Incarnation
	// OpenFiles is how many file descriptors the store should stay within, at least
	// LeastFiles; 0 means MostFiles.
	OpenFiles int
	// ReserveBytes bounds the file that is released when the disk is full; default 16 MiB.
	ReserveBytes int64
	// Engine opens the index in a folder; nil means Pebble.
	Engine func(fsys vfs.FS, dir string) (Engine, error)
	// Clock is used only by a planted bug (byclock.go). The store otherwise reads no clock.
	Clock func() time.Duration
}

type (
	// Queue is the device's scheduler for the store's own writes: log, index and moves.
	Queue = device.Queue
	// Turns dispatches the pieces of a large unit to the device.
	Turns = datafile.Turns
	// Trial is a temporary file for measuring the device.
	Trial = device.Trial
	// Engine is the ordered map that holds the index. Tests may replace Pebble with their own.
	Engine = index.Engine
	// Iterator iterates over an Engine's keys.
	Iterator = index.Iterator
)

// IndexVersion is the format version of the index's files.
const IndexVersion = index.Version

// ShardSpec describes a shard to create.
type ShardSpec struct {
	Key        layout.ShardKey
	Generation layout.Generation
	Cell       layout.CellID
	Volume     layout.VolumeID
	Epoch      layout.Epoch // the epoch that allocated the segment; lower ones are rejected
	Geometry   layout.Geometry
	Length     layout.ShardOffset // a multiple of BlockSize, at most MaxShardLength
	Map        bool
	Purpose    layout.Purpose // determines how much of the reserve it may use; not stored
}

// Append is one unit and its stripe header. Header and Payload are not kept.
type Append struct {
	Ref     frame.ShardRef
	Epoch   layout.Epoch
	Header  []byte // one encoded stripe header
	Payload []byte // the unit
	// Sums are the checksums of Payload's blocks. A caller can compute them cheaply on receipt,
	// while the bytes are in the CPU cache. If Sums is nil, the store computes them. Either way
	// they are compared with the header's.
	Sums []uint32
	// Hashes are the hashes of Payload's blocks; like Sums, they are optional. If Digest is not 0, the
	// digest of the hashes must equal it.
	Hashes  []uint32
	Digest  uint32
	Turns   Turns // the device's scheduler, for a large unit; nil means that it is written at once
	Durable bool  // return only when the unit is durable
	// Flow identifies the tenant and class. A flow's syncs bypass the log while it has a backlog from other
	// flows.
	Flow uint64
}

// Fenced is one stripe of a fenced shard's list.
type Fenced struct {
	Seq    layout.Seq
	Header []byte // encoded; empty when it can't be read
	Err    error  // nil if the stripe is durable and verified; otherwise its state is unknown
}

// State is a shard's state.
type State uint8

// States of a shard.
const (
	StateOpen       State = 1 // takes appends
	StateFenced     State = 2 // under recovery: takes no appends
	StateFinalized  State = 3 // immutable, a source for rebuild
	StateIncomplete State = 4 // its list does not match the seal: to be rebuilt
)

// String returns the state's name in the protocol and on the command line.
func (s State) String() string {
	return [...]string{"none", "open", "fenced", "finalized", "incomplete"}[s]
}

// Stat describes a shard and how much it stores.
type Stat struct {
	Ref      frame.ShardRef
	Volume   layout.VolumeID
	Epoch    layout.Epoch // the epoch that allocated the shard
	Fence    layout.Epoch // lower epochs are refused; 0 means not fenced
	Geometry layout.Geometry
	Length   layout.ShardOffset // reserved length; once finalized, the end of the last unit
	Stored   int64              // bytes of durable units
	Stripes  uint32             // number of durable stripes
	State    State
	Map      bool
}

// Usage is a device's space usage, in bytes.
type Usage struct {
	Total    uint64
	Stored   uint64 // in durable units, except those still in the log
	Reserved uint64 // reserved for shards, including Stored
	Other    uint64 // all other used space: logs, index, unsynced units, unrelated files
	Free     uint64 // for new shards of clients' data, after the reserve
	Shards   uint64
}

// Counters holds the store's device I/O counters since Open.
type Counters struct {
	DataBytes, LogBytes, IndexBytes uint64 // written
	ReadBytes                       uint64
	Fsyncs                          uint64
	Copies                          uint64 // payloads copied in memory; each is copied once, into its log record
	CopiedBytes                     uint64 // bytes of those payloads, and of records copied into log batches
	CacheHitBytes, CacheMissBytes   uint64 // looked up in the read cache
}

const (
	// fixedFiles are the descriptors that a store always needs: its directory and lock,
	// the log files (two each, for direct I/O), the index's log and manifest, and trial files.
	fixedFiles = 2*applog.FileCount + 16
	// maxIndexFiles bounds the open tables of the index.
	maxIndexFiles = 256

	// LeastFiles is the fewest file descriptors that a store works with.
	LeastFiles = fixedFiles + 16
	// MostFiles is the default. Descriptors beyond it all go to data files.
	MostFiles = fixedFiles + maxIndexFiles + 2*datafile.MaxOpen
)

// divideFiles divides a store's descriptors between index tables and data files. A data
// file takes two.
func divideFiles(limit int) (index, data int) {
	if limit == 0 {
		limit = MostFiles
	}
	spare := min(max(limit, LeastFiles), MostFiles) - fixedFiles
	index = spare * maxIndexFiles / (MostFiles - fixedFiles)
	return index, (max(limit, LeastFiles) - fixedFiles - index) / 2
}

// ShardDir is the directory of a device that holds its shard files.
const ShardDir = device.ShardDir
