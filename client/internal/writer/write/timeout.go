package write

import "time"

const (
	// RaisedMinLate is the minimum request timeout after a timeout has proved spurious.
	RaisedMinLate = MaxLate / 2
	// raisedFloorFor is how long that minimum applies after the last sign that servers are merely busy.
	raisedFloorFor = time.Minute
)

// requestKey identifies a sync or an append.
type requestKey struct {
	sync   SyncID
	append Reply // only its seq, copy and shard
}

// timeoutFloor keeps a writer from failing over from one busy server to the next, which costs seals each
// time. If the request that caused a failover is answered within [RaisedMinLate] after all, the timeout was
// spurious (as for TCP in RFC 3522 and RFC 4015). The minimum timeout then rises from [MinLate] to
// [RaisedMinLate], and stays there while replies keep taking longer than MinLate.
type timeoutFloor struct {
	timedOut requestKey // the request that caused the last failover on timeout
	sentAt   time.Duration
	until    time.Duration
}

// current returns the minimum timeout.
func (p *timeoutFloor) current(now time.Duration) time.Duration {
	if now < p.until {
		return RaisedMinLate
	}
	return MinLate
}

// staleReply raises the floor if a reply that no longer counts shows that the timeout was spurious.
func (p *timeoutFloor) staleReply(now time.Duration, o requestKey) {
	if o == p.timedOut && now-p.sentAt < RaisedMinLate {
		p.until = now + raisedFloorFor
	}
}

// answered records a successful reply. A slow one keeps a raised floor up.
func (p *timeoutFloor) answered(now, sentAt time.Duration) {
	if now < p.until && now-sentAt > MinLate {
		p.until = now + raisedFloorFor
	}
}
