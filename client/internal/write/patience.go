package write

import "time"

const (
	// Patience is how long a participant may take while the writer is patient.
	Patience = MaxLate / 2
	// patientFor is how long it is, after the last sign that servers are merely busy.
	patientFor = time.Minute
)

// owed names an answer: to a sync, or to an append.
type owed struct {
	sync   SyncID
	append Reply // without the incarnation
}

// patience keeps a writer from running from one busy server to the next, at the price of
// some seals each time. If the answer for which a server was left comes after all, and
// soon, the time-out was spurious (as for TCP in RFC 3522 and RFC 4015). From then on
// nobody is late before Patience, for as long as answers take longer than MinLate.
type patience struct {
	left   owed // for which a server was left last
	sentAt time.Duration
	until  time.Duration
}

// least is the time before which no participant is late.
func (p *patience) least(now time.Duration) time.Duration {
	if now < p.until {
		return Patience
	}
	return MinLate
}

// belated takes in an answer that counts no more. It may be that the shard is sealed by now.
func (p *patience) belated(now time.Duration, o owed, f fault) {
	sound := f == none || f == later || f == gone
	if o.append.Incarnation = 0; sound && o == p.left && now-p.sentAt < Patience {
		p.until = now + patientFor
	}
}

// answered takes in a good answer that counts.
func (p *patience) answered(now, sentAt time.Duration) {
	if now < p.until && now-sentAt > MinLate {
		p.until = now + patientFor
	}
}
