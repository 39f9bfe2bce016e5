package lateness

import (
	"slices"
	"time"

	"strake/internal/layout"
)

const (
	// A device's penalty is the time that it has kept late requests waiting. The device is suspect when its
	// penalty exceeds factor times that of its peers by threshold. It is then quarantined (avoided) for a
	// while.
	threshold = 30 * time.Millisecond
	// One observation adds at most maxPenaltyStep, so a pause of the client itself cannot reach the threshold.
	maxPenaltyStep = threshold / 2
	// A penalty halves in this time. So does the remembered length of the last quarantine, which a relapse
	// doubles.
	penaltyHalfLife   = 10 * time.Second
	firstQuarantine   = time.Second
	longestQuarantine = time.Minute
)

// state says whether a device is used. Time alone can end a state, so it is derived and not stored.
type state uint8

const (
	trusted     state = iota // The device is used as usual, although it may have a penalty.
	quarantined              // It is avoided until its quarantine ends.
	unanswered               // A writer has failed over from it, and it is avoided until it replies.
)

// device holds the evidence that one device is slow.
type device struct {
	server layout.ServerID
	// penalty is the time that the device has kept late requests waiting, as of the end of the last such wait.
	penalty decaying
	// quarantine is the length of the latest quarantine, as of its end.
	quarantine decaying
	// unansweredUntil bounds the wait for a request that a writer has abandoned. It is zero after any reply.
	unansweredUntil time.Time
	abandonedAt     time.Time // when a writer last failed over from the device
	expiredSince    time.Time // see Expired
}

func (e *Estimator) deviceOf(r Request) *device {
	d := e.devices[r.Device]
	if d == nil {
		d = &device{}
		e.devices[r.Device] = d
	}
	d.server = r.Server
	return d
}

func (d *device) clearPending() { d.unansweredUntil, d.expiredSince = time.Time{}, time.Time{} }

func (d *device) stateAt(now time.Time) state {
	switch {
	case now.Before(d.unansweredUntil):
		return unanswered
	case now.Before(d.quarantine.at):
		return quarantined
	}
	return trusted
}

func (d *device) suspect(now time.Time) bool { return d.stateAt(now) != trusted }

// penalizeIfWitnessed penalizes a device only if a fast peer has answered meanwhile (R3 in doc.go).
func (e *Estimator) penalizeIfWitnessed(r Request, start, now time.Time) {
	if !e.groupOf(r).hasWitness(e.serverOf(r).slot, e.waitsSince(r), start, now) {
		return
	}
	e.penalize(r, start, now)
}

// penalize adds the time since start to a device's penalty, which may make the device suspect (R4). Requests
// that wait at the same time count once.
func (e *Estimator) penalize(r Request, start, now time.Time) {
	g, slot, d := e.groupOf(r), e.serverOf(r).slot, e.deviceOf(r)
	if d.suspect(now) {
		return
	}
	lost := min(max(now.Sub(later(start, d.penalty.at)), 0), maxPenaltyStep)
	d.penalty = decaying{d.penalty.valueAt(now, penaltyHalfLife) + lost, now}
	baseline, _ := g.baseline(slot, start, func(p *peer) time.Duration { return p.penalty.valueAt(now, penaltyHalfLife) })
	if d.penalty.value >= threshold+factor*baseline {
		e.beginQuarantine(d, now)
	}
}

// beginQuarantine quarantines a device, for longer after each quick relapse (R5).
func (e *Estimator) beginQuarantine(d *device, now time.Time) {
	e.dropCleared(now)
	quarantine := min(max(2*d.quarantine.valueAt(now, penaltyHalfLife), firstQuarantine), longestQuarantine)
	d.quarantine, e.suspects = decaying{quarantine, now.Add(quarantine)}, append(e.suspects, d)
}

func (e *Estimator) dropCleared(now time.Time) {
	e.suspects = slices.DeleteFunc(e.suspects, func(d *device) bool { return !d.suspect(now) })
}

// Abandoned records that a writer has failed over from a device while a request is outstanding.
func (e *Estimator) Abandoned(r Request, now time.Time) {
	d := e.deviceOf(r)
	if !d.suspect(now) {
		e.beginQuarantine(d, now)
	}
	// Reset the penalty, because the device's peers are compared with it. Otherwise, in a series of
	// pauses, each would take longer to detect than the last.
	d.penalty, d.abandonedAt = decaying{at: now}, now
	d.unansweredUntil = now.Add(longestQuarantine)
}

// Suspect reports whether a device should be avoided.
func (e *Estimator) Suspect(id layout.DeviceID, now time.Time) bool {
	d := e.devices[id]
	return d != nil && d.suspect(now)
}

// Relapsed reports whether a request's device is suspect again, and has lately been suspect for several times
// as long as its peers (R8).
func (e *Estimator) Relapsed(r Request, now time.Time) bool {
	if !e.Suspect(r.Device, now) {
		return false
	}
	ofPeers, _ := e.groupOf(r).baseline(e.serverOf(r).slot, now, func(p *peer) time.Duration { return p.device.quarantine.valueAt(now, penaltyHalfLife) })
	return e.devices[r.Device].quarantine.value > firstQuarantine+factor*ofPeers
}

// AnySuspect reports whether any device is suspect.
func (e *Estimator) AnySuspect(now time.Time) bool {
	e.dropCleared(now)
	return len(e.suspects) > 0
}

// SuspectServers lists the servers that writers should avoid. A server stores the appends of a connection in
// order, so one bad device also delays the appends to the server's other devices. awaited lists the
// servers that have yet to reply to a writer. slow lists the other suspects, but only a few, so that enough
// servers remain for a segment.
func (e *Estimator) SuspectServers(now time.Time) (awaited, slow []layout.ServerID) {
	for _, d := range e.suspects {
		if d.stateAt(now) == unanswered && !slices.Contains(awaited, d.server) {
			awaited = append(awaited, d.server)
		}
	}
	room := max(len(e.servers)/4, 2) - len(awaited)
	for _, d := range e.suspects {
		if len(slow) < room && d.suspect(now) && !slices.Contains(awaited, d.server) && !slices.Contains(slow, d.server) {
			slow = append(slow, d.server)
		}
	}
	return awaited, slow
}
