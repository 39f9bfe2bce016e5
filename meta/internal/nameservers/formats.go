package nameservers

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"strake/internal/errs"
	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/layout"
	"strake/meta/internal/annotation"
	"strake/meta/internal/consensus"
	"strake/meta/internal/wire"
	"strake/meta/state"
)

// isOld reports whether a chunk server runs release 0.3, whose name servers support neither shared locks
// nor files.LinksFormat. Earlier releases run no name server at all.
func isOld(s *state.Server) bool {
	return strings.HasPrefix(strings.TrimPrefix(s.Version, "v"), "0.3.")
}

func oldServers(view *state.View) (ids []uint64) {
	for _, s := range view.Servers() {
		if isOld(&s) {
			ids = append(ids, uint64(s.ID))
		}
	}
	return ids
}

// format returns the highest format version that a file system's index may use. A metadata restore can
// revert the annotation, but not the content of the index.
func (c *Controller) format(view *state.View, index *state.Volume) uint32 {
	allowed, _ := strconv.ParseUint(annotation.Value(view, index, files.FormatAnnotation), 10, 32) // It is 0 if there is none.
	return max(files.FirstFormat, uint32(allowed), c.Server(index).GetFormat())
}

// AllowsLinks reports whether some file system may use files.LinksFormat, which release 0.3 cannot serve.
func (c *Controller) AllowsLinks(view *state.View) bool {
	return slices.ContainsFunc(view.FileSystems(), func(index *state.Volume) bool { return c.format(view, index) >= files.LinksFormat })
}

// UpgradeFileSystem implements filespb.FileSystemsServer.
func (c *Controller) UpgradeFileSystem(ctx context.Context, r *filespb.UpgradeFileSystemRequest) (*filespb.UpgradeFileSystemReply, error) {
	view, index, err := c.find(ctx, wire.RefIn(r.GetTenant(), r.GetVolume(), 0))
	if err != nil {
		return nil, err
	}
	if old := oldServers(view); len(old) > 0 {
		return nil, errs.New(errs.Version, "", "release 0.3.0 still runs on %s, such as server %d", layout.CountText(len(old), "chunk server", "chunk servers"), old[0]).
			WithHint("upgrade or remove those first")
	}
	if r.GetDryRun() {
		return &filespb.UpgradeFileSystemReply{}, nil
	}
	return &filespb.UpgradeFileSystemReply{}, c.store.Update(ctx, state.CommandID(r.GetCommand()), func(tx *consensus.Tx) error {
		annotation.Set(tx, index, files.FormatAnnotation, strconv.Itoa(files.FormatVersion))
		return nil
	})
}

// candidates returns the chunk servers that may run a file system's name server. An old server is a
// candidate only if no other is up, because nodes that use shared locks are blocked while an old server
// runs the name server.
func (c *Controller) candidates(view *state.View, index *state.Volume) (ids []layout.ServerID) {
	var old []layout.ServerID
	for _, s := range view.Servers() {
		switch {
		case !c.leader.TakesWork(&s):
		case isOld(&s):
			old = append(old, s.ID)
		default:
			ids = append(ids, s.ID)
		}
	}
	if len(ids) == 0 && c.format(view, index) == files.FirstFormat {
		return old
	}
	return ids
}

// unsharedLocks warns if a node's locks do not exclude the file system's other nodes, or returns "".
func unsharedLocks(view *state.View, index *state.Volume, report *filespb.NameServer) string {
	unshared := report.GetUnsharedNodes()
	if report.GetReady() && report.Format == 0 { // The name server itself runs release 0.3.
		unshared = report.Nodes
	}
	if unshared == 0 || report.Nodes < 2 {
		return ""
	}
	remedy := "upgrade those nodes, and mount it there again"
	if len(oldServers(view)) > 0 {
		remedy = "upgrade all chunk servers, and then mount it again on each node"
	}
	return fmt.Sprintf("on %d of the %d nodes of file system %s, flock and fcntl locks hold only within the node\n%s; list them: strake fs show %[3]s",
		unshared, report.Nodes, index.FullName(), remedy)
}
