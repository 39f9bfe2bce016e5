package peers

import (
	"context"
	"testing"
	"time"

	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/latency"
	"strake/internal/layout"
)

func TestLatenessFollowsWhatAServerDoes(t *testing.T) {
	p, now := NewHealth(), time.Now()
	if got := p.Sent(1, 4096, false); got != DefaultLate {
		t.Errorf("an unknown server is late after %v", got)
	}
	for _, c := range []struct{ took, min, max time.Duration }{
		{100 * time.Microsecond, minLate, minLate}, {10 * time.Millisecond, 30 * time.Millisecond, 50 * time.Millisecond}, {3 * time.Second, maxLate, maxLate},
	} {
		for range 2 * latency.Window {
			p.Answered(1, 4096, Latency{Took: c.took}, now)
		}
		if got := p.Sent(1, 4096, false); got < c.min || got > c.max {
			t.Errorf("after answers in %v: late after %v, want %v to %v", c.took, got, c.min, c.max)
		}
		if got := p.Sent(1, largeRead, false); got != DefaultLate {
			t.Errorf("large reads learned from small ones: %v", got)
		}
	}
}

// hedges asks for a hedge of each of many requests, which are late after a few
// milliseconds, one after the other; each takes so many requests. It gives the
// requests that hedges took, and how many hedges there were.
func hedges(p *Health, requests, each int, answers bool) (extra, granted int) {
	now := time.Now()
	for range requests {
		sentAt := now
		p.Sent(1, 4096, false)
		now = now.Add(minLate)
		if ok, _, _ := p.MayHedge(1, 4096, sentAt, now); ok {
			for range each {
				p.Sent(2, 4096, true)
			}
			p.Spend(each, 4096)
			extra, granted = extra+each, granted+1
		}
		if answers {
			now = now.Add(time.Millisecond)
			p.Answered(1, 4096, Latency{Took: minLate + time.Millisecond}, now)
		}
	}
	return extra, granted
}

func TestTheRequestsOfHedgesAreCountedAgainstTheBudget(t *testing.T) {
	const requests = 2000
	for _, each := range []int{1, 4, 16} {
		extra, _ := hedges(NewHealth(), requests, each, true)
		if want := newExtra + requests/hedgeEvery; extra < want-each || extra > want+each {
			t.Errorf("hedges of %d requests each took %d for %d, want %d", each, extra, requests, want)
		}
	}
}

// One request after the other, and the one server answers each of them late: it
// answered nothing since the latest was sent, which says nothing.
func TestALateAnswerIsNoSilence(t *testing.T) {
	p := NewHealth()
	if _, granted := hedges(p, 500, 4, true); granted > (newExtra+500/hedgeEvery)/4+1 || p.Suspect(1) {
		t.Errorf("%d hedges, suspect %v", granted, p.Suspect(1))
	}
	busy := warmedUp(time.Now())
	for range 100 {
		busy.Answered(2, 4096, Latency{Took: 100 * time.Microsecond, Queue: 20 * time.Millisecond}, time.Now())
	}
	if _, granted := hedges(busy, 500, 4, true); granted > 0 {
		t.Errorf("%d hedges while requests wait in the other servers", granted)
	}
}

func TestAnUnresponsiveServerNeedsNoBudget(t *testing.T) {
	p, now := NewHealth(), time.Now()
	p.budget.spend(newExtra, 4096)
	for range latency.MinSamples {
		p.Answered(1, 4096, Latency{Took: time.Millisecond}, now)
	}
	granted, _, again := p.MayHedge(1, 4096, now, now.Add(minLate))
	if granted || again != MinUnresponsive-minLate {
		t.Errorf("granted %v with the budget spent; to be asked again after %v", granted, again)
	}
	granted, fresh, _ := p.MayHedge(1, 4096, now, now.Add(MinUnresponsive))
	if !granted || !fresh || !p.Suspect(1) {
		t.Errorf("after %v without an answer: granted %v, to be probed %v", MinUnresponsive, granted, fresh)
	}
	if granted, fresh, _ = p.MayHedge(1, 4096, now, now.Add(MinUnresponsive)); !granted || fresh {
		t.Errorf("once more: granted %v, to be probed again %v", granted, fresh)
	}
}

