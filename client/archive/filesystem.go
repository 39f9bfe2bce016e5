package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"syscall"

	"strake/client"
	"strake/client/archive/internal/filetree"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/repo"
	"strake/client/archive/internal/transfer"
	"strake/files"
	"strake/files/locks"
	"strake/files/names"
	"strake/files/node"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
)

const (
	// restoreLock is a file in the top directory that a restore holds locked, to exclude a second restore.
	restoreLock = ".strake-restore"
	// maxIdleReaders bounds the Readers that a restore keeps, each with a page of its image.
	maxIdleReaders = 64
)

// fileSystemImages implements source.images for a file system, which it opens by ID.
func (src *source) fileSystemImages(ctx context.Context, b transfer.Builder, meter *meter, base []format.Image, class string) ([]format.Image, error) {
	name, err := parseName(src.snapshots[0])
	if err != nil {
		return nil, err
	}
	name.Tenant = src.name.Tenant
	tree, err := filetree.Open(ctx, src.cell.ForJob(src.cell.Job(), class), src.manifest.Origin.Volume, name)
	if err != nil {
		return nil, err
	}
	defer tree.Close(ctx)
	imageOf := func(number uint64, vol filetree.Volume, extents transfer.Extents) (format.Image, error) {
		b := b
		if i := slices.IndexFunc(base, func(old format.Image) bool { return old.DataVolume == number }); i >= 0 {
			b.Base = base[i]
		}
		b.Volume = vol
		image, err := b.Build(ctx, extents)
		image.DataVolume = number
		return image, err
	}
	numbers, bytes := tree.DataVolumes()
	index := tree.Index()
	meter.total = bytes
	images := make([]format.Image, 1+len(numbers))
	images[0], err = imageOf(0, index, index.Extents(ctx, 0, index.Size()))
	if err != nil {
		return nil, err
	}
	meter.total += images[0].Content
	for i, number := range numbers {
		data, err := tree.Data(ctx, number)
		if err != nil {
			return nil, err
		}
		images[1+i], err = imageOf(number, data, func(yield func(client.Extent, error) bool) {
			for i := 0; i < len(data.Used) && yield(data.Used[i], nil); i++ {
			}
		})
		if err = cmp.Or(err, data.CloseContext(ctx)); err != nil {
			return nil, err
		}
	}
	return images, nil
}

// restoreFileSystem creates a file system with the archive's files and its snapshot. Until that is complete, an
// annotation keeps other nodes out, and lets a repeated call resume the restore. It returns the files that
// a salvage has left out.
func (j *restorer) restoreFileSystem(ctx context.Context, salvage bool, result *Result) (lost []string, err error) {
	head, digest := headOf(j.to), j.manifest.Images[0].Digest.String()
	view, err := transfer.ReadIndex(ctx, j.repo, j.manifest)
	if err != nil {
		return nil, err
	}
	mark, err := j.prepareFileSystem(ctx, view, result)
	if err != nil || result.Existed {
		return nil, err
	}
	cell := j.cell.ForJob(j.cell.Job(), j.o.Class)
	fs, err := node.Open(ctx, node.Config{RT: task.Real, Log: slog.New(slog.DiscardHandler), Cell: cell.Internal().Files(),
		Name: layout.VolumeName{Tenant: j.to.Tenant, Volume: j.to.Volume}, Owner: "strake archive restore", Restoring: true})
	if err != nil {
		return nil, err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), transfer.ReleaseTimeout)
		defer cancel()
		_ = fs.Close(ctx) // after a success, all files are closed
	}()
	if mark == "" {
		if err := j.claim(ctx, fs, digest); err != nil {
			return nil, err
		}
	}
	if err := filetree.AllowFormat(ctx, j.cell, head, view); err != nil {
		return nil, err
	}
	if lost, err = j.restoreFiles(ctx, view, fs, salvage); err != nil {
		return nil, err
	}
	if err := j.restoreQuotas(ctx); err != nil {
		return nil, err
	}
	if len(lost) > 0 {
		j.markSalvaged()
		result.Name = j.to.String()
	}
	if _, err := j.cell.CreateSnapshots(ctx, j.to.String()); err != nil && !errors.Is(err, errs.AlreadyExists) {
		return nil, err
	}
	return lost, j.cell.SetAnnotation(ctx, head, files.RestoreAnnotation, files.Restoring+digest, digest)
}

