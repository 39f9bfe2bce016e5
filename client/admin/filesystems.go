package admin

import (
	"context"
	"time"

	"strake/files"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/filespb"
	"strake/proto/pb"
)

// FileSystemOptions describe a new file system. All fields but Cache are as in VolumeOptions.
type FileSystemOptions struct {
	Size       int64 // limits the sum of its files' blocks
	K, M       int
	Class      string
	Tier       string
	Overcommit bool
	// Cache makes the file system remove its oldest files when it is full.
	Cache bool
}

// FileSystemInfo describes a file system.
type FileSystemInfo struct {
	ID          uint64 `json:"id"`
	Name        string `json:"name"` // [tenant/]name
	Size        int64  `json:"size_bytes"`
	Cache       bool   `json:"cache"`
	K           int    `json:"k"`
	M           int    `json:"m"`
	Class       string `json:"class"`
	Tier        string `json:"tier"`
	Snapshots   uint64 `json:"snapshots"`
	StoredBytes uint64 `json:"stored_bytes"` // in sealed segments, with parity, snapshots and garbage
	Health      string `json:"health"`       // as in VolumeInfo
	// Format is 2 if the file system can hold hard links, pipes, sockets and extended attributes, and
	// otherwise 1.
	Format int `json:"format"`
	// State is serving, starting, restoring, standby or failing. The fields below are those of the name server's last report.
	State     string `json:"state"`
	Problem   string `json:"problem,omitempty"`
	Server    uint64 `json:"server"` // the chunk server that runs the name server
	UsedBytes uint64 `json:"used_bytes"`
	Names     uint64 `json:"names"`
	Nodes     uint64 `json:"nodes"` // mounts and programs that have it open
}

func (c *Client) fileSystemInfo(fs *filespb.FileSystem) FileSystemInfo {
	s := fs.GetServer()
	info := FileSystemInfo{ID: fs.Id, Name: layout.VolumeName{Tenant: fs.Tenant, Volume: fs.Name}.In(c.session.Tenant), Size: int64(fs.SizeBytes), Cache: fs.Cache,
		K: int(fs.K), M: int(fs.M), Class: fs.Class, Tier: fs.Tier, Snapshots: fs.Snapshots, StoredBytes: fs.StoredBytes, Health: fs.Health,
		Format: max(files.FirstFormat, int(fs.Format)),
		State:  "starting", Problem: s.GetProblem(), Server: s.GetServer(), UsedBytes: s.GetUsedBytes(), Names: s.GetNames(), Nodes: s.GetNodes()}
	if fs.IndexDamage != "" {
		info.Problem = "its index is damaged: " + fs.IndexDamage
	}
	if info.Problem != "" {
		info.State = "failing"
	} else if fs.Standby {
		info.State = "standby"
	} else if fs.Restoring {
		info.State = "restoring"
	} else if s.GetReady() {
		info.State = "serving"
	}
	return info
}

func (c *Client) fileSystems() filespb.FileSystemsClient {
	return filespb.NewFileSystemsClient(c.session.Leader)
}

// CreateFileSystem creates a file system. It shares the name space of volumes, and the methods for volumes resize it, set
// its class and tier, take its snapshots, and undelete or purge it. It gets the newest format.
// Errors: those of CreateVolume.
func (c *Client) CreateFileSystem(ctx context.Context, name string, o FileSystemOptions) (FileSystemInfo, error) {
	options := VolumeOptions{Size: o.Size, K: o.K, M: o.M, Class: o.Class, Tier: o.Tier, Overcommit: o.Overcommit}
	op := "create file system " + name
	if _, err := c.createVolume(ctx, op, name, options, &pb.CreateVolumeRequest{FileSystem: true, Cache: o.Cache}); err != nil {
		return FileSystemInfo{}, err
	}
	if err := c.UpgradeFileSystem(ctx, name, false); err != nil {
		return FileSystemInfo{}, errs.Wrap(err, "%s", op)
	}
	return c.FileSystem(ctx, name)
}

// UpgradeFileSystem gives a file system the newest format that the cell permits. In a finalized cell, that has ACLs and quotas on
// directories. With dryRun it only
// checks that the upgrade is allowed. Error: ErrNotFound.
func (c *Client) UpgradeFileSystem(ctx context.Context, name string, dryRun bool) error {
	op := "upgrade file system " + name
	n, err := c.session.ParseVolume(op, name)
	if err != nil {
		return err
	}
	request := &filespb.UpgradeFileSystemRequest{Command: c.session.NewCommand(), Tenant: n.Tenant, Volume: n.Volume, DryRun: dryRun}
	_, err = c.fileSystems().UpgradeFileSystem(ctx, request)
	return errs.Wrap(err, "%s", op)
}

// FileSystem describes a file system. Error: ErrNotFound, also for a plain volume.
func (c *Client) FileSystem(ctx context.Context, name string) (FileSystemInfo, error) {
	op := "look up file system " + name
	n, err := c.session.ParseVolume(op, name)
	if err != nil {
		return FileSystemInfo{}, err
	}
	fs, err := c.fileSystems().GetFileSystem(ctx, &filespb.GetFileSystemRequest{Tenant: n.Tenant, Volume: n.Volume})
	if err != nil {
		return FileSystemInfo{}, errs.Wrap(err, "%s", op)
	}
	return c.fileSystemInfo(fs), nil
}

// FileSystems lists the file systems of a tenant in name order; "" is all tenants.
func (c *Client) FileSystems(ctx context.Context, tenant string) (list []FileSystemInfo, err error) {
	r, err := c.fileSystems().ListFileSystems(ctx, &filespb.ListFileSystemsRequest{Tenant: tenant})
	for _, fs := range r.GetFileSystems() {
		list = append(list, c.fileSystemInfo(fs))
	}
	return list, errs.Wrap(err, "list file systems")
}

// RemoveFileSystemOptions configure RemoveFileSystem.
type RemoveFileSystemOptions struct {
	Now   bool // free its space at once, instead of keeping it for UndeleteVolume
	Force bool // remove it even while nodes have it open; their calls then fail
}

// removeTimeout covers a failover of the name server, and the nodes' release of their volumes.
const removeTimeout = 30 * time.Second

// RemoveFileSystem removes a file system with its snapshots. Errors: ErrNotFound, ErrBusy (the message names nodes).
func (c *Client) RemoveFileSystem(ctx context.Context, name string, o RemoveFileSystemOptions) error {
	op := "remove file system " + name
	n, err := c.session.ParseVolume(op, name)
	if err != nil {
		return err
	}
	info, err := c.FileSystem(ctx, name)
	if err != nil {
		return err
	}
	defer c.session.BeginWait(op, "waiting for its name server and its nodes")()
	ctx, cancel := context.WithTimeout(ctx, removeTimeout)
	defer cancel()
	request := &filespb.RemoveFileSystemRequest{Command: c.session.NewCommand(), Tenant: n.Tenant, Volume: n.Volume, Force: o.Force}
	if _, err := c.fileSystems().RemoveFileSystem(ctx, request); err != nil || !o.Now {
		return errs.Wrap(err, "%s", op)
	}
	return task.Backoff{First: 50 * time.Millisecond, Max: time.Second}.Retry(ctx, c.session.RT, func() (bool, error) {
		_, err := c.PurgeVolume(ctx, name, info.ID)
		kind := errs.KindOf(err)
		if kind == errs.NotFound { // already purged, because this cell does not keep removed volumes
			return false, nil
		}
		return kind == errs.LeaseHeld || kind == errs.Busy, err
	})
}