func TestSilenceIsMeasuredByWhatAServerUsuallyTakes(t *testing.T) {
	p, now := NewHealth(), time.Now()
	for range 100 {
		p.Answered(1, 1<<20, Latency{Took: 200 * time.Millisecond}, now)
	}
	if _, fresh, _ := p.MayHedge(1, 1<<20, now, now.Add(2*MinUnresponsive)); fresh {
		t.Error("silent after as long as it usually takes")
	}
	if _, fresh, _ := p.MayHedge(1, 1<<20, now, now.Add(maxUnresponsive)); !fresh {
		t.Errorf("not silent after %v", maxUnresponsive)
	}
	if _, fresh, _ := p.MayHedge(2, 1<<20, now, now.Add(defaultUnresponsive-1)); fresh {
		t.Errorf("a server of which nothing is known is silent before %v", defaultUnresponsive)
	}
}

func TestRequestsThatOthersOutranMakeASilenceToo(t *testing.T) {
	p, now := NewHealth(), time.Now()
	for range latency.MinSamples {
		p.Answered(1, 4096, Latency{Took: time.Millisecond}, now)
	}
	for i := range int(MinUnresponsive/minLate) - 1 {
		if _, fresh, _ := p.MayHedge(1, 4096, now, now.Add(minLate)); fresh {
			t.Fatalf("silent after %d requests of %v", i+1, minLate)
		}
		p.Overtaken(1, 4096, minLate, now.Add(minLate))
	}
	if _, fresh, _ := p.MayHedge(1, 4096, now, now.Add(minLate)); !fresh {
		t.Error("requests waited in vain again and again, and the server is not suspect")
	}
	p.Alive(1, now.Add(minLate))
	if _, _, again := p.MayHedge(1, 4096, now, now.Add(2*minLate)); again != MinUnresponsive-minLate {
		t.Errorf("after an answer to be asked again after %v", again)
	}
}

func TestReadsGoAroundUnresponsiveServersAsFarAsParityAllows(t *testing.T) {
	p, now := NewHealth(), time.Now()
	s := &session.Segment{Geometry: layout.Geometry{K: 2, M: 1}, Shards: []session.Place{{Server: 1}, {Server: 2}, {Server: 3}}}
	if p.Avoid(s) != 0 {
		t.Error("a shard is down, and nobody was late")
	}
	p.MayHedge(2, 4096, now, now.Add(defaultUnresponsive))
	if got := p.Avoid(s); got != 0b010 {
		t.Errorf("down %b, want the second shard", got)
	}
	if got := p.InOrder(s, 0b111); len(got) != 3 || got[2] != 1 {
		t.Errorf("order %v", got)
	}
	p.MayHedge(3, 4096, now, now.Add(defaultUnresponsive))
	if got := p.Avoid(s); got != 0 {
		t.Errorf("down %b: more than the parity makes up for", got)
	}
	p.Answered(2, 4096, Latency{Took: time.Millisecond}, now.Add(time.Second))
	p.Clear(3, now.Add(time.Second))
	if p.Avoid(s) != 0 || p.suspects.Load() != 0 {
		t.Errorf("%d suspects are left", p.suspects.Load())
	}
}

// warmedUp returns a Health that knows six servers that answer in 100 µs.
func warmedUp(now time.Time) *Health {
	p := NewHealth()
	for id := layout.ServerID(1); id <= 6; id++ {
		for range 100 {
			p.Sent(id, 4096, false)
			p.Answered(id, 4096, Latency{Took: 100 * time.Microsecond}, now)
		}
	}
	return p
}

