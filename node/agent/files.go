package agent

import (
	"context"

	"strake/client"
	"strake/files"
	"strake/files/paths"
	"strake/node/agent/filesystems"
	wire "strake/proto/agent"
)

func fileMethods() methods {
	return methods{
		"fs.list":     method(listFileSystems),
		"fs.stat":     poolMethod((*filesystems.Pool).Stat),
		"fs.readdir":  poolMethod((*filesystems.Pool).ReadDir),
		"fs.mkdir":    poolMethod((*filesystems.Pool).Mkdir),
		"fs.remove":   poolMethod((*filesystems.Pool).Remove),
		"fs.rename":   poolMethod((*filesystems.Pool).Rename),
		"fs.open":     method(openFile),
		"fs.truncate": method(truncateFile),
	}
}

func poolMethod[P, R any](f func(*filesystems.Pool, context.Context, filesystems.Caller, P) (R, error)) handler {
	return method(func(ctx context.Context, c *session, p P) (R, error) { return f(c.server.files, ctx, c.caller(), p) })
}

func (c *session) caller() filesystems.Caller {
	groups := c.peer.groups
	return filesystems.Caller{Cell: c.cell, Class: c.class, Gone: c.gone, User: paths.User{UID: c.peer.user, GID: groups[len(groups)-1], Groups: groups}}
}

func listFileSystems(ctx context.Context, c *session, p struct{ Tenant string }) (map[string][]client.FileSystemInfo, error) {
	list, err := c.cell.FileSystems(ctx, p.Tenant)
	return map[string][]client.FileSystemInfo{"file_systems": list}, err
}

func openFile(ctx context.Context, c *session, p filesystems.Open) (wire.Handle, error) {
	f, err := c.server.files.Open(ctx, c.caller(), p)
	if err != nil {
		return wire.Handle{}, err
	}
	number, err := c.hold(f)
	if err != nil {
		return wire.Handle{}, err
	}
	return f.Describe(ctx, number, false)
}

type truncateParams struct {
	Handle uint32 `json:"handle"`
	Size   uint64 `json:"size"`
}

func truncateFile(ctx context.Context, c *session, p truncateParams) (none, error) {
	f, err := held[*filesystems.File](c, p.Handle)
	if err != nil {
		return none{}, err
	}
	return none{}, f.Truncate(ctx, p.Size)
}

// file returns the file that a handle refers to, or nil if it is not a file.
func (c *session) file(number uint32) *filesystems.File {
	c.mu.Lock()
	defer c.mu.Unlock()
	f, _ := c.handles[number].(*filesystems.File)
	return f
}

// transferFile runs a READ or a WRITE of a file.
func (c *session) transferFile(ctx context.Context, r *request, transfer func(context.Context, []client.Range) error) error {
	buffer, err := c.useBuffer(r.Buffer)
	if err != nil {
		return err
	}
	defer buffer.release()
	total, err := decodeBatch(r, buffer, "the largest file", files.MaxFileBytes)
	if err == nil && r.Op == wire.OpRead {
		err = checkDisjoint(r.ranges)
	}
	if err == nil {
		err = transfer(ctx, r.batch)
	}
	if err == nil {
		r.value = total
	}
	return err
}
