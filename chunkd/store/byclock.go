//go:build planted

package store

import (
	"sync"
	"time"

	"strake/internal/layout"
	"strake/internal/plantedbug"
	"strake/proto/frame"
	"strake/proto/stripe"
)

// This file is the planted bug LeaseByWallClock: the store assumes that a writer's lease has
// expired because its shard has been idle, and lists the shard without fencing it.

// lastAppends maps each shard to the time of its last append.
type lastAppends struct{ sync.Map }

// quietLease is how long a shard must be idle before its lease is assumed to have expired.
const quietLease = 1500 * time.Millisecond

// note records the time of an append.
func (l *lastAppends) note(clock func() time.Duration, key layout.ShardKey) {
	if plantedbug.Is(plantedbug.LeaseByWallClock) && clock != nil {
		l.Store(key, clock())
	}
}

func (l *lastAppends) leaseOver(clock func() time.Duration, key layout.ShardKey) bool {
	if !plantedbug.Is(plantedbug.LeaseByWallClock) || clock == nil {
		return false
	}
	at, _ := l.Load(key)
	last, _ := at.(time.Duration)
	return clock()-last >= quietLease
}

func (s *Store) listUnfenced(ref frame.ShardRef) (list []Fenced, err error) {
	b, _, _, err := s.List(ref, 1, 1<<30)
	for len(b) > 0 && err == nil {
		h, n, bad := stripe.Decode(b)
		if err = bad; err == nil {
			list = append(list, Fenced{Seq: h.Seq, Header: b[:n]})
			b = b[n:]
		}
	}
	return list, err
}
