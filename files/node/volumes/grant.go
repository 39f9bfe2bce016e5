package volumes

import (
	"context"
	"time"

	"strake/files"
	"strake/internal/errs"
	"strake/proto/filespb"
)

const (
	// GrantTries is how many volumes the node tries, because one may have damage that the name server
	// has yet to learn of. Each try but the last is limited to activateTimeout. A volume whose last owner
	// still holds its lease does not count, because each crash of a mount leaves one for a while.
	GrantTries      = 4
	activateTimeout = 10 * time.Second
)

// Allocate returns fresh addresses. The caller must release the volume.
func (p *Pool) Allocate(ctx context.Context, blocks uint64) (*Volume, files.Address, error) {
	for {
		if v, address := p.takeAddresses(blocks); v != nil {
			return v, address, nil
		}
		if err := p.granting.Acquire(ctx); err != nil {
			return nil, 0, err
		}
		v, address := p.takeAddresses(blocks) // Another write may have renewed the grant meanwhile.
		var err error
		if v == nil {
			err = p.renewGrant(ctx)
		}
		p.granting.Release()
		if v != nil || err != nil {
			return v, address, err
		}
	}
}

// takeAddresses takes addresses from the current grant, and adds a user to its volume. It returns nil if
// there are too few.
func (p *Pool) takeAddresses(blocks uint64) (*Volume, files.Address) {
	p.mu.Lock()
	defer p.mu.Unlock()
	v := p.active
	if v == nil || !v.usable() || v.unused() < blocks {
		return nil, 0
	}
	address := v.next
	v.next = address.Plus(blocks)
	v.users++
	return v, address
}

// unused returns how many addresses are left of the volume's last grant.
func (v *Volume) unused() uint64 { return uint64(v.end - v.next) }

// renewGrant makes a volume with a new grant the active one. The caller holds p.granting.
func (p *Pool) renewGrant(ctx context.Context) (err error) {
	var used []*Volume // The session keeps them until the end, so that each try gets a different volume.
	defer func() { p.Release(used...) }()
	var wanted files.VolumeNumber
	if v := p.endGrant(); v != nil {
		used = append(used, v)
		wanted = v.number
	}
	for try := 1; try <= GrantTries && len(used) < files.MaxVolumes; {
		var v *Volume
		v, err = p.requestGrant(ctx, wanted)
		unusable := false
		if err == nil {
			used = append(used, v)
			unusable, err = p.tryToActivate(ctx, v, try == GrantTries)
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

// endGrant abandons the rest of the current grant. If the active volume can take another grant, endGrant
// adds a user to it and returns it. Otherwise it returns nil.
func (p *Pool) endGrant() *Volume {
	p.mu.Lock()
	defer p.mu.Unlock()
	v := p.active
	if v == nil || !v.usable() {
		return nil
	}
	p.abandon(v.number, v.next, v.unused())
	v.next = v.end
	v.users++
	return v
}

// requestGrant asks for addresses, if possible in the wanted volume. The caller must release the volume that it returns.
func (p *Pool) requestGrant(ctx context.Context, wanted files.VolumeNumber) (v *Volume, err error) {
	r := &filespb.Request{Op: &filespb.Request_Grant{Grant: &filespb.Grant{Volume: uint64(wanted)}}}
	_, err = p.cfg.Call(ctx, r, func(reply *filespb.Reply) {
		p.mu.Lock()
		defer p.mu.Unlock()
		granted := reply.Ranges[0]
		number := files.VolumeNumber(granted.Volume)
		if p.own[number] == nil {
			p.own[number] = &Volume{number: number}
		}
		v = p.own[number]
		v.next = files.Address(granted.Address)
		v.end = v.next.Plus(granted.Count)
		v.users++
	})
	return v, err
}

// tryToActivate calls activate. Except on the last try, it also reports whether the volume is unusable
// because it is damaged or takes too long to open.
func (p *Pool) tryToActivate(ctx context.Context, v *Volume, last bool) (unusable bool, err error) {
	if last {
		return false, p.activate(ctx, v)
	}
	bounded, cancel := p.cfg.RT.WithTimeout(ctx, activateTimeout)
	defer cancel()
	err = p.activate(bounded, v)
	tooSlow := (bounded.Err() != nil || errs.KindOf(err) == errs.Deadline) && ctx.Err() == nil
	return err != nil && (tooSlow || files.Damaged(err)), err
}

// activate makes a volume the one that takes new data, and opens it for writing unless it is open.
func (p *Pool) activate(ctx context.Context, v *Volume) (err error) {
	p.mu.Lock()
	handle, lost := v.handle, v.lost
	p.mu.Unlock()
	if lost {
		return errs.New(errs.LeaseHeld, "", "the node has yet to close data volume %d", v.number)
	}
	if handle == nil {
		err = p.retryWhileUnavailable(ctx, func() (err error) {
			handle, err = p.openVolume(ctx, v.number, true)
			return err
		})
		if err != nil {
			return err
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if v.handle == nil { // Its users read the field without the mutex.
		v.handle = handle
	}
	p.active = v
	return nil
}
