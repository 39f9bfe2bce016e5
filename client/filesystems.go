package client

import (
	"context"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"strake/client/internal/salvage"
	"strake/internal/errs"
	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/files/server"
	"strake/internal/layout"
	"strake/internal/privatefield"
	"strake/proto/pb"
)

// nameServerHeaders is the number of stripes after which an index volume's map checkpoint is due. A name
// server that takes over must replay the stripes since the last checkpoint.
const nameServerHeaders = 16 << 10

// backendField has an unexported name, so that embedding it adds no field to the API.
type backendField = privatefield.Value[fileBackend]

// linkBackend lets files.CellOf and leaderlink.Of reach c. A copy of a Cell needs a link of its own.
func (c *Cell) linkBackend() { *privatefield.In(&c.backendField) = fileBackend{c} }

// Leader implements leaderlink.Backend.
func (b fileBackend) Leader() grpc.ClientConnInterface { return b.cell.session.Conn.Leader() }

// FileBackend returns a value that only strake's own programs can use.
//
// Deprecated: Use package strake/client/filesys.
func (c *Cell) FileBackend() any { return fileBackend{c} }

// ServeNames lets a chunk server run name servers, until it calls stop. It is the value for chunkd.Config.ServeNames.
//
// This released method is why the package imports the name server. The linker leaves that code out of a program
// that has no Janitor.
func (j *Janitor) ServeNames(on grpc.ServiceRegistrar) (stop func()) {
	host := server.NewHost(func(ctx context.Context) (files.Cell, func(), error) {
		cfg := j.config()
		cfg.Owner = ""
		cfg = NewJanitor(cfg).configAs(layout.NameServerJob)
		cfg.Tuning.MapHeaders = nameServerHeaders
		cell, err := Dial(ctx, cfg)
		if err != nil {
			return nil, nil, err
		}
		return fileBackend{cell.ForJob("", "")}, func() { _ = cell.Close() }, nil // at worst, the session expires
	}, j.config().withDefaults().Logger)
	audited, stopReports := j.reportWriters(host)
	filespb.RegisterNameServersServer(on, audited)
	return func() {
		host.Close()
		stopReports()
	}
}

// fileBackend implements files.Cell.
type fileBackend struct{ cell *Cell }

func (b fileBackend) OpenPlain(ctx context.Context, name string, o files.OpenOptions) (*Volume, error) {
	return b.cell.Open(ctx, name, OpenOptions{Write: o.Write, dense: o.Data, noWait: o.Salvage, index: true})
}

func (b fileBackend) Open(ctx context.Context, name string, o files.OpenOptions) (files.Volume, error) {
	v, err := b.OpenPlain(ctx, name, o)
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
