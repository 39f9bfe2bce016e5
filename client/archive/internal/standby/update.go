package standby

import (
	"context"
	"errors"
	"log/slog"

	"google.golang.org/grpc"

	"strake/client"
	"strake/client/archive/internal/filetree"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/repo"
	"strake/client/archive/internal/settings"
	"strake/client/archive/internal/transfer"
	"strake/files"
	"strake/files/names"
	"strake/files/node"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/filespb"
	"strake/proto/pb"
)

// archived is a manifest with the directory that has its objects.
type archived struct {
	repo repo.Repo
	*format.Manifest
}

func (a archived) image() transfer.Stored { return transfer.Stored{Repo: a.repo, Image: a.Images[0]} }

// target is the replica that a job may change.
type target struct {
	cell  *client.Cell
	name  layout.VolumeName
	token uint64
}

// update gives the replica the content of an archive. If earlier archives are given, each block that the
// replica now holds must match one of them.
func (t target) update(ctx context.Context, a archived, earlier []archived) error {
	if a.FileSystem != nil {
		return t.updateFileSystem(ctx, a, earlier)
	}
	return t.updateVolume(ctx, a, earlier)
}

func (t target) updateVolume(ctx context.Context, a archived, earlier []archived) error {
	if err := transfer.Resize(ctx, t.cell, t.name.String(), a.Images[0].Size); err != nil {
		return err
	}
	vol, err := t.cell.Open(ctx, t.name.String(), client.OpenOptions{Write: true, Force: true}) // Force fences an earlier job.
	if err != nil {
		return err
	}
	u := &transfer.Update{To: a.image(), Volume: vol, Progress: func(int64) {}}
	for _, was := range earlier {
		u.Was = append(u.Was, was.image())
	}
	_, err = u.Run(ctx)
	return transfer.CloseVolume(ctx, vol, err)
}

func (t target) updateFileSystem(ctx context.Context, a archived, earlier []archived) error {
	// A cell that is not finalized gets the files now, and the quotas with a later step.
	if err := settings.Decode(a.Settings).RestoreQuotas(ctx, t.cell, t.name); err != nil && !errors.Is(err, errs.Version) {
		return err
	}
	if len(earlier) > 0 && earlier[0].Images[0].Digest == a.Images[0].Digest && earlier[0].FileSystem.Size == a.FileSystem.Size {
		return nil
	}
	index, err := transfer.ReadIndex(ctx, a.repo, a.Manifest)
	if err != nil {
		return err
	}
	if err := filetree.AllowFormat(ctx, t.cell, t.name.String(), index); err != nil {
		return err
	}
	blocks := &transfer.Blocks{Repo: a.repo, Images: a.Images}
	u := &filetree.Updater{Restorer: filetree.Restorer{From: index, Read: blocks.Read, Progress: func(int64) {}}, Matches: blocks.Matches}
	u.Load = func(ctx context.Context) (*names.View, error) { return filetree.ReadIndex(ctx, t.cell, t.name) }
	if len(earlier) > 0 && isSameFileSystem(earlier[0].Origin, a.Origin) {
		u.Base, err = transfer.ReadIndex(ctx, earlier[0].repo, earlier[0].Manifest)
		if err != nil && !repo.IsUnreadable(err) {
			return err
		}
	}
	if err := transfer.Resize(ctx, t.cell, t.name.String(), max(a.FileSystem.Size, int64(index.UsedBytes()))); err != nil {
		return err
	}
	u.To, err = node.Open(ctx, node.Config{RT: task.Real, Log: slog.New(slog.DiscardHandler), Cell: jobCell{t.cell.Internal().Files(), t.token},
		Name: t.name, Owner: "the standby", Restoring: true})
	if err != nil {
		return err
	}
	err = u.Run(ctx)
	closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), transfer.ReleaseTimeout)
	defer cancel()
	_ = u.To.Close(closing) // After a success, all files are committed.
	return err
}

// isSameFileSystem reports whether two snapshots give the same meaning to inode numbers and addresses.
func isSameFileSystem(a, b format.Origin) bool { return a.Cell == b.Cell && a.Volume == b.Volume }

// jobCell adds the job's token to the calls with which a node finds its name server, so that these calls
// fail for a job without a valid token.
type jobCell struct {
	files.Cell
	token uint64
}

func (c jobCell) Meta() filespb.FileSystemsClient { return jobLeader{c.Cell.Meta(), c.token} }

type jobLeader struct {
	filespb.FileSystemsClient
	token uint64
}

func (l jobLeader) GetFileSystem(ctx context.Context, r *filespb.GetFileSystemRequest, options ...grpc.CallOption) (*filespb.FileSystem, error) {
	return l.FileSystemsClient.GetFileSystem(pb.AsStandbyJob(ctx, l.token), r, options...)
}
