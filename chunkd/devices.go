package chunkd

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"strake/chunkd/calibrate"
	"strake/chunkd/format"
	"strake/chunkd/sched"
	"strake/chunkd/sched/mclock"
	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/internal/version"
	"strake/internal/vfs"
)

// lockFile is the store's lock file. It is also held while a superblock is read and while a directory is
// formatted, so that two processes cannot both format the same directory.
const lockFile = "LOCK"

// device is one directory and, once it is open, its store.
type device struct {
	dir   string
	fs    vfs.FS
	super format.Superblock // as found; zero means not formatted
	store *store.Store
	sched sched.Scheduler // set when the store is opened
	// closeStore closes the store once. The store stays set: a measurement may still be using it.
	closeStore func() error

	unhashed atomic.Uint64 // number of shards without block hashes, as counted by the scrub

	// These fields are set when the superblock is read.
	absolute, resolved string // its path, before and after following symbolic links
	metas              []string
	restored           uint64
	level              version.Level

	// These fields are set before the store is opened.
	capacity int64
	depth    int
	disk     calibrate.Disk // unknown for an emulated device
	engine   *vfs.Engine
	sizes    sizedDevice

	// These fields come from the metadata leader.
	registered layout.Incarnation // the incarnation registered before this start
	id         layout.DeviceID    // 0 until this start is registered

	measuring task.BoundedCall
	usage     atomic.Pointer[store.Usage] // latest measurement
	condition condition
}

func (d *device) formatted() bool { return d.super.UUID != layout.UUID{} }

// identity is the cell and the server that the process runs as.
type identity struct {
	cell   layout.CellID
	server layout.UUID
}

// broken is a directory that the server runs without. The registration omits it, so the metadata service
// considers any device that was in it to be down.
type broken struct {
	dir string
	err error
}

// survivable reports whether an error concerns one device only, rather than the way the
// server was started.
func survivable(err error) bool {
	switch errs.KindOf(err) {
	case errs.Busy, errs.InvalidArgument, errs.Canceled, errs.Deadline:
		return false
	}
	return true
}

// inspect reads the superblocks of all directories, and writes nothing.
func (s *Server) inspect(ctx context.Context) error {
	for _, dir := range s.cfg.Devices {
		if s.cfg.stalls.has(dir) {
			s.unused = append(s.unused, broken{dir, hung(dir)})
		} else {
			s.devices = append(s.devices, &device{dir: dir})
		}
	}
	if len(s.devices) == 0 {
		return s.unused[0].err
	}
	if err := s.step(ctx, func(d *device) error { return d.readIdentity(&s.cfg) }); err != nil {
		return err
	}
	for i, d := range s.devices {
		if j := slices.IndexFunc(s.devices[:i], func(o *device) bool { return o.resolved == d.resolved }); j >= 0 {
			return errs.New(errs.Busy, "start chunk server", "%s and %s are the same directory", s.devices[j].dir, d.dir).
				WithHint("each device needs a directory of its own")
		}
	}
	if slices.ContainsFunc(s.devices, (*device).formatted) || s.cfg.AllowFormat {
		return nil
	}
	for _, b := range s.unused { // a first start: a bad directory is probably a typing error
		if !errors.Is(b.err, errHung) {
			return b.err
		}
	}
	return nil
}

// readIdentity opens a device's directory and reads its superblock and its METAS, LEVEL and RESTORED files.
func (d *device) readIdentity(cfg *Config) (err error) {
	if d.fs, err = cfg.FS(d.dir); err != nil {
		return errs.As(err, errs.NotFound, "open device %s", d.dir).(*errs.Error).WithHint("make the directory, or mount the device")
	}
	if d.absolute, err = filepath.Abs(d.dir); err != nil {
		return errs.As(err, errs.InvalidArgument, "open device %s", d.dir)
	}
	if d.resolved, err = filepath.EvalSymlinks(d.absolute); err != nil {
		d.resolved = d.absolute // Config.FS need not be the real file system
	}
	if d.super, err = superblock(d.fs); err == nil && !d.formatted() {
		return errs.Wrap(store.CheckEmpty(d.fs), "format device %s", d.dir)
	}
	d.metas, d.restored = readMetas(d.fs), decodeNumber(readStateFile(d.fs, restoredFile))
	d.level = version.Level(decodeNumber(readStateFile(d.fs, levelFile)))
	return errs.Wrap(err, "open device %s", d.dir)
}

