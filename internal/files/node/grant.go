package node

import (
	"context"
	"time"

	"strake/internal/errs"
	"strake/internal/files"
	"strake/internal/files/filespb"
)

const (
	// grantTries is how many volumes the node tries, because one may have damage that the name server
	// has yet to learn of. Each but the last gets activateTimeout. A volume whose last owner still holds
	// its lease does not count, because each crash of a mount leaves one for a while.
	grantTries      = 4
	activateTimeout = 10 * time.Second
)

// allocate returns fresh addresses. The caller must release the volume.
func (fs *FS) allocate(ctx context.Context, blocks uint64) (*volume, files.Address, error) {
	for {
		if v, address := fs.takeAddresses(blocks); v != nil {
			return v, address, nil
		}
		if err := fs.granting.Acquire(ctx); err != nil {
			return nil, 0, err
		}
		v, address := fs.takeAddresses(blocks) // Another write may have renewed the grant meanwhile.
		var err error
		if v == nil {
			err = fs.renewGrant(ctx)
		}
		fs.granting.Release()
		if v != nil || err != nil {
			return v, address, err
		}
	}
}

// takeAddresses takes addresses from the current grant, and uses its volume. It returns nil if there are too few.
func (fs *FS) takeAddresses(blocks uint64) (*volume, files.Address) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	v := fs.active
	if v == nil || !v.usable() || v.unused() < blocks {
		return nil, 0
	}
	address := v.next
	v.next = address.Plus(blocks)
	v.users++
	return v, address
}

// unused returns how many addresses are left of the volume's last grant.
func (v *volume) unused() uint64 { return uint64(v.end - v.next) }

// renewGrant makes a volume with a new grant the active one. The caller holds fs.granting.
func (fs *FS) renewGrant(ctx context.Context) (err error) {
	var used []*volume // They stay the session's until the end, so that each try gets another.
	defer func() { fs.releaseAll(used...) }()
	var wanted files.VolumeNumber
	if v := fs.endGrant(); v != nil {
		used = append(used, v)
		wanted = v.number
	}
	for try := 1; try <= grantTries && len(used) < files.MaxVolumes; {
		var v *volume
		v, err = fs.requestGrant(ctx, wanted)
		unusable := false
		if err == nil {
			used = append(used, v)
			unusable, err = fs.tryToActivate(ctx, v, try == grantTries)
		}
		// AlreadyExists means that two attempts of the request have raced to create the volume.
		kind := errs.KindOf(err)
		if !unusable && kind != errs.LeaseHeld && kind != errs.AlreadyExists {
			break
		}
		if v == nil || kind != errs.LeaseHeld {
			try++
		}
		wanted = 0
	}
	return err
}

// endGrant abandons the rest of the current grant. It uses and returns the active volume if that can take another, or nil.
func (fs *FS) endGrant() *volume {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	v := fs.active
	if v == nil || !v.usable() {
		return nil
	}
	fs.abandon(v.number, v.next, v.unused())
	v.next = v.end
	v.users++
	return v
}

// requestGrant asks for addresses, if possible in the wanted volume. The caller must release the volume that it returns.
func (fs *FS) requestGrant(ctx context.Context, wanted files.VolumeNumber) (v *volume, err error) {
	r := &filespb.Request{Op: &filespb.Request_Grant{Grant: &filespb.Grant{Volume: uint64(wanted)}}}
	_, err = fs.call(ctx, r, func(reply *filespb.Reply) {
		granted := reply.Ranges[0]
		number := files.VolumeNumber(granted.Volume)
		if fs.own[number] == nil {
			fs.own[number] = &volume{number: number}
		}
		v = fs.own[number]
		v.next = files.Address(granted.Address)
		v.end = v.next.Plus(granted.Count)
		v.users++
	})
	return v, err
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

// activate makes a volume the one that takes new data, and opens it for writing unless it is open.
func (fs *FS) activate(ctx context.Context, v *volume) (err error) {
	fs.mu.Lock()
	handle, lost := v.handle, v.lost
	fs.mu.Unlock()
	if lost {
		return errs.New(errs.LeaseHeld, "", "the node has yet to close data volume %d", v.number)
	}
	if handle == nil {
		handle, err = fs.openVolume(ctx, v.number, true)
		if err != nil {
			return err
		}
	}
	fs.mu.Lock()
	defer fs.mu.Unlock()
	v.handle = handle
	fs.active = v
	return nil
}

// abandon gives up addresses that no write is in flight for. The caller holds mu.
func (fs *FS) abandon(number files.VolumeNumber, address files.Address, count uint64) {
	if count > 0 && fs.own[number] != nil {
		fs.abandoned = append(fs.abandoned, &filespb.Range{Volume: uint64(number), Address: uint64(address), Count: count})
	}
}
