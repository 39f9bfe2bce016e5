package agent

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"time"

	"strake/client"
	"strake/client/dataset"
	"strake/internal/errs"
	"strake/node/agent/filesystems"
	wire "strake/proto/agent"
)

// closeTimeout bounds the flush of a volume whose application has gone. After it, the cell
// recovers the volume.
const closeTimeout = 30 * time.Second

// hold registers x under a new handle number. x stays open until the application calls the close method, or
// the connection ends. If the session has too many handles, hold closes x and fails.
func (c *session) hold(x io.Closer) (uint32, error) {
	if err := c.quota.take(handles, 1); err != nil {
		return 0, errors.Join(err, x.Close())
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	number := c.nextNumber()
	c.handles[number] = x
	return number, nil
}

// nextNumber returns a number that no handle or buffer has. The caller holds c.mu.
func (c *session) nextNumber() uint32 {
	for {
		c.last++
		if c.last != 0 && c.handles[c.last] == nil && c.buffers[c.last] == nil {
			return c.last
		}
	}
}

// held returns the object that is registered under a handle number.
func held[T io.Closer](c *session, number uint32) (T, error) {
	c.mu.Lock()
	x := c.handles[number]
	c.mu.Unlock()
	typed, ok := x.(T)
	switch {
	case x == nil:
		return typed, notOpen("handle", number)
	case !ok:
		return typed, errs.New(errs.InvalidArgument, "", "handle %d is of the wrong type for this request", number)
	}
	return typed, nil
}

func notOpen(what string, number uint32) error {
	return errs.New(errs.Closed, "", "%s %d is not open on this connection", what, number).
		WithHint("open it again; handles and buffers do not carry over to another connection")
}

// drop unregisters a handle and closes its object.
func (c *session) drop(ctx context.Context, number uint32) error {
	c.mu.Lock()
	x := c.handles[number]
	delete(c.handles, number)
	c.mu.Unlock()
	if x == nil {
		return notOpen("handle", number)
	}
	defer c.quota.release(handles, 1)
	switch x := x.(type) {
	case *volume:
		return x.close(ctx)
	case *filesystems.File:
		return x.CloseContext(ctx)
	}
	return x.Close()
}

// closeHandles closes all handles, newest first, since a handle may depend on older ones.
func (c *session) closeHandles(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
	defer cancel()
	for _, number := range slices.Backward(slices.Sorted(maps.Keys(c.handles))) {
		if err := c.drop(ctx, number); err != nil {
			c.server.log.Warn("cannot close a handle of an application that has gone", "pid", c.peer.pid, "err", err)
		}
	}
}

// batchReader is a client.Volume, or a snapshot behind the node cache.
type batchReader interface {
	ReadBatchIn(ctx context.Context, class string, ranges []client.Range) error
}

// volume is a handle that READ and WRITE accept.
type volume struct {
	*client.Volume
	reader     batchReader
	id         string
	class      string // as requested; empty for the volume's default
	writable   bool
	dataset    *sharedDataset              // nil unless it was opened as a dataset
	samples    *dataset.Samples            // nil unless samples.open opened it
	afterClose func(context.Context) error // may be nil
	prefetch   *peerPrefetch               // nil unless it is a snapshot
}

// Close implements io.Closer.
func (v *volume) Close() error { return v.close(context.Background()) }

func (v *volume) close(ctx context.Context) error {
	if v.prefetch != nil {
		v.prefetch.close()
	}
	if v.dataset != nil {
		return v.dataset.release(ctx)
	}
	if err := v.CloseContext(ctx); err != nil || v.afterClose == nil {
		return err
	}
	return v.afterClose(ctx)
}

func (v *volume) describe(number uint32) wire.Handle {
	h := wire.Handle{Handle: number, Name: v.Name(), ID: v.id, Size: v.Size(), Writable: v.writable}
	if v.samples != nil {
		h.Samples = new(v.samples.Len())
	} else if v.dataset != nil {
		h.Samples = new(v.dataset.Len())
	}
	return h
}

// newVolume wraps an open volume.
func (c *session) newVolume(vol *client.Volume, class string, writable bool) *volume {
	v := &volume{Volume: vol, reader: vol, class: class, writable: writable, id: idOf(c.cell, vol)}
	if isSnapshot(vol.Name()) {
		v.reader = c.server.cache.wrap(c.cell.Tenant(), vol, v.id, class)
		v.prefetch = &peerPrefetch{}
	}
	return v
}

func openHandle(ctx context.Context, c *session, p wire.Open) (wire.Handle, error) {
	v, err := c.openVolume(ctx, p)
	if err != nil {
		return wire.Handle{}, err
	}
	number, err := c.hold(v)
	if err != nil {
		return wire.Handle{}, err
	}
	return v.describe(number), nil
}

func (c *session) openVolume(ctx context.Context, p wire.Open) (*volume, error) {
	op, class := "open "+p.Name, cmp.Or(p.Class, c.class)
	if p.Dataset && !isSnapshot(p.Name) {
		return nil, errs.New(errs.InvalidArgument, op, "a dataset is named NAME@TAG").WithHint("`strake tag ls %s` lists the versions", p.Name)
	}
	if err := c.checkNotFileData(p.Name); err != nil {
		return nil, err
	}
	vol, err := c.cell.Open(ctx, p.Name, client.OpenOptions{Write: p.Write, Force: p.Force, Class: class})
	if err != nil {
		return nil, err
	}
	v := c.newVolume(vol, class, p.Write)
	if p.ExpectID != "" && p.ExpectID != v.id {
		err = errs.New(errs.Conflict, op, "the name now refers to other data").WithHint("it was removed and created again; open it anew")
		return nil, errors.Join(err, vol.CloseContext(ctx))
	}
	if p.Dataset {
		if err := c.server.datasets.attach(ctx, c.cell, v); err != nil {
			return nil, err
		}
	}
	return v, nil
}

type handleParams struct {
	Handle uint32 `json:"handle"`
}

func closeHandle(ctx context.Context, c *session, p handleParams) (none, error) {
	return none{}, c.drop(ctx, p.Handle)
}

type statParams struct {
	Handle  uint32 `json:"handle"`
	Refresh bool   `json:"refresh"`
}

func statHandle(ctx context.Context, c *session, p statParams) (wire.Handle, error) {
	if f := c.file(p.Handle); f != nil {
		return f.Describe(ctx, p.Handle, p.Refresh)
	}
	v, err := held[*volume](c, p.Handle)
	if err == nil && p.Refresh {
		err = v.Refresh(ctx)
	}
	if err != nil {
		return wire.Handle{}, err
	}
	return v.describe(p.Handle), nil
}
