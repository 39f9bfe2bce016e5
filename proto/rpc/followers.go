package rpc

import (
	"context"
	"time"

	"strake/internal/errs"
	"strake/internal/network"
)

const (
	// usualElection is how long a call asks the followers in every round. Afterwards the interval is a
	// fraction of the further time, up to maxFollowerInterval.
	usualElection       = 3 * time.Second
	intervalDivisor     = 4
	maxFollowerInterval = time.Second
)

type unhurriedKey struct{}

// Unhurried marks calls that no user waits for, and that every client makes. They ask a server that is not the leader
// again only after about the given interval. Otherwise a large cell's clients would keep the servers too busy to elect one.
func Unhurried(ctx context.Context, interval time.Duration) context.Context {
	return context.WithValue(ctx, unhurriedKey{}, interval)
}

// followers limits how often one call asks the servers that are not the leader. It does not delay attempts at a
// server that has no connection, because they cost that server nothing. The zero value is ready for use.
type followers struct {
	since   time.Time // when the first of them answered
	answers map[string]followerAnswer
}

type followerAnswer struct {
	err   error
	until time.Time
}

// ask runs an attempt at a server, or repeats the server's recent answer that it is not the leader.
func (f *followers) ask(ctx context.Context, addr string, attempt func() error) error {
	if last, ok := f.answers[addr]; ok && time.Now().Before(last.until) {
		return last.err
	}
	err := attempt()
	if errs.KindOf(err) != errs.NotLeader {
		return err
	}
	now := time.Now()
	if f.answers == nil {
		f.since, f.answers = now, map[string]followerAnswer{}
	}
	least, _ := ctx.Value(unhurriedKey{}).(time.Duration)
	interval := min((now.Sub(f.since)-usualElection)/intervalDivisor, maxFollowerInterval)
	f.answers[addr] = followerAnswer{err, now.Add(network.Jitter(max(interval, least)))}
	return err
}
