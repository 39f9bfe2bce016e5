package agent

import (
	"context"
	"hash/fnv"
	"log/slog"
	"path/filepath"
	"strconv"
	"strings"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/vfs"
	"strake/node/agent/cache"
	"strake/node/agent/cached"
	"strake/node/agent/filesystems"
	"strake/node/peers"
	wire "strake/proto/agent"
	"strake/proto/agent/agentclient"
)

const (
	// CacheVersion is the format version of the node cache's files.
	CacheVersion = cache.Version
	// MinCacheBytes and MaxCacheBytes bound Config.CacheBytes.
	MinCacheBytes, MaxCacheBytes = cache.MinBytes, cache.MaxBytes
)

// nodeCache is the agent's cache, or the reason why it has none.
type nodeCache struct {
	store   *cache.Cache // nil means not configured, or its disk is unusable
	dir     string
	problem error // why store is nil although dir is set
	cell    uint64
}

// openNodeCache opens the configured cache. If the disk is broken, the agent starts without the cache. An
// invalid size, or a second agent on the same directory, is an error.
func openNodeCache(cfg Config, cell *client.Cell, log *slog.Logger) (*nodeCache, error) {
	n := &nodeCache{dir: cfg.CacheDir}
	if cfg.CacheDir == "" {
		return n, nil
	}
	var err error
	if n.cell, err = strconv.ParseUint(cell.ID(), 16, 64); err != nil {
		return nil, err
	}
	n.store, err = openStore(cfg.CacheDir, cfg.CacheBytes, log)
	switch op := "open the cache in " + cfg.CacheDir; errs.KindOf(err) {
	case errs.OK:
	case errs.Busy:
		return nil, errs.New(errs.Busy, op, "another agent is using it").WithHint("stop that agent, or choose another --cache-dir")
	case errs.InvalidArgument:
		return nil, errs.Wrap(err, "%s", op)
	default:
		n.problem = errs.As(err, errs.Unavailable, "%s", op)
		log.Error("running without the cache", "err", n.problem)
	}
	return n, nil
}

// openStore keeps the files in a subdirectory that only the agent's user can enter, since
// they hold the data of all users.
func openStore(dir string, size int64, log *slog.Logger) (*cache.Cache, error) {
	dir = filepath.Join(dir, "strake-cache")
	if err := agentclient.PrivateDirectory(dir); err != nil {
		return nil, err
	}
	disk, err := vfs.NewOS(dir)
	if err != nil {
		return nil, err
	}
	if space, err := disk.Usage(); err == nil && size > int64(space.Total) {
		log.Warn("the cache is larger than its file system", "bytes", size, "dir", dir)
	}
	return cache.Open(disk, size, log)
}

func (n *nodeCache) enabled() bool { return n.store != nil }

func (n *nodeCache) close() error {
	if n.store == nil {
		return nil
	}
	return n.store.Close()
}

// wrap returns a reader of a snapshot that uses the cache, if there is one.
func (n *nodeCache) wrap(tenant string, snapshot *client.Volume, id, class string) batchReader {
	if n.store == nil {
		return snapshot
	}
	h := fnv.New64a()
	h.Write([]byte(id))
	return cached.Snapshot(snapshot, class, n.store, partition(n.cell, tenant), h.Sum64())
}

// dataWrapper returns the function that puts the data volumes of file systems behind the cache, or nil if
// there is no cache.
func (n *nodeCache) dataWrapper() filesystems.Wrap {
	if n.store == nil {
		return nil
	}
	return func(tenant string, v *client.Volume) *cached.Volume {
		return cached.Data(v, n.store, partition(n.cell, tenant))
	}
}

// reserveCache checks that some slots fit in the cache, and optionally pins them under a name.
func (c *session) reserveCache(name string, keys []cache.Key, pin bool) error {
	slots := cache.NewPin(pinPrefix(c.cell.Tenant())+name, keys)
	if pin {
		return c.server.cache.store.PinWithin(slots, c.pinShare())
	}
	return c.server.cache.store.Fits(slots)
}

// missing explains why there is no cache.
func (n *nodeCache) missing() error {
	if n.problem != nil {
		return errs.New(errs.Unavailable, "", "%v", n.problem).WithHint("repair the disk and restart the agent")
	}
	return errs.New(errs.NotFound, "", "the agent has no cache").WithHint("start it with `strake agent serve --cache-dir DIR --cache-size SIZE`")
}

