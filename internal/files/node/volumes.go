package node

import (
	"context"
	"errors"
	"time"

	"strake/internal/errs"
	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/task"
)

const (
	// An unused volume of the node is released after ownIdle, because its open segments reserve space.
	// The handle of another node's is closed after followedIdle.
	ownIdle      = time.Minute
	followedIdle = 5 * time.Minute
	closeTimeout = 10 * time.Second
	// maxOpening bounds the volumes that are being opened for reading, each of which replays a log.
	maxOpening = 4
	// cellSessionWait is far longer than a process takes to replace its session with the cell.
	cellSessionWait = 2 * time.Minute
)

// volumes is the part of an FS that knows the data volumes. It is guarded by FS.mu.
type volumes struct {
	own      map[files.VolumeNumber]*volume // those that the session has been granted
	active   *volume                        // the one of them that takes new data; may be nil
	followed map[files.VolumeNumber]*volume // those that the node only reads
	// positions says how far each volume is known to be flushed. All extents that the node has lie before that.
	positions map[files.VolumeNumber]files.Position

	abandoned  []*filespb.Range // granted addresses that no commit will claim, until a heartbeat has reported them
	discarded  []*filespb.Range // garbage that the node has discarded, until a heartbeat has reported it
	discarding bool             // a task is discarding garbage, so heartbeats ask for no more
}

func newVolumes() volumes {
	return volumes{
		own:       map[files.VolumeNumber]*volume{},
		followed:  map[files.VolumeNumber]*volume{},
		positions: map[files.VolumeNumber]files.Position{},
	}
}

// volume is a data volume. It is guarded by FS.mu, but a user may read a handle that is set, because that never changes.
type volume struct {
	number  files.VolumeNumber
	handle  files.Volume // nil until it is open
	users   int          // it is not closed while it has any
	lastUse time.Time

	// Only a followed volume has this. It is held while the volume is opened.
	opening *task.Semaphore

	// Only the node's own volumes use these.
	next, end files.Address // the unused part of the last grant
	lost      bool          // it takes no more requests, because the session has ended or it is being closed
	closing   bool          // a task is closing it
}

// usable reports whether one of the node's own volumes can be read and written. The caller holds mu.
func (v *volume) usable() bool { return v.handle != nil && !v.lost && v.handle.Err() == nil }

// release ends one use of a volume. The caller holds mu.
func (fs *FS) release(v *volume) {
	v.users--
	v.lastUse = fs.cfg.RT.Now()
}

// releaseAll is release for a caller that does not hold mu.
func (fs *FS) releaseAll(list ...*volume) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	for _, v := range list {
		fs.release(v)
	}
}

func (fs *FS) openVolume(ctx context.Context, number files.VolumeNumber, write bool) (files.Volume, error) {
	options := files.OpenOptions{Write: write, Data: true, Salvage: fs.cfg.Salvage || fs.cfg.NoWait}
	return fs.openInCell(ctx, fs.cfg.Name.Tenant+"/"+files.DataVolume(fs.id, number), options)
}

// openInCell opens a volume. After a pause or a metadata restore, the cell refuses that until the
// process has noticed the end of its session there, and has opened another. A volume that is not open
// yet has lost nothing with that session, so the node waits.
func (fs *FS) openInCell(ctx context.Context, name string, options files.OpenOptions) (files.Volume, error) {
	rt := fs.cfg.RT
	deadline := rt.Now().Add(cellSessionWait)
	for try := 1; ; try++ {
		v, err := fs.cfg.Cell.Open(ctx, name, options)
		if errs.KindOf(err) != errs.LeaseLost || rt.Now().After(deadline) {
			return v, err
		}
		if rt.Sleep(ctx, retryDelay.Delay(try)) != nil {
			return nil, errs.New(errs.KindOf(ctx.Err()), "wait for a new session with the cell", "%v", err)
		}
	}
}

// learn records how far volumes are flushed. The caller holds mu.
func (fs *FS) learn(positions []*filespb.VolumePosition) {
	for _, p := range positions {
		number, at := files.VolumeNumber(p.Volume), files.Position{Epoch: p.Epoch, Seq: p.Seq}
		if fs.positions[number].Before(at) {
			fs.positions[number] = at
		}
	}
}

