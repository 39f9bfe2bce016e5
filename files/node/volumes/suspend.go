package volumes

import (
	"context"
	"maps"

	"strake/files"
	"strake/proto/filespb"
)

// FlushOwn makes all writes durable, and records how far a reader must follow their volumes.
func (p *Pool) FlushOwn(ctx context.Context) error {
	var used []*Volume
	p.mu.Lock()
	for _, v := range byNumber(p.own) {
		if v.usable() {
			v.users++
			used = append(used, v)
		}
	}
	p.mu.Unlock()
	defer p.Release(used...)
	for _, v := range used {
		at := v.handle.Position()
		if err := v.handle.Flush(ctx); err != nil {
			return err
		}
		p.Learn([]*filespb.VolumePosition{{Volume: uint64(v.number), Epoch: at.Epoch, Seq: at.Seq}})
	}
	return nil
}

// Positions returns what the next process must pass to Resume.
func (p *Pool) Positions() map[files.VolumeNumber]files.Position {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.positions)
}

// Resume takes over what an earlier process knew of the volumes.
func (p *Pool) Resume(positions map[files.VolumeNumber]files.Position) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.Copy(p.positions, positions)
}

// Inherit adds a user to a volume that has uncommitted blocks of an earlier process. The heartbeats keep it for
// the session, but it is only read.
func (p *Pool) Inherit(number files.VolumeNumber) *Volume {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.own[number] == nil {
		p.own[number] = &Volume{number: number, lost: true}
	}
	p.own[number].users++
	return p.own[number]
}
