package filesystems

import (
	"context"
	"crypto/subtle"
	"errors"
	"sync"
	"time"

	"strake/client"
	"strake/files"
	"strake/files/node"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/node/agent/cached"
	"strake/proto/filespb"
)

// Wrap puts one of a tenant's data volumes behind the node cache.
type Wrap func(tenant string, v *client.Volume) *cached.Volume

// Data reads the data volumes of one file system through the node cache. It implements node.Cache, and is safe for concurrent use.
type Data struct {
	volumes *dataVolumes
	cell    *client.Cell
	class   string
	tenant  string // of the file system
	id      uint64
}

// OpenData holds the parameters of fs.open_data.
type OpenData struct {
	Name   string `json:"name"`
	Secret []byte `json:"secret"`
}

// OpenData lets a mount read a file system's data by address. That bypasses file permissions, so the caller must prove
// that its own credentials allow such access. It does so with the name server's secret, which no method of the agent
// reveals.
func (p *Pool) OpenData(ctx context.Context, c Caller, r OpenData) (*Data, error) {
	op := "read the data of " + r.Name
	name, err := layout.ParseVolumeNameIn(c.Cell.Tenant(), r.Name)
	if err != nil {
		return nil, errs.As(err, errs.InvalidArgument, "%s", op)
	}
	info, err := c.Cell.Internal().Files().Meta().GetFileSystem(ctx, &filespb.GetFileSystemRequest{Tenant: name.Tenant, Volume: name.Volume})
	if err != nil {
		return nil, errs.Wrap(err, "%s", op)
	}
	if len(r.Secret) == 0 || subtle.ConstantTimeCompare(r.Secret, info.GetServer().GetSecret()) != 1 {
		return nil, errs.New(errs.PermissionDenied, op, "that is not the secret of its name server").WithHint("open its files with fs.open")
	}
	return &Data{p.data, c.Cell, c.Class, info.Tenant, info.Id}, nil
}

// Close implements io.Closer. The volumes are closed when they are idle.
func (d *Data) Close() error { return nil }

// Read implements node.Cache.
func (d *Data) Read(ctx context.Context, at node.Stored, p []byte) bool {
	return d.ReadAt(ctx, at, p) == nil
}

// ReadAt fills p with the bytes at a stored location. Errors: OutOfRange or NotFound if they have been
// discarded, and those of a read.
func (d *Data) ReadAt(ctx context.Context, at node.Stored, p []byte) error {
	return d.with(ctx, at.Volume, func(v *cached.Volume) error {
		batch := []client.Range{{Offset: at.Offset, Buf: p}}
		if err := v.ReadBatchIn(ctx, "", batch); !errors.Is(err, files.ErrHole) {
			return err
		}
		if err := catchUp(ctx, v, at.Flushed); err != nil {
			return err
		}
		return v.ReadBatchIn(ctx, "", batch)
	})
}

func catchUp(ctx context.Context, v *cached.Volume, to files.Position) error {
	return v.CatchUp(ctx, client.Position{Volume: v.Position().Volume, Epoch: to.Epoch, Seq: to.Seq})
}

// with runs work on one of the data volumes.
func (d *Data) with(ctx context.Context, number files.VolumeNumber, work func(*cached.Volume) error) error {
	k := dataKey{d.cell.Tenant(), d.cell.Job(), d.class, d.tenant + "/" + files.DataVolume(d.id, number)}
	v := d.volumes.hold(k)
	err := d.volumes.open(ctx, v, k, d.cell)
	if err == nil {
		err = work(v.Volume)
	}
	suspect := err != nil && !errors.Is(err, files.ErrHole) && ctx.Err() == nil
	d.volumes.release(v, k, suspect)
	return err
}

// dataKey identifies an open data volume. Callers with the same key share it.
type dataKey struct{ tenant, job, class, name string }

// dataVolume is a data volume that is open for reading, or about to be.
type dataVolume struct {
	opening        *task.Semaphore
	*cached.Volume // set under opening

	// guarded by dataVolumes.mu
	users   int
	lastUse time.Time
}

// dataVolumes holds the data volumes that the agent has open for the node cache.
type dataVolumes struct {
	wrap Wrap

	mu      sync.Mutex
	current map[dataKey]*dataVolume // guarded by mu
	all     map[*dataVolume]dataKey // guarded by mu; also those that have failed, until they are closed
}

func newDataVolumes(wrap Wrap) *dataVolumes {
	return &dataVolumes{wrap: wrap, current: map[dataKey]*dataVolume{}, all: map[*dataVolume]dataKey{}}
}

func (d *dataVolumes) hold(k dataKey) *dataVolume {
	d.mu.Lock()
	defer d.mu.Unlock()
	v := d.current[k]
	if v == nil {
		v = &dataVolume{opening: task.NewSemaphore(task.Real, 1)}
		d.current[k], d.all[v] = v, k
	}
	v.users++
	return v
}

// release ends one use of a volume. If that use made the handle suspect, the next one reopens the volume.
func (d *dataVolumes) release(v *dataVolume, k dataKey, suspect bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	v.users--
	v.lastUse = time.Now()
	if suspect && d.current[k] == v {
		delete(d.current, k)
	}
}

func (d *dataVolumes) open(ctx context.Context, v *dataVolume, k dataKey, cell *client.Cell) error {
	if err := v.opening.Acquire(ctx); err != nil {
		return err
	}
	defer v.opening.Release()
	if v.Volume != nil {
		return nil
	}
	plain, err := cell.ForJob(k.job, k.class).Internal().OpenFileVolume(ctx, k.name, files.OpenOptions{Data: true})
	if err == nil {
		v.Volume = d.wrap(k.tenant, plain)
	}
	return err
}

// closeIdle closes the volumes that have failed, or that have been unused for the given time.
func (d *dataVolumes) closeIdle(idle time.Duration) {
	var due []*dataVolume
	d.mu.Lock()
	for v, k := range d.all {
		isCurrent := d.current[k] == v
		if v.users > 0 || isCurrent && time.Since(v.lastUse) < idle {
			continue
		}
		if isCurrent {
			delete(d.current, k)
		}
		delete(d.all, v)
		due = append(due, v)
	}
	d.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	for _, v := range due {
		if v.Volume != nil {
			_ = v.CloseContext(ctx) // The volume was read-only, so nothing can be lost.
		}
	}
}