// readVolume reads bytes that were written. It returns files.ErrHole if they have been discarded.
func (fs *FS) readVolume(ctx context.Context, number files.VolumeNumber, p []byte, off int64) error {
	return fs.withVolume(ctx, number, func(v files.Volume) error { return v.ReadAt(ctx, p, off) })
}

// withVolume runs a read through the node's writer if it has one, and otherwise through a handle for reading.
func (fs *FS) withVolume(ctx context.Context, number files.VolumeNumber, read func(files.Volume) error) error {
	v, flushed := fs.useForReading(number)
	defer fs.releaseAll(v)
	if isFollowed := v.opening != nil; isFollowed {
		err := fs.readFollowed(ctx, v, flushed, read)
		if errs.KindOf(err) == errs.NotFound { // The volume was empty, and has been removed.
			return files.ErrHole
		}
		return err
	}
	err := read(v.handle)
	if err != nil && v.handle.Err() != nil { // The writer has stopped, so the next attempt follows the volume.
		return fs.withVolume(ctx, number, read)
	}
	return err
}

// useForReading returns a volume, which the caller must release, and how far it is known to be flushed.
func (fs *FS) useForReading(number files.VolumeNumber) (*volume, files.Position) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	v := fs.own[number]
	if v == nil || !v.usable() {
		if fs.followed[number] == nil {
			fs.followed[number] = &volume{number: number, opening: task.NewSemaphore(fs.cfg.RT, 1)}
		}
		v = fs.followed[number]
	}
	v.users++
	return v, fs.positions[number]
}

// readFollowed reads a volume that another node may be writing. A block is written only once (F1), so whatever the handle
// finds is right, and it needs to catch up with the volume's log only when it finds a hole.
func (fs *FS) readFollowed(ctx context.Context, v *volume, flushed files.Position, read func(files.Volume) error) error {
	if err := fs.follow(ctx, v); err != nil {
		return err
	}
	if err := read(v.handle); !errors.Is(err, files.ErrHole) {
		return err
	}
	if err := v.handle.CatchUp(ctx, flushed); err != nil {
		return err
	}
	return read(v.handle)
}

// follow opens a volume for reading, unless it is open.
func (fs *FS) follow(ctx context.Context, v *volume) error {
	if err := v.opening.Acquire(ctx); err != nil {
		return err
	}
	defer v.opening.Release()
	if v.handle != nil {
		return nil
	}
	if err := fs.following.Acquire(ctx); err != nil {
		return err
	}
	defer fs.following.Release()
	handle, err := fs.openVolume(ctx, v.number, false)
	if err != nil {
		return err
	}
	fs.mu.Lock()
	defer fs.mu.Unlock()
	v.handle = handle
	return nil
}

// closeIdleVolumes closes volumes in the background. The caller holds mu.
func (fs *FS) closeIdleVolumes(now time.Time) {
	for _, v := range sortedValues(fs.own) {
		wanted := v == fs.active && v.usable() && now.Sub(v.lastUse) <= ownIdle
		if v.users == 0 && !v.closing && !wanted {
			v.lost = true
			v.closing = fs.tasks.Go(func() { fs.giveBack(v) })
		}
	}
	for _, v := range sortedValues(fs.followed) {
		if v.users > 0 || now.Sub(v.lastUse) <= followedIdle {
			continue
		}
		started := fs.tasks.Go(func() { fs.closeVolume(context.Background(), v) })
		if started { // Otherwise the FS is being closed, which closes the volume.
			delete(fs.followed, v.number)
		}
	}
}

// giveBack closes one of the node's own volumes. Heartbeats list it until then, so that its next owner finds the lease free.
func (fs *FS) giveBack(v *volume) {
	fs.closeVolume(context.Background(), v)
	fs.mu.Lock()
	defer fs.mu.Unlock()
	delete(fs.own, v.number)
}

// closeVolumes closes all volumes, after the tasks have ended.
func (fs *FS) closeVolumes(ctx context.Context) {
	for _, v := range append(sortedValues(fs.own), sortedValues(fs.followed)...) {
		fs.closeVolume(ctx, v)
	}
}

func (fs *FS) closeVolume(ctx context.Context, v *volume) {
	if v.handle != nil {
		ctx, cancel := fs.cfg.RT.WithTimeout(ctx, closeTimeout)
		defer cancel()
		_ = v.handle.Close(ctx) // All that was committed is flushed, and the cell recovers the volume.
	}
}
