package write

import "time"

const (
	// Patience is how long a participant may take while the writer is patient.
	Patience = MaxLate / 2
	// patientFor is how long it is, after the last sign that servers are merely busy.
	raisedFloorFor = time.Minute
)

// owed names an answer: to a sync, or to an append.
type requestKey struct {
	sync   SyncID
	append Reply // without the incarnation
}

// patience keeps a writer from running from one busy server to the next, at the price of
// some seals each time. If the answer for which a server was left comes after all, and
// soon, the time-out was spurious (as for TCP in RFC 3522 and RFC 4015). From then on
// nobody is late before Patience, for as long as answers take longer than MinLate.
type timeoutFloor struct {
	timedOut requestKey // for which a server was left last
	sentAt   time.Duration
	until    time.Duration
}

// least is the time before which no participant is late.
func (p *timeoutFloor) current(now time.Duration) time.Duration {
	if now < p.until {
		return Patience
	}
	return MinLate
}

// belated takes in an answer that counts no more. It may be that the shard is sealed by now.
func (p *timeoutFloor) staleReply(now time.Duration, o requestKey, f fault) {
	responsive := f == none || f == retryable || f == shardGone
	if o.append.Incarnation = 0; responsive && o == p.timedOut && now-p.sentAt < Patience {
		p.until = now + raisedFloorFor
	}
}

// answered takes in a good answer that counts.
func (p *timeoutFloor) answered(now, sentAt time.Duration) {
	if now < p.until && now-sentAt > MinLate {
		p.until = now + raisedFloorFor
	}
}
