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
	// The handle of another's is closed after followedIdle.
	ownIdle, followedIdle = time.Minute, 5 * time.Minute
	closeTimeout          = 10 * time.Second
	// maxOpening bounds the volumes that are being opened for reading, each of which replays a log.
	maxOpening = 4
	// grantTries is how many volumes the node tries. The last owner of one may still hold its lease, and one may have
	// damage that the name server has yet to learn of. Each but the last gets activateTimeout.
	grantTries      = 4
	activateTimeout = 10 * time.Second
)

// volumes is the part of an FS that knows the data volumes.
type volumes struct {
	own       map[uint64]*volume // that the session has been granted
	active    *volume            // takes new data; may be nil
	followed  map[uint64]*volume
	positions map[uint64]files.Position

	abandoned, discarded []*filespb.Range // for the next heartbeat
	discarding           bool
}

func newVolumes() volumes {
	return volumes{own: map[uint64]*volume{}, followed: map[uint64]*volume{}, positions: map[uint64]files.Position{}}
}

// volume is a data volume. Its handle does not change once it is set.
type volume struct {
	number  uint64
	handle  files.Volume
	opening *task.Semaphore // of one that is followed
	users   int
	lastUse time.Time

	next, end     uint64 // the rest of the last grant
	lost, closing bool
}

func (v *volume) usable() bool { return v.handle != nil && !v.lost && v.handle.Err() == nil }

// release ends one use of a volume. The caller holds mu.
func (fs *FS) release(v *volume) { v.users, v.lastUse = v.users-1, fs.cfg.RT.Now() }

func (fs *FS) openVolume(ctx context.Context, number uint64, write bool) (files.Volume, error) {
	options := files.OpenOptions{Write: write, Data: true, Salvage: fs.cfg.Salvage || fs.cfg.NoWait}
	return fs.cfg.Cell.Open(ctx, fs.cfg.Name.Tenant+"/"+files.DataVolume(fs.id, number), options)
}

// learn records how far volumes are flushed. The caller holds mu.
func (fs *FS) learn(positions []*filespb.VolumePosition) {
	for _, p := range positions {
		if at := (files.Position{Epoch: p.Epoch, Seq: p.Seq}); fs.positions[p.Volume].Before(at) {
			fs.positions[p.Volume] = at
		}
	}
}

// readVolume reads bytes that were written. It returns files.ErrHole if they have been discarded.
func (fs *FS) readVolume(ctx context.Context, number uint64, p []byte, off int64) error {
	return fs.withVolume(ctx, number, func(v files.Volume) error { return v.ReadAt(ctx, p, off) })
}

// withVolume runs a read through the node's writer, or through a handle that catches up when it finds a hole.
func (fs *FS) withVolume(ctx context.Context, number uint64, read func(files.Volume) error) error {
	var v *volume
	var at files.Position
	fs.locked(func() {
		if v, at = fs.own[number], fs.positions[number]; v == nil || !v.usable() {
			if fs.followed[number] == nil {
				fs.followed[number] = &volume{number: number, opening: task.NewSemaphore(fs.cfg.RT, 1)}
			}
			v = fs.followed[number]
		}
		v.users++
	})
	defer fs.locked(func() { fs.release(v) })
	if v.opening == nil {
		if err := read(v.handle); err == nil || v.handle.Err() == nil {
			return err
		}
		return fs.withVolume(ctx, number, read)
	}
	err := fs.follow(ctx, v)
	if err == nil {
		if err = read(v.handle); errors.Is(err, files.ErrHole) {
			if err = v.handle.CatchUp(ctx, at); err == nil {
				err = read(v.handle)
			}
		}
	}
	if errs.KindOf(err) == errs.NotFound { // the volume was empty, and is removed
		return files.ErrHole
	}
	return err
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
	if err == nil {
		fs.locked(func() { v.handle = handle })
	}
	return err
}