// superblock returns a device's superblock, or zero if it has none. Error: Busy, if the device is in use.
func superblock(fsys vfs.FS) (format.Superblock, error) {
	if _, err := store.Inspect(fsys); errors.Is(err, fs.ErrNotExist) {
		return format.Superblock{}, nil // locking would leave a file behind
	}
	lock, err := fsys.Lock(lockFile)
	if err != nil {
		return format.Superblock{}, err
	}
	super, err := store.Inspect(fsys)
	return super, errors.Join(err, lock.Close())
}

// checkSize refuses a new directory that is too small to be a device.
func (d *device) checkSize() error {
	if d.formatted() {
		return nil
	}
	u, err := d.fs.Usage()
	if err == nil && u.Total < store.LeastBytes {
		err = errs.New(errs.InvalidArgument, "", "it has %d bytes, but the log and the reserve alone need %d", u.Total, store.LeastBytes).
			WithHint("use a larger device")
	}
	return errs.Wrap(err, "format device %s", d.dir)
}

// prepare formats the device when its directory is new.
func (d *device) prepare(id identity) (err error) {
	if d.formatted() {
		return nil
	}
	lock, err := d.fs.Lock(lockFile)
	if err != nil {
		return errs.Wrap(err, "format device %s", d.dir)
	}
	d.super = format.Superblock{Cell: id.cell, Server: id.server}
	if d.super.UUID, err = newUUID(); err == nil {
		err = store.Format(d.fs, d.super)
	}
	return errs.Wrap(errors.Join(err, lock.Close()), "format device %s", d.dir)
}

// open formats the new devices and opens all stores, which raises their incarnations.
func (s *Server) open(ctx context.Context) error {
	if err := s.step(ctx, (*device).checkSize); err != nil {
		return err
	}
	if err := s.step(ctx, func(d *device) error { return d.detect(&s.cfg) }); err != nil {
		return err
	}
	if err := s.divideMemory(); err != nil {
		return err
	}
	id := s.identity
	if err := s.step(ctx, func(d *device) error { return d.open(id, &s.cfg) }); err != nil {
		return errors.Join(err, withdraw(s.devices))
	}
	return nil
}

// open formats the device when it is new, and opens its store.
func (d *device) open(id identity, cfg *Config) error {
	if err := d.prepare(id); err != nil {
		return err
	}
	opts := d.storeOptions(cfg)
	if cfg.FIFO {
		d.sched = sched.NewFIFO(d.depth, 0)
	} else {
		q := sched.NewOwn(mclock.Options{MaxWidth: d.depth})
		d.sched, opts.Queue = q.QoS, q
		if d.disk.WriteCache {
			opts.FlushEarly = q.WritesSlowed
		}
	}
	st, err := store.Open(d.fs, format.Superblock{Cell: id.cell, UUID: d.super.UUID}, opts)
	if err != nil {
		return errs.Wrap(err, "open device %s", d.dir)
	}
	d.store, d.closeStore = st, sync.OnceValue(st.Close)
	d.measure()
	return nil
}

// measure refreshes what heartbeats report about the device. It blocks while the disk hangs.
func (d *device) measure() {
	u := d.store.Usage()
	d.condition.measure(d.dir)
	d.usage.Store(&u)
}

// close closes the store, if it is open.
func (d *device) close() error {
	if d.store == nil {
		return nil
	}
	return errs.Wrap(d.closeStore(), "close device %s", d.dir)
}

// closeAll closes the open stores and joins their errors.
func closeAll(devices []*device) (err error) {
	for _, d := range devices {
		err = errors.Join(err, d.close())
	}
	return err
}

// withdraw closes devices whose new incarnations were not registered, and restores the previous incarnations.
func withdraw(devices []*device) (err error) {
	for _, d := range devices {
		if d.store == nil {
			continue
		}
		err = errors.Join(err, d.close())
		if d.super.Incarnation != 0 {
			err = errors.Join(err, errs.Wrap(store.Withdraw(d.fs, d.super.Incarnation), "close device %s", d.dir))
		}
	}
	return err
}

func newUUID() (u layout.UUID, err error) {
	if _, err = rand.Read(u[:]); err != nil {
		err = fmt.Errorf("generate a UUID: %w", err)
	}
	return u, err
}