func TestAServerThatIsSlowIsReadAroundUntilItIsHealthy(t *testing.T) {
	now := time.Now()
	p := warmedUp(now)
	const slow = 50 * time.Millisecond
	for i := range slowStreak {
		if p.Suspect(1) {
			t.Fatalf("suspect after %d slow answers", i)
		}
		now = now.Add(slow)
		last := i == slowStreak-1
		if i%2 == 0 {
			p.Answered(1, 4096, Latency{Took: slow}, now)
		} else if fresh := p.Overtaken(1, 4096, minLate, now); fresh != last {
			t.Errorf("after %d slow answers: to be probed: %v", i+1, fresh)
		}
	}
	if p.Answered(1, 4096, Latency{Took: slow}, now); !p.Suspect(1) {
		t.Fatal("an answer, slow as ever, cleared a server that limps")
	}
	for _, took := range []time.Duration{time.Millisecond, time.Millisecond, slow, time.Millisecond, time.Millisecond} {
		if p.probed(1, 4096, took, now) {
			t.Fatal("sound after too few quick answers in a row")
		}
	}
	if !p.probed(1, 4096, time.Millisecond, now) || p.Suspect(1) || p.suspects.Load() != 0 {
		t.Error("not sound after quick answers")
	}
}

// A stall makes many answers late at once, and a server's queue makes them late for as
// long as it is full: neither makes a server slow.
func TestAStallAndAQueueAreNoSlowness(t *testing.T) {
	now := time.Now()
	p := warmedUp(now)
	for range 4 * slowStreak {
		p.Answered(1, 4096, Latency{Took: 50 * time.Millisecond}, now)
	}
	p.Answered(1, 4096, Latency{Took: time.Millisecond}, now.Add(slowFor))
	for range 4 * slowStreak {
		now = now.Add(slowFor)
		p.Answered(1, 4096, Latency{Took: 50 * time.Millisecond, Queue: 50 * time.Millisecond}, now)
	}
	if p.Suspect(1) {
		t.Error("suspect")
	}
}

// What slows down the network, or this client, makes all servers late.
func TestNoServerIsSlowWhileAllAre(t *testing.T) {
	now := time.Now()
	p := warmedUp(now)
	for range 4 * slowStreak {
		now = now.Add(slowFor)
		for id := layout.ServerID(1); id <= 4; id++ {
			p.Answered(id, 4096, Latency{Took: 50 * time.Millisecond}, now)
		}
	}
	if n := p.suspects.Load(); n != 0 {
		t.Errorf("%d servers are suspect", n)
	}
}

// A new client's first reads of 4 MiB, four at a time, of which one server's part takes
// as long as fifty of the others': the second round tells, and no other server.
func TestANewClientSoonKnowsAServerThatIsSlow(t *testing.T) {
	now := time.Now()
	p := NewHealth()
	const slow = 200 * time.Millisecond
	for round := range 2 {
		for range 4 {
			for id := layout.ServerID(2); id <= 4; id++ {
				p.Sent(id, 1<<20, false)
				p.Answered(id, 1<<20, Latency{Took: slow / 50}, now)
			}
		}
		now = now.Add(slow)
		for range 4 {
			p.Sent(1, 1<<20, false)
			p.Answered(1, 1<<20, Latency{Took: slow}, now)
		}
		if got := p.Suspect(1); got != (round == 1) {
			t.Errorf("after round %d: suspect %v", round, got)
		}
	}
	if p.suspects.Load() != 1 {
		t.Errorf("%d suspects", p.suspects.Load())
	}
}

func TestALateAnswerAfterASilenceIsNoSignOfHealth(t *testing.T) {
	now := time.Now()
	p := warmedUp(now)
	if _, fresh, _ := p.MayHedge(1, 4096, now, now.Add(defaultUnresponsive)); !fresh {
		t.Fatal("not suspect")
	}
	p.Answered(1, 4096, Latency{Took: defaultUnresponsive + time.Millisecond}, now)
	if !p.Suspect(1) {
		t.Error("a server is sound by an answer that took as long as its silence")
	}
	if _, _, update := p.slowReport(1, now); update {
		t.Error("others are told of one late answer, as every server gives after a stall of the network")
	}
	p.probed(1, 4096, defaultUnresponsive, now)
	if _, _, update := p.slowReport(1, now); !update {
		t.Error("nobody is told though a probe was as slow")
	}
	for range healthyStreak {
		p.probed(1, 4096, time.Millisecond, now)
	}
	if p.Suspect(1) || p.suspects.Load() != 0 {
		t.Error("suspect after quick answers to probes")
	}
}

