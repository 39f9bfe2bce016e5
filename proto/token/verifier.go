package token

import (
	"sync/atomic"
	"time"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/layout"
)

// Verifier checks the tokens of one cell. Expiry uses the metadata leader's last reported time, advanced by the
// local monotonic clock. It is safe for concurrent use.
type Verifier struct {
	Cell        layout.CellID
	Credentials *identity.Credentials

	clock atomic.Pointer[reading] // nil until the leader has reported its time
}

// reading pairs the leader's time with the local monotonic time at which it was received.
type reading struct{ leader, local time.Time }

// SetTime records the metadata leader's current time.
func (v *Verifier) SetTime(leader time.Time) { v.clock.Store(&reading{leader, time.Now()}) }

func (v *Verifier) leaderTime(now time.Time) time.Time {
	if r := v.clock.Load(); r != nil {
		return r.leader.Add(now.Sub(r.local))
	}
	return now
}

// Check returns the claims of a token that its holder presents, and their expiry on the local monotonic clock.
// Errors: Unauthenticated, Version.
func (v *Verifier) Check(holder string, b []byte) (_ Claims, expires time.Time, err error) {
	const op = "verify the block token"
	if len(b) == 0 {
		return Claims{}, expires, errs.New(errs.Unauthenticated, "", "the request has no block token").WithHint("get one from the metadata service")
	}
	c, err := Verify(b, v.Credentials)
	now := time.Now()
	left := c.Expires.Sub(v.leaderTime(now))
	switch {
	case err != nil:
	case c.Cell != v.Cell:
		err = errs.New(errs.Unauthenticated, op, "it belongs to cell %x, this server to cell %x", c.Cell, v.Cell)
	case c.Holder != holder:
		err = errs.New(errs.Unauthenticated, op, "it was issued to another client than %s", holder)
	case left <= 0:
		err = errs.New(errs.Unauthenticated, op, "it expired %v ago", -left.Round(time.Second)).
			WithHint("get a new token; if that fails too, check the clocks of the metadata servers and of this server")
	default:
		return c, now.Add(min(left, Lifetime)), nil
	}
	return Claims{}, expires, err
}
