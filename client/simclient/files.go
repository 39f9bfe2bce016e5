package simclient

import (
	"context"

	"strake/client/internal/volume"
	"strake/files"
	"strake/internal/layout"
	"strake/proto/filespb"
	"strake/proto/pb"
	"strake/proto/stripe"

	"google.golang.org/protobuf/proto"
)

// FileBackend returns the cell as a file system uses it, on the simulated network.
func (c *Client) FileBackend() files.Cell { return fileBackend{c} }

type fileBackend struct{ c *Client }

func (b fileBackend) Meta() filespb.FileSystemsClient {
	return filespb.NewFileSystemsClient(b.c.volumes.Session.Leader)
}

func (b fileBackend) Call(ctx context.Context, address string, r *filespb.Request) (*filespb.Reply, error) {
	world := b.c.world
	reply, err := await(ctx, b.c, func(done func(*ChunkReply, error)) { world.Chunk(world.ServerAt(address), proto.Clone(r), done) })
	if err != nil {
		return nil, err
	}
	return proto.CloneOf(reply.Other.(*filespb.Reply)), nil
}

func (b fileBackend) Open(ctx context.Context, name string, o files.OpenOptions) (files.Volume, error) {
	n, err := layout.ParseVolumeName(name)
	if err != nil {
		return nil, err
	}
	v, flow := fileVolume{set: b.c.volumes}, volume.Flow{Dense: o.Data, Salvage: o.Salvage}
	err = v.set.Session.RideOut(ctx, "open", name, func() (err error) {
		switch {
		case n.Snapshot != "":
			v.h, err = v.set.OpenSnapshot(ctx, &pb.OpenSnapshotRequest{Tenant: n.Tenant, Volume: n.Volume, Name: n.Snapshot}, flow)
		case o.Write:
			v.h, err = v.set.OpenWriter(ctx, n, volume.WriteOptions{Flow: flow})
		default:
			v.h, err = v.set.OpenReader(ctx, n, flow)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return v, nil
}

func (b fileBackend) OpenRemains(ctx context.Context, name string) (files.Remains, error) {
	n, err := layout.ParseVolumeName(name)
	if err != nil {
		return nil, err
	}
	return b.c.volumes.OpenIndexRemains(ctx, n, volume.Flow{})
}

type fileVolume struct {
	set *volume.Set
	h   *volume.Handle
}

func (v fileVolume) ReadAt(ctx context.Context, p []byte, off int64) error {
	return errOf(v.h.Reader.Read(ctx, v.h.Class(), off, p))
}

func (v fileVolume) WriteAt(ctx context.Context, p []byte, off int64) error {
	return errOf(v.h.Writer.WriteAt(ctx, p, off, false))
}

func (v fileVolume) WriteDurable(ctx context.Context, p []byte, off int64) error {
	return errOf(v.h.Writer.WriteAt(ctx, p, off, true))
}

func (v fileVolume) Discard(ctx context.Context, off, n int64) error {
	return v.h.Writer.Clear(ctx, off, n, stripe.Discard)
}

func (v fileVolume) Position() files.Position {
	p := v.h.Position()
	return files.Position{Epoch: p.Epoch, Seq: p.Seq}
}

func (v fileVolume) CatchUp(ctx context.Context, to files.Position) error {
	return v.set.Session.RideOut(ctx, "catch up with", v.h.Name, func() error { return v.h.Map.CatchUp(ctx, layout.Epoch(to.Epoch), layout.Seq(to.Seq)) })
}

func (v fileVolume) Holds(ctx context.Context, off, n int64) (bool, error) {
	want := layout.Range{Start: layout.BlockNumber(off / layout.BlockSize), Count: layout.Blocks(n)}
	for got, err := range v.h.Map.Allocated(ctx, want) {
		return got == want, err
	}
	return false, nil
}

func (v fileVolume) Doubtful(ctx context.Context, off, n int64) (bool, error) {
	return v.h.Doubtful(ctx, layout.Range{Start: layout.BlockNumber(off / layout.BlockSize), Count: layout.Blocks(n)})
}

func (v fileVolume) Stranded() bool { return v.h.Stranded() }

func (v fileVolume) Flush(ctx context.Context) error { return v.h.Writer.Flush(ctx) }
func (v fileVolume) Err() error                      { return v.h.Map.Err() }
func (v fileVolume) Close(ctx context.Context) error { return v.h.Close(ctx) }
