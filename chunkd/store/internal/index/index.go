package index

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/cockroachdb/pebble/v2"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/device"
	"strake/chunkd/store/internal/pebblefs"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/vfs"
)

// Index stores a device's records in Pebble. It holds no payloads.
//
// Pebble never sees a failed write (see device.FS). On other errors, such as corruption during a
// compaction, it retries forever, panics, or calls Fatalf and expects no return. Each of these
// fails the device, and Commit checks the device before it reports a batch as durable.
type Index struct {
	Db  Engine
	dev *device.Device
}

// Version is the format version of the index's own files. An older Pebble cannot read the format that a newer one
// writes.
const Version = int(indexFormat)

// indexFormat is pinned: Pebble upgrades a store irreversibly when it opens it with a
// newer format, which would prevent a downgrade. CheckLogs depends on it too.
const indexFormat = pebble.FormatValueSeparation

const (
	memTableBytes = 4 << 20
	// MemTablesBytes is the size of the active memtable plus the spare one that Pebble keeps. Pebble counts both
	// against its cache.
	MemTablesBytes = 2 * memTableBytes
	// indexSyncBytes is how much of a table is written back in one dispatch slot.
	indexSyncBytes = 64 << 10
)

// Config configures Open.
type Config struct {
	Engine     func(fsys vfs.FS, dir string) (Engine, error) // nil means Pebble
	Logger     *slog.Logger
	OpenFiles  int   // limit of open tables
	CacheBytes int64 // for blocks of tables
}

// Open opens the index in fsys. It creates one only if fresh is set.
func Open(fsys vfs.FS, dev *device.Device, o *Config, fresh bool) (*Index, error) {
	if o.Engine != nil {
		db, err := o.Engine(fsys, device.IndexDir)
		return &Index{Db: db, dev: dev}, err
	}
	db, err := openPebbles(fsys, dev, o, fresh)
	if err != nil {
		return nil, err
	}
	return &Index{Db: PebbleEngine{db}, dev: dev}, nil
}

// openPebbles opens Pebble. It closes and reopens a new database.
func openPebbles(fsys vfs.FS, dev *device.Device, o *Config, fresh bool) (*pebble.DB, error) {
	opts := indexOptions(fsys, dev, o)
	opts.MaxOpenFiles = o.OpenFiles
	opts.ErrorIfNotExists = !fresh
	defer func() {
		if dev.Err() == nil { // otherwise Pebble may still be using the cache
			opts.Cache.Unref()
		}
	}()
	db, err := openPebble(opts, dev)
	if err == nil && fresh {
		// A new database starts its first log before it raises its format. That log lacks the sync
		// offsets that distinguish corruption from a torn tail. The second log has them.
		if err = db.Close(); err == nil {
			db, err = openPebble(opts, dev)
		}
	}
	return db, err
}

// openPebble returns early if the device fails. If Pebble still opens, it is closed in the background.
func openPebble(opts *pebble.Options, dev *device.Device) (*pebble.DB, error) {
	// A failed Open leaks the goroutine of Pebble's default scheduler. That goroutine only polls
	// for a higher compaction concurrency, which is always one here. This is the same scheduler
	// without the goroutine. Each Open needs its own.
	opts = opts.Clone()
	opts.Experimental.CompactionScheduler = pebble.NewConcurrencyLimitSchedulerWithNoPeriodicGrantingForTest()
	var db *pebble.DB
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer func() {
			if r := recover(); r != nil {
				err = dev.Fail(fmt.Errorf("open index: %v", r))
			}
		}()
		db, err = pebble.Open("", opts)
	}()
	select {
	case <-done:
	case <-dev.Failed:
	}
	if dead := dev.Err(); dead != nil {
		go func() {
			<-done
			if db != nil {
				closeQuietly(PebbleEngine{db})
			}
		}()
		return nil, dead
	}
	return db, err
}

func indexOptions(fsys vfs.FS, dev *device.Device, o *Config) *pebble.Options {
	return &pebble.Options{
		FS:                    pebblefs.New(fsys, device.IndexDir),
		Cache:                 pebble.NewCache(o.CacheBytes + MemTablesBytes),
		MemTableSize:          memTableBytes,
		FormatMajorVersion:    indexFormat,
		Logger:                pebbleLogger{dev, o.Logger},
		L0CompactionThreshold: 4,
		BytesPerSync:          indexSyncBytes,
		// Pebble collects statistics in a goroutine that outlives a failed Open, and then panics. Without
		// statistics, ordinary compactions reclaim the space of deleted shards.
		DisableTableStats: true,
		EventListener: &pebble.EventListener{
			BackgroundError: func(err error) { _ = dev.Fail(fmt.Errorf("index: %w", err)) },
		},
	}
}

// Close releases the index. After a failure it does not wait.
func (x *Index) Close() error {
	if x.dev.Err() != nil {
		go closeQuietly(x.Db)
		return nil
	}
	return errors.Join(x.Db.Close(), x.dev.Err())
}

// closeQuietly closes the engine of a failed device, ignoring errors and panics.
func closeQuietly(db Engine) {
	defer func() { _ = recover() }()
	_ = db.Close()
}

