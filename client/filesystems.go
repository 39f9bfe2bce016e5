package client

import (
	"context"
	"fmt"

	"google.golang.org/grpc/connectivity"

	"strake/client/internal/salvage"
	"strake/files"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/filespb"
	"strake/proto/pb"
)

// fileBackend implements files.Cell.
type fileBackend struct{ cell *Cell }

func (b fileBackend) Open(ctx context.Context, name string, o files.OpenOptions) (files.Volume, error) {
	v, err := b.cell.Internal().OpenFileVolume(ctx, name, o)
	if err != nil {
		return nil, err
	}
	return fileVolume{v}, nil
}

func (b fileBackend) OpenRemains(ctx context.Context, name string) (files.Remains, error) {
	op := "salvage " + name
	n, err := layout.ParseVolumeNameIn(b.cell.Tenant(), name)
	if err != nil {
		return nil, err
	}
	flow, err := b.cell.flow(ctx, op, "")
	if err != nil {
		return nil, err
	}
	return b.cell.volumes.OpenIndexRemains(ctx, n, flow)
}

func (b fileBackend) Meta() filespb.FileSystemsClient {
	return filespb.NewFileSystemsClient(b.cell.session.Leader)
}

func (b fileBackend) Call(ctx context.Context, address string, r *filespb.Request) (*filespb.Reply, error) {
	conn, err := b.cell.session.Conn.Pool().Get(address)
	if err != nil {
		return nil, err
	}
	reply, err := filespb.NewNameServersClient(conn).Call(ctx, r)
	if err != nil && conn.GetState() != connectivity.Ready {
		return nil, fmt.Errorf("%w: %w", files.ErrNoConnection, pb.FromStatus(err))
	}
	return reply, pb.FromStatus(err)
}

// fileVolume implements files.Volume.
type fileVolume struct{ *Volume }

func (v fileVolume) ReadAt(ctx context.Context, p []byte, off int64) error {
	_, err := v.ReadAtContext(ctx, p, off)
	if v.h.Reader.Salvage && errs.KindOf(err) == errs.Unavailable && salvage.BeyondParity(err) {
		return fmt.Errorf("%w: %w", files.ErrUnreachable, err)
	}
	return err
}

func (v fileVolume) WriteAt(ctx context.Context, p []byte, off int64) error {
	_, err := v.WriteAtContext(ctx, p, off)
	return err
}

func (v fileVolume) WriteDurable(ctx context.Context, p []byte, off int64) error {
	_, err := v.Volume.WriteDurable(ctx, p, off)
	return err
}

func (v fileVolume) Position() files.Position {
	p := v.Volume.Position()
	return files.Position{Epoch: p.Epoch, Seq: p.Seq}
}

func (v fileVolume) CatchUp(ctx context.Context, to files.Position) error {
	return v.Volume.CatchUp(ctx, Position{Volume: uint64(v.h.ID), Epoch: to.Epoch, Seq: to.Seq})
}

func (v fileVolume) Holds(ctx context.Context, off, n int64) (bool, error) {
	for e, err := range v.Extents(ctx, off, n) {
		return e == Extent{off, n}, err
	}
	return false, nil
}

func (v fileVolume) Doubtful(ctx context.Context, off, n int64) (bool, error) {
	return v.h.Doubtful(ctx, layout.Range{Start: layout.BlockNumber(off / layout.BlockSize), Count: layout.Blocks(n)})
}

func (v fileVolume) Stranded() bool { return v.h.Stranded() }

func (v fileVolume) Close(ctx context.Context) error { return v.CloseContext(ctx) }
