package volumes

import (
	"context"
	"slices"

	"strake/files"
	"strake/internal/task"
	"strake/proto/filespb"
)

// maxReported bounds the abandoned ranges of one heartbeat.
const maxReported = 16384

// Abandon releases addresses that no commit will claim. No write to them may be in flight.
func (p *Pool) Abandon(number files.VolumeNumber, address files.Address, count uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.abandon(number, address, count)
}

func (p *Pool) abandon(number files.VolumeNumber, address files.Address, count uint64) {
	if count > 0 && p.own[number] != nil {
		p.abandoned = append(p.abandoned, &filespb.Range{Volume: uint64(number), Address: uint64(address), Count: count})
	}
}

// Report adds the volumes that the node needs to a heartbeat, and the addresses that it has abandoned or
// discarded.
func (p *Pool) Report(beat *filespb.NodeHeartbeat) {
	p.mu.Lock()
	defer p.mu.Unlock()
	beat.Abandoned = slices.Clone(p.abandoned[:min(len(p.abandoned), maxReported)])
	beat.Discarded = slices.Clone(p.discarded)
	beat.WantsGarbage = !p.discarding
	for _, v := range byNumber(p.own) {
		beat.Volumes = append(beat.Volumes, uint64(v.number))
	}
}

// Reported records that the last heartbeat has arrived. The session must not have been lost since Report.
func (p *Pool) Reported(beat *filespb.NodeHeartbeat) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.abandoned = p.abandoned[len(beat.Abandoned):]
	p.discarded = p.discarded[len(beat.Discarded):]
}

// StartDiscarding discards garbage of one volume in the background. done gets a signal when a heartbeat
// can report the discards.
func (p *Pool) StartDiscarding(ctx context.Context, ranges []*filespb.Range, done chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	v := p.own[files.VolumeNumber(ranges[0].Volume)]
	if v == nil || !v.usable() {
		return
	}
	v.users++
	p.discarding = true
	p.cfg.Tasks.Go(func() {
		err := files.Discard(ctx, p.cfg.RT, v.handle, ranges)
		p.mu.Lock()
		defer p.mu.Unlock()
		v.users-- // Unlike Release, this leaves lastUse alone, so that discarding does not keep the volume open.
		p.discarding = false
		if err == nil && !v.lost { // Otherwise the name server hands the ranges out again.
			p.discarded = append(p.discarded, ranges...)
			task.Notify(done)
		}
	})
}

// LoseSession marks the node's own volumes as lost, because the name server has revoked them.
func (p *Pool) LoseSession() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.abandoned, p.discarded = nil, nil
	for _, v := range p.own {
		v.lost = true
	}
}
