package files

import (
	"context"
	"errors"
	"fmt"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/filespb"
)

// Cell is a session with a cell. Package client has the real one (see Link), and package simclient the simulator's.
type Cell interface {
	// Open opens TENANT/VOLUME[@SNAPSHOT]. It never takes a lease by force.
	Open(ctx context.Context, name string, o OpenOptions) (Volume, error)
	// OpenRemains opens what is left of an index volume, or of its snapshot.
	OpenRemains(ctx context.Context, name string) (Remains, error)
	// Meta returns a client for the metadata leader.
	Meta() filespb.FileSystemsClient
	// Call sends a request to the chunk server at the given control address. It does not retry.
	Call(ctx context.Context, address string, r *filespb.Request) (*filespb.Reply, error)
}

// OpenOptions configure Cell.Open.
type OpenOptions struct {
	Write bool
	// Data is for a data volume. It reads nothing ahead, and fails with ErrHole where other volumes return zeros.
	// A reader of a data volume finds its blocks by the stripe headers if the volume's log or map is lost.
	Data bool
	// Salvage makes a reader skip servers that are down instead of waiting for them.
	Salvage bool
}

// ErrHole is the error for a block that a data volume does not have, or not yet as far as the handle knows.
var ErrHole = errors.New("the blocks are not stored")

// ErrUnreachable marks the error of a read with OpenOptions.Salvage that needs chunk servers which are down.
var ErrUnreachable = errors.New("more shards are on servers that are down than parity covers")

// Position is a point in a volume's log.
type Position struct{ Epoch, Seq uint64 }

// Before reports whether p is earlier than q, if both were flushed.
func (p Position) Before(q Position) bool { return p.Seq < q.Seq }

// Volume is an open volume, as client.Volume documents it. Offsets and lengths are in bytes.
type Volume interface {
	ReadAt(ctx context.Context, p []byte, off int64) error
	WriteAt(ctx context.Context, p []byte, off int64) error
	WriteDurable(ctx context.Context, p []byte, off int64) error
	Discard(ctx context.Context, off, n int64) error
	Flush(ctx context.Context) error
	// Position returns a position that covers all acknowledged writes, or all writes of a snapshot.
	Position() Position
	CatchUp(ctx context.Context, to Position) error
	// Holds reports whether all of a range is stored. It reads only the volume's map.
	Holds(ctx context.Context, off, n int64) (bool, error)
	// Doubtful reports whether a range that is stored may still be unreadable, as far as the cell knows.
	Doubtful(ctx context.Context, off, n int64) (bool, error)
	// Stranded reports whether a reader has found the volume too damaged for a writer to open it.
	Stranded() bool
	// Err returns why a writer has stopped.
	Err() error
	Close(ctx context.Context) error
}

// Remains is what is left of a damaged volume. It is not safe for concurrent use.
type Remains interface {
	// Written returns the parts of a range that hold data, or did before it was lost, in ascending order.
	Written(ctx context.Context, blocks layout.Range) ([]layout.Range, error)
	// Read fills p with whole blocks, and returns the ranges that are lost, in ascending order.
	Read(ctx context.Context, p []byte, first layout.BlockNumber) (lost []layout.Range, err error)
	// Truncated reports whether there may be lost writes that Written does not report.
	Truncated() bool
	Close(ctx context.Context) error
}

// Gap is a part of an index's log that is lost. All its transactions have clocks above After and below Before.
type Gap struct{ After, Before Clock }

// IndexDamaged returns the error for a file system or snapshot whose index cannot be loaded.
func IndexDamaged(name string, cause error) error {
	if errs.KindOf(cause) == errs.Undecided { // For compatibility, programs get Corrupt in this case.
		return errs.As(cause, errs.Corrupt, "its index waits for its recovery").(*errs.Error).
			WithHint("see which servers it needs: strake status")
	}
	return errs.As(cause, errs.Corrupt, "its index is damaged").(*errs.Error).
		WithHint("read the files that are left: strake mount %s DIR --salvage", name)
}

// Damaged reports whether an error of a volume means that shards are lost or corrupt, or that it cannot be recovered.
func Damaged(err error) bool {
	switch errs.KindOf(err) {
	case errs.Corrupt, errs.NotHere, errs.StaleGeneration, errs.Undecided:
		return true
	}
	return false
}

// WaitEnded returns the error of a wait whose context has ended. It matches the context's error,
// and quotes the last failure without taking on its kind.
func WaitEnded(ctx context.Context, op string, last error) error {
	e := &errs.Error{Op: op, Kind: errs.KindOf(ctx.Err()), Cause: ctx.Err()}
	if text := last.Error(); text != fmt.Sprint(ctx.Err()) {
		e.Message = text
	}
	return e
}
