package client

import (
	"context"
	"log/slog"
	"time"

	"google.golang.org/grpc"

	"strake/client/internal/session"
	"strake/files"
	"strake/internal/identity"
	"strake/internal/layout"
	"strake/proto/pb"
	"strake/proto/transport"
)

// InternalConfig has the settings of strake's own commands and tests. Zero fields select the defaults.
//
// It is unstable: any release may change it.
type InternalConfig struct {
	// Cell is the only cell that may answer. By default any cell may.
	Cell layout.CellID
	// Janitor lets other clients take this client's leases without force.
	Janitor bool
	// AcceptOldLeader lets a test watch a cell of a release that this one does not work with.
	AcceptOldLeader bool
	// MismatchLog lets a command that sets no Logger log wrong blocks.
	MismatchLog *slog.Logger
	// Processors is the number of processors of a modelled machine; default GOMAXPROCS.
	Processors int
	// MapHeaders is the number of stripes after which a map checkpoint is due; default 1 Mi.
	MapHeaders int64
	// CloseHeaders is how many stripes trigger a checkpoint when a volume is closed;
	// default 512.
	CloseHeaders int64
	// CleanEvery is how often a writer checks whether its volume needs cleaning;
	// default 5 s, negative: never.
	CleanEvery time.Duration
}

// InternalCell has the methods of a Cell that only strake's own packages call.
//
// It is unstable: any release may change it.
type InternalCell struct{ cell *Cell }

// Internal is for strake's own packages. It is unstable: any release may change it.
func (c *Cell) Internal() InternalCell { return InternalCell{c} }

// Leader returns the connection to the metadata leader. Calls on it follow a change of leader, and return typed errors.
func (i InternalCell) Leader() grpc.ClientConnInterface { return i.cell.session.Conn.Leader() }

// Session returns the session with the metadata service.
func (i InternalCell) Session() *session.Session { return i.cell.session }

// Credentials returns the client's certificate and CAs, or nil without TLS.
func (i InternalCell) Credentials() *identity.Credentials { return i.cell.cfg.Credentials.loaded() }

// TagID returns the ID of an open tag, or 0 for a volume or a snapshot that is no tag.
func (i InternalCell) TagID(v *Volume) SnapshotID {
	if v.h.Snapshot.GetKind() != "tag" {
		return 0
	}
	return SnapshotID(v.h.Snapshot.GetId())
}

// Traffic counts the traffic on the data connections.
func (i InternalCell) Traffic() transport.Counters { return i.cell.transport.Counters() }

// Files returns the cell as a file system uses it.
func (i InternalCell) Files() files.Cell { return fileBackend(i) }

// OpenFileVolume opens one of a file system's volumes like any other volume.
func (i InternalCell) OpenFileVolume(ctx context.Context, name string, o files.OpenOptions) (*Volume, error) {
	return i.cell.Open(ctx, name, OpenOptions{Write: o.Write, dense: o.Data, noWait: o.Salvage, index: true})
}

// Recover recovers a volume that has no writer, and seals the segments that were left open. It logs the reason.
func (i InternalCell) Recover(ctx context.Context, id VolumeID, reason string) (cut Seq, sealed int, err error) {
	i.cell.cfg.Logger.Info("recovering volume", "volume", id, "reason", reason)
	return i.cell.volumes.Takeover.Recover(ctx, id)
}

// Collect cleans or flattens a volume that has no writer. It returns the bytes that it moved, and the garbage that remains.
func (i InternalCell) Collect(ctx context.Context, id VolumeID) (moved, garbage uint64, err error) {
	r, err := i.cell.volumes.Collect(ctx, id)
	return uint64(r.Moved), uint64(r.Garbage), err
}

// DigestTag is like Cell.DigestTag, but does not read the parts of the tag that it shares with earlier ones.
// It also reports its progress and the leaves to the leader.
func (i InternalCell) DigestTag(ctx context.Context, id SnapshotID) error {
	tags := i.cell.tags()
	tags.Leaves, tags.Peers = pb.NewLeafHashesClient(i.Leader()), pb.NewPeersClient(i.Leader())
	return tags.Record(ctx, uint64(id))
}