// prepareFileSystem creates the target if necessary, and returns its annotation.
func (j *restorer) prepareFileSystem(ctx context.Context, view *names.View, result *Result) (mark string, err error) {
	head, m := headOf(j.to), j.manifest
	fs, err := j.cell.FileSystem(ctx, head)
	if errors.Is(err, errs.NotFound) {
		err = j.createAsArchived(ctx, func(ctx context.Context, o client.VolumeOptions) (err error) {
			fs, err = j.cell.CreateFileSystem(ctx, head, client.FileSystemOptions{Size: max(m.FileSystem.Size, int64(view.UsedBytes())),
				K: o.K, M: o.M, Tier: o.Tier, Class: o.Class, Overcommit: true})
			return err
		})
		if errors.Is(err, errs.AlreadyExists) {
			return "", j.nameInUse()
		}
	}
	if err == nil {
		mark, err = j.cell.Annotation(ctx, head, files.RestoreAnnotation)
	}
	if digest := m.Images[0].Digest.String(); err != nil || mark == files.Restoring+digest {
		return mark, err
	} else if s, err := j.cell.Snapshot(ctx, j.to.String()); err == nil && (mark == digest || j.cell.ID() == m.Origin.Cell && s.ID == m.Origin.Snapshot) {
		result.Existed, result.Transferred = true, 0
		return mark, nil
	}
	if mark != "" || fs.Cache || fs.Snapshots > 0 {
		return mark, j.nameInUse()
	}
	return "", nil
}

func (j *restorer) nameInUse() error {
	return errs.New(errs.AlreadyExists, "", "%s exists, and the archive of a file system needs a new or empty one", headOf(j.to)).
		WithHint("restore under another name with --as")
}

// claim marks the file system as being restored. It fails unless the file system is empty.
func (j *restorer) claim(ctx context.Context, fs *node.FS, digest string) error {
	usage, err := fs.Usage(ctx)
	if err != nil {
		return err
	}
	if usage.Names > 0 {
		return j.nameInUse()
	}
	return j.cell.SetAnnotation(ctx, headOf(j.to), files.RestoreAnnotation, "", files.Restoring+digest)
}

func (j *restorer) restoreFiles(ctx context.Context, view *names.View, fs *node.FS, salvage bool) ([]string, error) {
	// No archived file can have this name, because an index cannot contain its own digest.
	lock := fmt.Sprintf("%s-%.16s", restoreLock, j.manifest.Images[0].Digest)
	h, err := fs.CreateFile(ctx, files.RootInode, lock, 0, node.Creator{})
	if err == syscall.EEXIST {
		var a node.Attr
		if a, err = fs.Lookup(ctx, files.RootInode, lock); err == nil {
			h, err = fs.Open(ctx, a.Inode, true)
		}
	}
	if err == nil && fs.SharesLocks() { // Without shared locks, the open alone excludes other nodes.
		err = h.Lock(ctx, locks.Whole(locks.OneNode, 0, true), nil, node.WaitBriefly)
	}
	if err == syscall.EBUSY {
		return nil, errs.New(errs.Busy, "", "another process is restoring %s", headOf(j.to))
	} else if err != nil {
		return nil, err
	}
	meter := &meter{report: j.o.Progress, phase: "restoring", total: int64(view.UsedBytes())}
	r := &filetree.Restorer{From: view, To: fs, Read: (&dataReaders{repo: j.repo, images: j.manifest.Images}).read, Progress: meter.add, Salvage: salvage}
	return r.Run(ctx, func() error { return cmp.Or(fs.Remove(ctx, files.RootInode, lock, false), h.Close(ctx)) })
}

// dataReaders reads the images of data volumes concurrently. It reuses Readers, which cache the page that
// they last read.
type dataReaders struct {
	repo   repo.Repo
	images []format.Image

	mu   sync.Mutex
	idle []*transfer.Reader // guarded by mu; the newest is last
}

func (d *dataReaders) read(ctx context.Context, volume uint64, p []byte, off int64) error {
	r, err := d.take(volume)
	if err != nil {
		return err
	}
	err = r.ReadAt(ctx, p, off)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.idle = append(d.idle[max(0, len(d.idle)-maxIdleReaders):], r)
	return err
}

func (d *dataReaders) take(volume uint64) (*transfer.Reader, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for i, r := range slices.Backward(d.idle) {
		if r.Image.DataVolume == volume {
			d.idle = slices.Delete(d.idle, i, i+1)
			return r, nil
		}
	}
	i := slices.IndexFunc(d.images, func(image format.Image) bool { return image.DataVolume == volume })
	if i < 1 {
		return nil, format.Corrupt("it has no image of data volume %d", volume)
	}
	return &transfer.Reader{Repo: d.repo, Image: d.images[i]}, nil
}
