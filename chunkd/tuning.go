package chunkd

import (
	"cmp"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"strake/chunkd/calibrate"
	"strake/chunkd/readcache"
	"strake/chunkd/sched"
	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/vfs"
)

// maxQueueDepth bounds Tuning.QueueDepth.
const maxQueueDepth = 4096

// Tuning fits a server to its machine and drives. Sizes are bytes. A zero field takes a default
// that follows the machine's memory and the drives' capacity.
type Tuning struct {
	// Memory bounds all caches and buffers together.
	Memory int64
	// ReadCache is the part of Memory that caches hot data; a negative value means none. By default it gets
	// the memory that the other parts leave, and serves only the devices whose reads bypass the page cache
	// and are not emulated.
	ReadCache int64
	// ChecksumCache and IndexCache are the sizes of those two caches for each device.
	ChecksumCache, IndexCache int64
	// QueueDepth bounds the I/Os in flight at each device.
	QueueDepth int
	// Engine is the kernel interface for reads: auto (the default), io_uring, aio or threads.
	Engine string
	// LinkSpeed is the speed of the server's network link in bytes a second, which bounds what can be reserved. By default it is
	// what the kernel reports for a port or a bond.
	LinkSpeed int64
	// OwnProcess says that the process runs nothing but this server, which may then raise
	// GOMAXPROCS for the threads that wait for its drives.
	OwnProcess bool
}

// checkTuning rejects settings that are invalid for any drive. It runs before the drives are opened.
func (c *Config) checkTuning() error {
	t := c.Tuning
	if min(t.Memory, t.ChecksumCache, t.IndexCache) < 0 {
		return errs.New(errs.InvalidArgument, "start chunk server", "a memory size is negative").WithHint("use 0 for the default")
	}
	if t.LinkSpeed < 0 {
		return errs.New(errs.InvalidArgument, "start chunk server", "the link's speed is negative").WithHint("use 0 for the speed that the kernel reports")
	}
	if t.QueueDepth < 0 || t.QueueDepth > maxQueueDepth {
		return errs.New(errs.InvalidArgument, "start chunk server", "a queue depth of %d", t.QueueDepth).
			WithHint("use 1 to %d, or 0 for the drive's own", maxQueueDepth)
	}
	plan, err := c.plan(make([]int64, len(c.Devices)))
	if available := availableMemory(os.DirFS("/")); available > 0 && plan.Memory > available {
		c.Logger.Warn("the memory setting exceeds what the machine or container has; the server may be killed when its caches fill",
			"memory", layout.SizeText(uint64(plan.Memory)), "available", layout.SizeText(uint64(available)))
	}
	return err
}

func (t Tuning) newEngine() (*vfs.Engine, error) {
	return vfs.NewEngine(vfs.EngineKind(strings.ToLower(strings.TrimSpace(t.Engine))))
}

func (c *Config) plan(capacities []int64) (memoryPlan, error) {
	t := c.Tuning
	settings := memorySettings{Memory: t.Memory, Payloads: max(c.Limits.Memory, 0), ReadCache: t.ReadCache, ChecksumCache: t.ChecksumCache, IndexCache: t.IndexCache}
	return divideMemory(settings, usableMemory(os.DirFS("/")), capacities)
}

func (c *Config) warnIfReduced(plan memoryPlan) {
	if plan.Reduced {
		c.Logger.Warn("the default caches and buffers are reduced to fit the memory setting, which can slow reads",
			"memory", layout.SizeText(uint64(plan.Memory)), "hint", "raise --memory, or lower the caches that are set")
	}
}

// detect finds a device's capacity and queue depth, and starts its engine.
func (d *device) detect(cfg *Config) (err error) {
	if u, err := d.fs.Usage(); err == nil { // on an error, the device gets the smallest caches
		d.capacity = int64(u.Total)
	}
	d.depth = cfg.Tuning.QueueDepth
	if st := (unix.Stat_t{}); cfg.Emulate == "" && unix.Stat(d.dir, &st) == nil {
		d.disk = calibrate.FindDisk(os.DirFS("/"), st.Dev)
		d.depth = cmp.Or(d.depth, queueDepth(d.disk.Requests))
	}
	d.depth = cmp.Or(d.depth, sched.DefaultWidth)
	d.engine, err = cfg.Tuning.newEngine()
	return err
}

// divideMemory gives the devices their caches, after detect has found their capacities.
func (s *Server) divideMemory() error {
	var capacities []int64
	for _, d := range s.devices {
		capacities = append(capacities, d.capacity)
	}
	plan, err := s.cfg.plan(capacities)
	if err != nil {
		return err
	}
	s.cfg.warnIfReduced(plan)
	s.cfg.cache, s.cfg.Limits.Memory = readcache.New(plan.ReadCache), plan.Payloads
	s.cfg.Limits.Connections = s.cfg.files.connections(s.cfg.Limits.Connections, plan.Memory)
	s.log.Info("memory divided", "memory", plan.Memory, "read_cache", plan.ReadCache, "payloads", plan.Payloads, "connections", s.cfg.Limits.Connections)
	for i, d := range s.devices {
		d.sizes = plan.Devices[i]
		d.sizes.OpenFiles = min(d.sizes.OpenFiles, s.cfg.files.device)
		s.log.Info("device sized", "path", d.dir, "engine", d.engine.Kind(), "queue_depth", d.depth,
			"checksum_cache", d.sizes.ChecksumCache, "index_cache", d.sizes.IndexCache, "open_files", d.sizes.OpenFiles)
	}
	return nil
}

// storeOptions returns the options of a formatted device's store, without its scheduler.
func (d *device) storeOptions(cfg *Config) store.Options {
	opts := store.Options{Logger: cfg.Logger, Yield: cfg.yield, Registered: d.registered, ReserveBytes: cfg.ReserveBytes,
		OpenFiles: d.sizes.OpenFiles, HeaderCacheBytes: d.sizes.ChecksumCache, IndexCacheBytes: d.sizes.IndexCache, BlockHashes: cfg.blockHashes}
	if cfg.Tuning.ReadCache > 0 || d.readsDirectly() {
		opts.Cache = cfg.cache
	}
	return opts
}

// readsDirectly reports whether the device's reads go straight to a drive.
func (d *device) readsDirectly() bool {
	f, err := d.fs.OpenRead(lockFile)
	if err != nil {
		return false
	}
	defer f.Close()
	_, ok := vfs.DirectFd(f)
	return ok
}

// blocksMoved counts the blocks that the devices have read and written.
func (s *Server) blocksMoved() (n uint64) {
	for _, d := range s.devices {
		c := d.store.Counters()
		n += (c.ReadBytes + c.DataBytes + c.LogBytes) / layout.BlockSize
	}
	return n
}