// allocate returns fresh addresses. The caller must release the volume.
func (fs *FS) allocate(ctx context.Context, blocks uint64) (v *volume, address uint64, err error) {
	take := func() bool {
		fs.mu.Lock()
		defer fs.mu.Unlock()
		if v = fs.active; v == nil || !v.usable() || v.end-v.next < blocks {
			return false
		}
		address, v.next, v.users = v.next, v.next+blocks, v.users+1
		return true
	}
	for err == nil && !take() {
		if err = fs.granting.Acquire(ctx); err != nil {
			break
		}
		if take() {
			fs.granting.Release()
			break
		}
		err = fs.renewGrant(ctx)
		fs.granting.Release()
	}
	return v, address, err
}

// renewGrant makes a volume with a new grant the active one. The caller holds fs.granting.
func (fs *FS) renewGrant(ctx context.Context) (err error) {
	var used []*volume // they stay the session's meanwhile, so that each try gets another
	defer fs.locked(func() {
		for _, v := range used {
			fs.release(v)
		}
	})
	wanted := &filespb.Grant{}
	fs.locked(func() {
		if v := fs.active; v != nil && v.usable() {
			fs.abandon(v.number, v.next, v.end-v.next)
			v.users++
			v.next, wanted.Volume, used = v.end, v.number, append(used, v)
		}
	})
	for try := 1; try <= grantTries; try++ {
		var v *volume
		_, err = fs.call(ctx, &filespb.Request{Op: &filespb.Request_Grant{Grant: wanted}}, func(reply *filespb.Reply) {
			r := reply.Ranges[0]
			if fs.own[r.Volume] == nil {
				fs.own[r.Volume] = &volume{number: r.Volume}
			}
			v = fs.own[r.Volume]
			v.next, v.end, v.users, used = r.Address, r.Address+r.Count, v.users+1, append(used, v)
		})
		unusable := false
		if err == nil {
			unusable, err = fs.tryToActivate(ctx, v, try == grantTries)
		}
		if kind := errs.KindOf(err); !unusable && kind != errs.LeaseHeld && kind != errs.AlreadyExists {
			break
		}
		wanted = &filespb.Grant{}
	}
	return err
}

// tryToActivate is activate that reports whether the volume is damaged or, unless it is the last try, takes too long.
func (fs *FS) tryToActivate(ctx context.Context, v *volume, last bool) (unusable bool, err error) {
	if last {
		return false, fs.activate(ctx, v)
	}
	bounded, cancel := fs.cfg.RT.WithTimeout(ctx, activateTimeout)
	defer cancel()
	err = fs.activate(bounded, v)
	tooSlow := (bounded.Err() != nil || errs.KindOf(err) == errs.Deadline) && ctx.Err() == nil
	return err != nil && (tooSlow || files.Damaged(err)), err
}

func (fs *FS) activate(ctx context.Context, v *volume) (err error) {
	var handle files.Volume
	var lost bool
	if fs.locked(func() { handle, lost = v.handle, v.lost }); lost {
		return errs.New(errs.LeaseHeld, "", "the node has yet to close data volume %d", v.number)
	}
	if handle == nil {
		if handle, err = fs.openVolume(ctx, v.number, true); err != nil {
			return err
		}
	}
	fs.locked(func() { v.handle, fs.active = handle, v })
	return nil
}

// abandon gives up addresses that no write is in flight for. The caller holds mu.
func (fs *FS) abandon(number, address, count uint64) {
	if count > 0 && fs.own[number] != nil {
		fs.abandoned = append(fs.abandoned, &filespb.Range{Volume: number, Address: address, Count: count})
	}
}

// closeIdleVolumes closes volumes in the background. The caller holds mu.
func (fs *FS) closeIdleVolumes(now time.Time) {
	for _, v := range sortedValues(fs.own) {
		if v.users == 0 && !v.closing && (v != fs.active || !v.usable() || now.Sub(v.lastUse) > ownIdle) {
			v.lost = true
			v.closing = fs.tasks.Go(func() {
				fs.closeVolume(context.Background(), v)
				fs.locked(func() { delete(fs.own, v.number) })
			})
		}
	}
	for _, v := range sortedValues(fs.followed) {
		if v.users == 0 && now.Sub(v.lastUse) > followedIdle && fs.tasks.Go(func() { fs.closeVolume(context.Background(), v) }) {
			delete(fs.followed, v.number)
		}
	}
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
		_ = v.handle.Close(ctx) // all that was committed is flushed, and the cell recovers the volume
	}
}