// Hedges outrun every request of a slow server, so that only a probe hears from it.
func TestASlowProbeAfterASilenceIsNoSignOfHealth(t *testing.T) {
	now := time.Now()
	p := warmedUp(now)
	p.MayHedge(1, 4096, now, now.Add(defaultUnresponsive))
	if p.probed(1, 4096, 50*time.Millisecond, now) || !p.Suspect(1) {
		t.Error("reads go back to a server that is as slow as ever")
	}
}

// Large reads alone, of which the others' take 10 ms: a server that takes 50 more is
// seen by these, and its probes are as large.
func TestAServerThatIsSlowIsSeenByLargeReadsAlone(t *testing.T) {
	now := time.Now()
	p := NewHealth()
	for id := layout.ServerID(1); id <= 6; id++ {
		for range 100 {
			p.Sent(id, 1<<20, false)
			p.Answered(id, 1<<20, Latency{Took: 10 * time.Millisecond}, now)
		}
	}
	for range 2 * slowStreak {
		now = now.Add(60 * time.Millisecond)
		p.Answered(1, 1<<20, Latency{Took: 60 * time.Millisecond}, now)
	}
	if !p.Suspect(1) {
		t.Fatal("not suspect")
	}
	if _, _, update := p.slowReport(1, now); update {
		t.Error("others are told of what is not that slow")
	}
	for _, bytes := range []int{1 << 20, 4096} { // of a ragged volume, a request's first range is small
		for range 2 * healthyStreak {
			if p.probed(1, bytes, 60*time.Millisecond, now) {
				t.Fatalf("sound with slow answers to probes of %d bytes", bytes)
			}
		}
	}
}

func TestSlownessIsMeasuredByTheOthers(t *testing.T) {
	now := time.Now()
	p := warmedUp(now)
	for range 200 { // all slow down: a server is no worse than others
		for id := layout.ServerID(1); id <= 6; id++ {
			p.Sent(id, 4096, false)
			p.Answered(id, 4096, Latency{Took: 4 * time.Millisecond}, now)
		}
	}
	if p.suspects.Load() != 0 {
		t.Errorf("%d servers are suspect, all are alike", p.suspects.Load())
	}
	p = warmedUp(now)
	for range 300 {
		p.Answered(1, 4096, Latency{Took: 9 * time.Millisecond}, now)
	}
	if got := p.Sent(1, 4096, false); got != minLate {
		t.Errorf("a slow server among quick ones is late after %v, want %v", got, minLate)
	}
}

func TestNobodyHedgesWhileTheServersAreBusy(t *testing.T) {
	now := time.Now()
	p := warmedUp(now)
	if ok, _, _ := p.MayHedge(1, 4096, now, now.Add(minLate)); !ok {
		t.Error("no hedge while all is quiet")
	}
	for range 100 {
		p.Answered(2, 4096, Latency{Took: 100 * time.Microsecond, Queue: 20 * time.Millisecond}, now)
	}
	if ok, _, _ := p.MayHedge(1, 4096, now, now.Add(minLate)); ok {
		t.Error("a hedge, and requests wait in the other servers")
	}
}

func TestADeadlineThatCannotBeMetIsRefusedAtOnce(t *testing.T) {
	now := time.Now()
	p := warmedUp(now)
	for id := layout.ServerID(1); id <= 6; id++ {
		for range 100 {
			p.Answered(id, 1<<20, Latency{Took: 10 * time.Second}, now)
		}
	}
	for _, c := range []struct {
		left    time.Duration
		largest int
		want    errs.Kind
	}{
		{time.Hour, 4096, errs.OK}, {10 * time.Microsecond, 4096, errs.Deadline},
		{time.Hour, 1 << 20, errs.OK}, {time.Second, 1 << 20, errs.Deadline}, {time.Second, 4096, errs.OK},
		{time.Second, largeRead, errs.OK}, // nothing is known of these
	} {
		ctx, cancel := context.WithDeadline(t.Context(), time.Now().Add(c.left))
		if err := p.CheckDeadline(ctx, c.largest, time.Now()); errs.KindOf(err) != c.want {
			t.Errorf("%v for %d bytes: %v, want %v", c.left, c.largest, err, c.want)
		}
		cancel()
	}
}