func cacheMethods() methods {
	return methods{"cache.show": method(showCache), "cache.prefetch": method(prefetch), "cache.unpin": method(unpin)}
}

func showCache(_ context.Context, c *session, _ none) (wire.CacheStatus, error) {
	n := c.server.cache
	status := wire.CacheStatus{Dir: n.dir, Pins: []wire.CachePin{}}
	if n.dir == "" {
		return status, n.missing()
	}
	s := cache.Stats{Problem: n.problem}
	if n.store != nil {
		s = n.store.Stats()
		for _, p := range n.store.Pins() {
			if name, own := strings.CutPrefix(p.Name, pinPrefix(c.cell.Tenant())); own {
				status.Pins = append(status.Pins, wire.CachePin{Name: name, Bytes: p.Bytes(), CachedBytes: n.store.CachedBytes(p)})
			}
		}
	}
	if s.Problem != nil {
		status.Problem = s.Problem.Error()
	}
	status.CapacityBytes, status.UsedBytes, status.PinnedBytes = s.CapacityBytes, s.UsedBytes, s.PinnedBytes
	status.HitBytes, status.MissBytes, status.EvictedBytes = s.HitBytes, s.MissBytes, s.EvictedBytes
	status.CorruptReads, status.DiskErrors = s.CorruptReads, s.DiskErrors
	exchanged := c.server.peerStats(s)
	status.PeerAddress, status.PeerBytes, status.CellBytes = c.server.PeerAddress(), exchanged.PeerBytes, exchanged.CellBytes
	status.ServedBytes, status.RejectedLeaves = exchanged.ServedBytes, exchanged.RejectedLeaves
	return status, nil
}

func prefetch(ctx context.Context, c *session, p wire.Prefetch) (wire.Prefetched, error) {
	v, err := held[*volume](c, p.Handle)
	if err != nil {
		return wire.Prefetched{}, err
	}
	op := "prefetch " + v.Name()
	snapshot, ok := v.reader.(*cached.Volume)
	switch {
	case !isSnapshot(v.Name()):
		err = errs.New(errs.InvalidArgument, "", "only snapshots and tags are cached").WithHint("name one as NAME@TAG")
	case !ok:
		err = c.server.cache.missing()
	case p.Offset < 0 || p.Length < 0 || p.Offset > v.Size():
		err = errs.New(errs.OutOfRange, "", "%d bytes at %d are outside its %d bytes", p.Length, p.Offset, v.Size())
	case p.Pin || !snapshot.Reserved():
		err = snapshot.Reserve(ctx, func(keys []cache.Key) error { return c.reserveCache(v.Name(), keys, p.Pin) })
	}
	if err != nil {
		return wire.Prefetched{}, errs.Wrap(err, "%s", op)
	}
	if s := c.server; s.peers != nil && p.Shuffled && p.Length > 0 && p.Offset < v.Size() && peers.IsTag(c.cell, snapshot) {
		done, err := v.prefetch.step(ctx, s.peers, s.peerTag(c.cell, snapshot, v.class))
		return done, errs.Wrap(err, "%s", op)
	}
	fetch := snapshot.Prefetch
	if p.Shuffled {
		fetch = snapshot.PrefetchShuffled
	}
	done, err := fetch(ctx, v.class, p.Offset, p.Length)
	if c.server.peers != nil && !peers.IsTag(c.cell, snapshot) {
		done.WithoutPeers = "it is a snapshot, and only a tag has a digest with which data from peers can be verified"
	}
	return done, errs.Wrap(err, "%s", op)
}

type unpinParams struct {
	Name string `json:"name"`
	Path []byte `json:"path"` // in a file system
}

// unpin works by name alone, because the snapshot may have been removed from the cell.
func unpin(_ context.Context, c *session, p unpinParams) (none, error) {
	tenant, pin := c.cell.Tenant(), p.Name
	if other, rest, ok := strings.Cut(pin, ":"); ok && tenant == "" { // a tenant's pin, as showCache lists it
		tenant, pin = other, rest
	}
	name, err := layout.ParseVolumeNameIn(tenant, pin)
	if err != nil {
		return none{}, errs.As(err, errs.InvalidArgument, "unpin")
	}
	if !c.server.cache.enabled() {
		return none{}, c.server.cache.missing()
	}
	return none{}, c.server.cache.store.Unpin(pinPrefix(tenant) + filesystems.PinName(name.In(tenant), string(p.Path)))
}
