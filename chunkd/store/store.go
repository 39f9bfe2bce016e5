package store

import (
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/applog"
	"strake/chunkd/store/internal/datafile"
	"strake/chunkd/store/internal/device"
	"strake/chunkd/store/internal/index"
	"strake/chunkd/store/internal/shardread"
	"strake/chunkd/store/internal/shardtable"
	"strake/internal/bufpool"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/vfs"
)

// Store is the store of one device. All methods are safe for concurrent use,
// except that Close must come last.
type Store struct {
	opts    Options
	logger  *slog.Logger
	dev     *device.Device
	data    *device.FS // data files, superblock, reserve
	lock    vfs.Lock
	index   *index.Index
	log     *applog.Log
	table   *shardtable.Table
	files   *datafile.Cache
	reader  *shardread.Reader
	pool    applog.Pool
	runBufs *bufpool.List[[]byte] // a pointer, or its timer would keep a closed store alive
	ballast *device.Ballast
	deleted *reclaimQueue // the files of deleted shards

	creating [64]shardtable.SyncLock // by key; see Create
	quiet    lastAppends             // see byclock.go
	trials   sync.Mutex              // see NewTrial
	// truncated holds the frame.ShardRef of each unfinalized shard whose data file Open found too short. The
	// file's size does not show that for long, because the next write extends it.
	truncated sync.Map

	superMu sync.Mutex // serializes superblock writes; held across the I/O
	super   atomic.Pointer[format.Superblock]
	pending atomic.Int64 // bytes of records that wait for a sync

	wake   chan struct{} // asks the mover for a move; capacity 1
	stop   chan struct{}
	done   sync.WaitGroup // the mover and deleted.Run
	moveMu sync.Mutex     // one move at a time
}

// Superblock returns the device's identity.
func (s *Store) Superblock() format.Superblock { return *s.super.Load() }

// Incarnation returns the store's incarnation, which every Open raises.
func (s *Store) Incarnation() layout.Incarnation { return s.super.Load().Incarnation }

// SetDevice durably records the ID that the metadata service assigned to the device. The service
// assigns a new ID if it was restored from a backup that is older than the device.
func (s *Store) SetDevice(id layout.DeviceID) error { return s.SetOwner(s.Superblock().Server, id) }

// SetOwner is like SetDevice, but also records the device's server, which changes when the
// drive is moved.
func (s *Store) SetOwner(server layout.UUID, id layout.DeviceID) error {
	err := s.changeSuperblock(func(sb *format.Superblock) { sb.Device, sb.Server = id, server })
	return device.Wrap(err, "set device")
}

// changeSuperblock durably applies a change, unless the superblock already has it.
func (s *Store) changeSuperblock(change func(*format.Superblock)) error {
	s.superMu.Lock()
	defer s.superMu.Unlock()
	sb := s.Superblock()
	change(&sb)
	if sb == s.Superblock() {
		return nil
	}
	if err := device.WriteSuperblock(s.data, sb); err != nil {
		return err
	}
	sb.Write++
	s.super.Store(&sb)
	return nil
}

// Failed returns a channel that is closed when the device fails (I10 in doc.go). Later calls return
// Unavailable.
func (s *Store) Failed() <-chan struct{} { return s.dev.Failed }

// Refuse takes the device out of service as if it had failed. It is used when a later incarnation
// of the device is registered, so that replies from this one could be wrong.
func (s *Store) Refuse(why error) { s.dev.Refuse(why) }

// Err returns the reason why the device failed, or nil.
func (s *Store) Err() error { return s.dev.Err() }

// Counters returns the device's I/O counters since Open.
func (s *Store) Counters() Counters {
	d := s.dev
	return Counters{
		DataBytes: d.Written[device.DataTraffic].Load(), LogBytes: d.Written[device.LogTraffic].Load(),
		IndexBytes: d.Written[device.IndexTraffic].Load(), ReadBytes: d.Read.Load(), Fsyncs: d.Syncs.Load(), Copies: d.Copies.Load(), CopiedBytes: d.Copied.Load(),
		CacheHitBytes: s.reader.Counters.Hit.Load(), CacheMissBytes: s.reader.Counters.Missed.Load(),
	}
}

// Close makes everything durable, empties the log and releases the device. It returns the first
// error, but releases the device regardless.
func (s *Store) Close() error {
	err := s.syncAll()
	close(s.stop)
	s.done.Wait()
	if err == nil {
		err = s.moveAll()
	}
	if errs.KindOf(device.Wrap(err, "")) == errs.NoSpace {
		err = nil // the log is durable; the next Open moves it
	}
	if e := s.index.Close(); err == nil {
		err = e
	}
	if err == nil {
		err = s.dev.Err()
	}
	s.dev.Close()
	s.files.Close()
	s.log.Close()
	if e := s.lock.Close(); err == nil {
		err = e
	}
	return device.Wrap(err, "close device")
}

// syncAll syncs every shard.
func (s *Store) syncAll() error {
	for _, sh := range s.table.PinAll() {
		err := s.syncShards([]*shardtable.Shard{sh})
		s.table.Unpin(sh)
		if err != nil && errs.KindOf(err) != errs.NotHere {
			return err
		}
	}
	return nil
}

// commit makes a batch durable. It adds the log's marks, from which a later replay learns up to
// which LSN the log is known to have been durable.
func (s *Store) commit(b *pebble.Batch) error { return s.commitMark(b, false, s.Incarnation()) }

func (s *Store) commitMark(b *pebble.Batch, move bool, inc layout.Incarnation) error {
	m := format.Mark{UUID: s.Superblock().UUID, Incarnation: inc}
	m.Freed, m.Durable = s.log.Marks()
	if err := b.Set(format.AppendMarkKey(nil, move), m.AppendTo(nil), nil); err != nil {
		return err
	}
	return s.index.Commit(b)
}
