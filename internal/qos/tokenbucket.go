package qos

import "time"

// This file has the arithmetic of strake's rate limits. It is pure: the caller supplies the
// time, the lock and the waiting. The rate and the capacity are arguments too, because most of them change.

// TokenBucket is a token bucket. It is not safe for concurrent use.
type TokenBucket struct {
	// Tokens is the content at the time Updated. A caller subtracts what it uses. The balance may go
	// negative, which also delays later callers.
	Tokens  float64
	Updated time.Duration
}

// Refill adds the tokens that have accrued since the last refill, at a rate per second and up to a capacity.
func (b *TokenBucket) Refill(now time.Duration, rate, capacity float64) {
	b.Tokens = min(capacity, b.Tokens+rate*(now-b.Updated).Seconds())
	b.Updated = now
}

// Delay returns how long after the last refill the bucket holds n tokens, rounded down to a
// nanosecond. The rate must be positive, unless the bucket already holds n tokens.
func (b *TokenBucket) Delay(n, rate float64) time.Duration {
	missing := n - b.Tokens
	if missing <= 0 {
		return 0
	}
	return time.Duration(missing / rate * float64(time.Second))
}