// NewBatch starts a batch for Commit.
func (x *Index) NewBatch() *pebble.Batch { return x.Db.NewBatch() }

// Commit applies a batch durably.
func (x *Index) Commit(b *pebble.Batch) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = x.dev.Fail(fmt.Errorf("write index: %v", r))
		}
	}()
	if err := x.dev.Err(); err != nil {
		return err
	}
	if err := x.Db.Commit(b); err != nil {
		return x.dev.Fail(err)
	}
	if err := x.dev.Err(); err != nil {
		return err
	}
	return b.Close()
}

// Get reads one value; ok is false when there is none.
func (x *Index) Get(key []byte) (value []byte, ok bool, err error) {
	if err := x.dev.Err(); err != nil {
		return nil, false, err
	}
	v, closer, err := x.Db.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, errs.As(err, errs.Corrupt, "read index")
	}
	return append([]byte(nil), v...), true, closer.Close()
}

// KeysOf returns an iterator over a shard's keys of a kind. The caller closes it.
func (x *Index) KeysOf(kind byte, k layout.ShardKey) (Iterator, error) {
	return x.iter(format.AppendShardKey(nil, kind, k), format.AppendKeysEnd(nil, kind, k))
}

// KeysOfKind returns an iterator over all keys of a kind.
func (x *Index) KeysOfKind(kind byte) (Iterator, error) {
	return x.iter([]byte{kind}, []byte{kind + 1})
}

// CheckKinds refuses an index with records of a kind that this program does not know.
func (x *Index) CheckKinds() error {
	it, err := x.iter([]byte{0}, []byte{0xff, 0xff})
	if err != nil {
		return err
	}
	defer it.Close()
	for ok := it.First(); ok; ok = it.SeekGE([]byte{it.Key()[0] + 1}) {
		if kind := it.Key()[0]; strings.IndexByte(format.Kinds, kind) < 0 {
			return errs.New(errs.Version, "read index", "it has records of kind %q, which this program does not know", kind).
				WithHint("start the version of the program that wrote it")
		}
	}
	return errs.As(it.Error(), errs.Corrupt, "read index")
}

func (x *Index) iter(lower, upper []byte) (Iterator, error) {
	if err := x.dev.Err(); err != nil {
		return nil, err
	}
	it, err := x.Db.NewIter(lower, upper)
	if err != nil {
		return nil, errs.As(err, errs.Corrupt, "read index")
	}
	return it, nil
}

// Each visits all records of an iterator in order and closes it. If the index is unreadable, Each returns Corrupt.
// The caller must then treat unvisited records as unknown, not as absent.
func Each(it Iterator, visit func(key, value []byte) error) (err error) {
	defer func() {
		if e := it.Close(); e != nil && err == nil {
			err = errs.As(e, errs.Corrupt, "read index")
		}
	}()
	for ok := it.First(); ok; ok = it.Next() {
		v, err := it.ValueAndErr()
		if err != nil {
			return errs.As(err, errs.Corrupt, "read index")
		}
		if err := visit(it.Key(), v); err != nil {
			return err
		}
	}
	return nil
}

// StripesOf visits a shard's stripe records in order of (offset, seq).
func (x *Index) StripesOf(k layout.ShardKey, visit func(offset layout.ShardOffset, seq layout.Seq, value []byte) error) error {
	it, err := x.KeysOf(format.KindStripe, k)
	if err != nil {
		return err
	}
	return Each(it, func(key, value []byte) error {
		_, offset, seq, ok := format.DecodeStripeKey(key)
		if !ok {
			return errs.New(errs.Corrupt, "read index", "stripe key %x", key)
		}
		return visit(offset, seq, value)
	})
}

// DoubtsOf visits a shard's doubts: stripes that were durable, but whose log records were damaged.
func (x *Index) DoubtsOf(key layout.ShardKey, visit func(offset layout.ShardOffset, seq layout.Seq, unit uint32) error) error {
	it, err := x.KeysOf(format.KindDoubt, key)
	if err != nil {
		return err
	}
	return Each(it, func(k, value []byte) error {
		_, offset, seq, ok := format.DecodeStripeKey(k)
		unit, err := format.DecodeDoubt(value)
		if !ok || err != nil {
			return errs.New(errs.Corrupt, "read index", "a damage record of shard %v is corrupt", key)
		}
		return visit(offset, seq, unit)
	})
}

// Doubtful is the error for a stripe that DoubtsOf visits.
func Doubtful(key layout.ShardKey, seq layout.Seq) error {
	return errs.New(errs.Corrupt, "", "stripe %d of shard %v was durable here and is damaged", seq, key)
}

// pebbleLogger forwards Pebble's errors to the store's logger.
type pebbleLogger struct {
	dev    *device.Device
	logger *slog.Logger
}

func (l pebbleLogger) Infof(string, ...any) {}

func (l pebbleLogger) Errorf(format string, args ...any) {
	l.logger.Warn("index reports an error", "err", fmt.Sprintf(format, args...))
}

// Fatalf fails the device instead of exiting. See Index.
func (l pebbleLogger) Fatalf(format string, args ...any) {
	_ = l.dev.Fail(fmt.Errorf("index: "+format, args...))
}
