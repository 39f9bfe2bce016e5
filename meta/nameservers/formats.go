package nameservers

import (
	"context"
	"fmt"
	"strconv"

	"strake/files"
	"strake/internal/layout"
	"strake/internal/version"
	"strake/meta/annotation"
	"strake/meta/consensus"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/filespb"
)

// format returns the highest format version that a file system's index may use. A metadata restore can
// revert the annotation, but not the content of the index.
func (c *Controller) format(view *state.View, index *state.Volume) uint32 {
	allowed, _ := strconv.ParseUint(annotation.Value(view, index, files.FormatAnnotation), 10, 32) // It is 0 if there is none.
	return max(files.FirstFormat, uint32(allowed), c.Server(index).GetFormat())
}

// UpgradeFileSystem implements filespb.FileSystemsServer.
func (c *Controller) UpgradeFileSystem(ctx context.Context, r *filespb.UpgradeFileSystemRequest) (*filespb.UpgradeFileSystemReply, error) {
	view, index, err := c.find(ctx, wire.RefIn(r.GetTenant(), r.GetVolume(), 0))
	if err != nil {
		return nil, err
	}
	reply := &filespb.UpgradeFileSystemReply{Format: files.LinksFormat}
	if version.Level(view.Version()) >= version.ACLs {
		reply.Format = files.ACLFormat
	}
	reply.Format = max(reply.Format, c.format(view, index))
	if r.GetDryRun() {
		return reply, nil
	}
	return reply, c.store.Update(ctx, state.CommandID(r.GetCommand()), func(tx *consensus.Tx) error {
		annotation.Set(tx, index, files.FormatAnnotation, strconv.Itoa(int(reply.Format)))
		return nil
	})
}

// candidates returns the chunk servers that may run a file system's name server.
func (c *Controller) candidates(view *state.View, index *state.Volume) (ids []layout.ServerID) {
	format := c.format(view, index)
	for _, s := range view.Servers() {
		if c.leader.TakesWork(&s) && !c.isTooOld(s.ID, format) {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// isTooOld reports whether a chunk server is known not to support a format. One of release 0.6.0 can return to a finalized cell.
func (c *Controller) isTooOld(id layout.ServerID, format uint32) bool {
	levels, heard := c.leader.Alive.Levels(id)
	return format >= files.ACLFormat && heard && levels.Newest < version.ACLs
}

// unsharedLocks warns if a node's locks do not exclude the file system's other nodes, or returns "".
func unsharedLocks(index *state.Volume, report *filespb.NameServer) string {
	if report.GetUnsharedNodes() == 0 || report.Nodes < 2 {
		return ""
	}
	return fmt.Sprintf("on %d of the %d nodes of file system %s, flock and fcntl locks hold only within the node\n"+
		"upgrade those nodes, and mount it there again; list them: strake fs show %[3]s", report.UnsharedNodes, report.Nodes, index.FullName())
}
