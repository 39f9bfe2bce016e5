package links

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"strake/internal/task"
	"strake/meta/fleet/links/verdict"
	"strake/meta/state"
	"strake/proto/linkprobe"
	"strake/proto/pb"
)

const (
	// sampleSize is how many of the unresponsive servers the leader calls.
	sampleSize = 7
	// checksPerTimeout is how many times per heartbeat timeout the leader counts the unresponsive servers.
	checksPerTimeout = 6
)

// resignDelay is the backoff between a server's resignations, in case the other metadata servers have the
// same problem.
var resignDelay = task.Backoff{First: 10 * time.Second, Max: 10 * time.Minute}

// watchHeartbeats keeps an unreachable leader from declaring all other servers dead. When most
// heartbeats stop, it suspends the leader's timeouts until it knows that its own link is not the cause.
func (m *Monitor) watchHeartbeats(ctx context.Context) {
	defer m.cfg.StopTimeouts(false)
	cleared := false     // the current loss of heartbeats is not caused by the leader's link
	lastOK := time.Now() // when the leader was last known not to be isolated
	for wait := m.cfg.Silence / 2; task.Real.Sleep(ctx, wait) == nil; wait = m.cfg.Silence / checksPerTimeout {
		view := m.cfg.Store.View()
		unresponsive := m.unresponsiveMajority(view)
		m.cfg.StopTimeouts(unresponsive != nil && !cleared)
		isolated := unresponsive != nil && m.checkSelf(ctx, view, unresponsive).Isolated()
		m.cfg.StopTimeouts(isolated)
		cleared = unresponsive != nil && !isolated
		if !isolated {
			lastOK = time.Now()
		}
		// Servers need some time to reconnect to a new leader, or to one that was paused.
		lasting := time.Since(lastOK) > m.cfg.Silence*3/2 && m.unresponsiveMajority(view) != nil
		m.setIsolated(view, lasting)
		if lasting || m.unstable() {
			m.resign()
		}
	}
}

// unresponsiveMajority returns the control addresses of the servers that are about to go down, if they are the majority.
func (m *Monitor) unresponsiveMajority(view *state.View) (unresponsive []string) {
	up := 0
	for _, srv := range view.Servers() {
		if !srv.Up {
			continue
		}
		up++
		if m.cfg.Alive.Silence(srv.ID) >= m.cfg.Silence/2 {
			unresponsive = append(unresponsive, srv.ControlAddress)
		}
	}
	if 2*len(unresponsive) <= up {
		return nil
	}
	return unresponsive
}

// checkSelf calls some unresponsive servers, and probes the other metadata servers.
func (m *Monitor) checkSelf(ctx context.Context, view *state.View, unresponsive []string) verdict.SelfCheck {
	ctx, cancel := context.WithTimeout(ctx, linkprobe.Timeout)
	defer cancel()
	rand.Shuffle(len(unresponsive), func(a, b int) { unresponsive[a], unresponsive[b] = unresponsive[b], unresponsive[a] })
	unresponsive = unresponsive[:min(len(unresponsive), sampleSize)]
	members, leader := m.members()
	followers := slices.DeleteFunc(members, func(n verdict.Node) bool { return n == leader })

	var answered, failed atomic.Int32
	var checks sync.WaitGroup
	for _, address := range unresponsive {
		checks.Go(func() {
			if _, err := m.ask(ctx, address, &pb.ProbeRequest{}); err == nil {
				answered.Add(1)
			}
		})
	}
	for _, n := range followers {
		checks.Go(func() {
			result := linkprobe.Probe(ctx, m.cfg.Policy, view.Cell().ID, target(view, n, leader))
			if symptoms[result.GetOutcome()] != verdict.None {
				failed.Add(1)
			}
		})
	}
	checks.Wait()
	return verdict.SelfCheck{Asked: len(unresponsive), Answered: int(answered.Load()), Followers: len(followers), Failed: int(failed.Load())}
}

func (m *Monitor) setIsolated(view *state.View, isolated bool) {
	m.mu.Lock()
	changed := m.isolated != isolated
	m.isolated = isolated
	m.mu.Unlock()
	if !changed {
		return
	}
	_, leader := m.members()
	change := verdict.Change{Node: leader}
	if isolated {
		change.Symptom = verdict.NoHeartbeats
	}
	m.announce(view, change)
}

// resign gives up the leadership, if the other metadata servers can elect a leader without this one.
func (m *Monitor) resign() {
	voters, others := 0, 0
	for _, member := range m.cfg.Store.Replica.Members() {
		if member.Voter {
			voters++
		}
		if member.Voter && member.Reachable && !member.Leader {
			others++
		}
	}
	if m.cfg.Resign == nil || 2*others <= voters {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.resignations > 0 && time.Since(m.resignedAt) < resignDelay.Delay(m.resignations) {
		return
	}
	m.disruptions = disruptions{}
	m.resignations++
	m.resignedAt = time.Now()
	m.cfg.Store.Log.Warn("giving up the leadership because other servers cannot reach this one reliably")
	m.cfg.Resign()
}
