package lateness

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"strake/internal/layout"
)

const (
	ms    = time.Millisecond
	fast  = ms / 5
	never = time.Hour
)

// model is a client whose servers have one device each, with the same number.
type model struct {
	*Estimator
	now time.Time
}

func newModel(servers int) *model {
	m := &model{New(), time.Unix(1, 0)}
	m.round(slices.Repeat([]time.Duration{fast}, servers)...)
	return m
}

func (m *model) request(i int) Request {
	return Request{Server: layout.ServerID(i), Device: layout.DeviceID(i), Bytes: 4096, SentAt: m.now}
}

func (m *model) poll(r Request) {
	if start, limit := m.Clock(r); m.now.Sub(start) >= limit {
		m.Waiting(r, start, m.now)
	}
}

// round sends one request to each device, which takes the given time. It returns how long the client
// has waited, which is until each has answered or is suspect, and at most 5 s.
func (m *model) round(takes ...time.Duration) time.Duration {
	var waiting []Request
	for i := range takes {
		waiting = append(waiting, m.request(i))
	}
	began := m.now
	for len(waiting) > 0 && m.now.Sub(began) < 5*time.Second {
		step := MinLate
		for _, r := range waiting {
			step = min(step, takes[r.Device]-m.now.Sub(began))
		}
		m.now = m.now.Add(step)
		waiting = slices.DeleteFunc(waiting, func(r Request) bool {
			if m.now.Sub(began) == takes[r.Device] {
				m.Answered(r, Reply{}, m.now)
				return true
			}
			m.poll(r)
			return m.Suspect(r.Device, m.now)
		})
	}
	return m.now.Sub(began)
}

// read completes one read, which spends all its time at the drive.
func (m *model) read(device int, atDrive time.Duration) {
	r := m.request(device)
	m.now = m.now.Add(atDrive)
	m.Answered(r, Reply{AtDrive: atDrive}, m.now)
}

func (m *model) expect(t *testing.T, want ...int) {
	t.Helper()
	var got []int
	for i := range len(m.devices) {
		if m.Suspect(layout.DeviceID(i), m.now) {
			got = append(got, i)
		}
	}
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Fatalf("the suspects are %v, want %v", got, want)
	}
}

// All devices change their speed together, by up to 4,000 times, and differ by up to three times. Then some go bad.
func TestExactlyTheDevicesThatStandOutBecomeSuspect(t *testing.T) {
	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 0))
		takes := make([]time.Duration, 4+random.IntN(slots-4))
		m := newModel(len(takes))
		draw := func(base time.Duration) {
			for i := range takes {
				takes[i] = base + time.Duration(random.Int64N(int64(2*base)))
			}
		}
		for range 10 {
			draw(fast << random.IntN(13))
			m.round(takes...)
			m.expect(t)
		}
		m.now = m.now.Add(time.Minute)
		draw(fast)
		bad := random.Perm(len(takes))[:1+random.IntN(2)]
		for _, i := range bad {
			takes[i] = []time.Duration{15 * ms, 50 * ms, never}[random.IntN(3)]
		}
		if lost := m.round(takes...) + m.round(takes...) + m.round(takes...); lost > 70*ms {
			t.Fatalf("seed %d: three rounds took %v", seed, lost)
		}
		m.expect(t, bad...)
	}
}

func TestManyDeadServersDoNotExcuseEachOther(t *testing.T) {
	m := newModel(9)
	dead := []Request{m.request(0), m.request(1), m.request(2), m.request(3), m.request(4)}
	for range 50 {
		r := m.request(8)
		m.now = m.now.Add(ms)
		m.Answered(r, Reply{}, m.now)
		for _, r := range dead {
			m.poll(r)
		}
	}
	m.expect(t, 0, 1, 2, 3, 4)
}

func TestAStallThatBeginsBetweenTwoRepliesBlamesNobody(t *testing.T) {
	m := newModel(6)
	m.round(fast, never, never, never, never, never)
	m.expect(t)
}

func TestAPauseOfTheClientBlamesNobody(t *testing.T) {
	m := newModel(3)
	first, second := m.request(0), m.request(1)
	m.Answered(first, Reply{}, m.now.Add(fast))
	m.now = m.now.Add(time.Second)
	m.poll(second)
	m.Answered(second, Reply{}, m.now.Add(ms))
	m.expect(t)
}

func TestTheHoldDoublesWithEachQuickRelapse(t *testing.T) {
	m := newModel(3)
	hold := func() time.Duration {
		m.round(never, fast, fast)
		began := m.now
		for m.Suspect(0, m.now) {
			m.now = m.now.Add(ms)
		}
		return m.now.Sub(began).Round(time.Second)
	}
	for _, want := range []time.Duration{1, 2, 4, 8, 16, 32, 60, 60} {
		if got := hold(); got != want*time.Second {
			t.Fatalf("the hold is %v, want %d s", got, want)
		}
	}
	m.now = m.now.Add(2 * time.Minute)
	if got := hold(); got != firstQuarantine {
		t.Errorf("after a long time without a relapse, the hold is %v", got)
	}
}

// Loaded drives all stall now and then, so a second stall says little about one of them.
func TestARelapseCountsOnlyIfThePeersHaveFarFewer(t *testing.T) {
	const devices = 6
	stall := func(m *model, device int) (relapsed bool) {
		takes := slices.Repeat([]time.Duration{fast}, devices)
		takes[device] = never
		m.round(takes...)
		m.expect(t, device)
		relapsed = m.Relapsed(m.request(device), m.now)
		m.now = m.devices[layout.DeviceID(device)].quarantine.at
		takes[device] = fast
		m.round(takes...)
		return relapsed
	}
	alone := newModel(devices)
	if first, second := stall(alone, 0), stall(alone, 0); first || !second {
		t.Errorf("beside steady peers, the first stall counts as a relapse: %v, and the second: %v", first, second)
	}
	m := newModel(devices)
	for device := range devices {
		stall(m, device)
	}
	if stall(m, 0) {
		t.Error("a second stall counts as a relapse, although every peer has just stalled too")
	}
	stall(m, 0)
	if !stall(m, 0) {
		t.Error("a device that keeps stalling is excused by one stall of each peer")
	}
}

func TestAnAbandonedDeviceIsAvoidedUntilItAnswers(t *testing.T) {
	m := newModel(3)
	r := m.request(1)
	m.Abandoned(r, m.now)
	m.now = m.now.Add(30 * time.Second)
	if unanswered, _ := m.SuspectServers(m.now); !slices.Equal(unanswered, []layout.ServerID{1}) {
		t.Errorf("the servers %v owe a reply", unanswered)
	}
	m.Answered(r, Reply{}, m.now)
	m.expect(t)
}

func TestHealthyDevicesDoNotHideASlowNeighbor(t *testing.T) {
	m := newModel(3)
	for range 3 {
		m.round(15*ms, fast, fast)
		neighbor := m.request(3)
		neighbor.Server = 0
		m.Answered(neighbor, Reply{}, m.now)
	}
	m.expect(t, 0)
}

func TestOnlyAReadThatHasWaitedInTheQueueClearsASuspect(t *testing.T) {
	for queued, want := range map[time.Duration][]int{0: {0}, 60 * ms: {0}, 99 * ms: nil} {
		m := newModel(3)
		m.round(never, fast, fast)
		r := m.request(0)
		m.now = m.now.Add(100 * ms)
		m.Answered(r, Reply{Queued: queued}, m.now)
		m.expect(t, want...)
	}
}

// Every read takes 40 ms or more, mostly on the client's own link, so none is late by its whole time.
func TestADriveThatAloneTakesLongerThanItsPeersRequestsBecomesSuspect(t *testing.T) {
	for _, c := range []struct {
		atDrive, atOtherDrives time.Duration
		want                   []int
	}{{50 * ms, ms, []int{0}}, {20 * ms, ms, nil}, {50 * ms, 20 * ms, nil}} {
		m := newModel(6)
		for range 5 {
			reads := []Request{m.request(0), m.request(1), m.request(2), m.request(3), m.request(4), m.request(5)}
			m.now = m.now.Add(40 * ms)
			for _, r := range reads[1:] {
				m.Answered(r, Reply{AtDrive: c.atOtherDrives}, m.now)
			}
			m.now = m.now.Add(c.atDrive)
			m.Answered(reads[0], Reply{AtDrive: c.atDrive}, m.now)
		}
		m.expect(t, c.want...)
	}
}

// A reader of a 2+1 segment uses two of its three servers. The third has answered only at the start.
func TestAnIdleServerDoesNotMakeBusyDrivesLookSlow(t *testing.T) {
	for name, c := range map[string]struct {
		first, second, idle time.Duration // the time at each server's drive
		want                []int
	}{
		"the idle drive was as slow":           {60 * ms, 60 * ms, 60 * ms, nil},
		"the idle drive was a little faster":   {60 * ms, 60 * ms, 20 * ms, nil},
		"one busy drive is far behind another": {60 * ms, ms, 60 * ms, []int{0}},
	} {
		t.Run(name, func(t *testing.T) {
			m := newModel(3)
			m.read(2, c.idle)
			for range 100 {
				m.read(1, c.second)
				m.read(0, c.first)
				if m.AnySuspect(m.now) {
					break
				}
			}
			m.expect(t, c.want...)
		})
	}
}

func TestALoadThatSlowsTheBusyDrivesIsNotComparedWithAnIdleServersPast(t *testing.T) {
	m := newModel(3)
	m.now = m.now.Add(time.Minute)
	for range 10 {
		m.read(0, 20*ms)
		m.read(1, 20*ms)
		m.expect(t)
	}
}

func TestServersThatArePausedInTurnDoNotExcuseEachOther(t *testing.T) {
	const servers = 7
	m := newModel(servers)
	var first time.Duration
	for paused := range servers - 2 {
		takes := slices.Repeat([]time.Duration{fast}, servers)
		takes[paused] = never
		stuck := m.request(paused)
		noticed := m.round(takes...)
		m.expect(t, paused)
		if paused == 0 {
			first = noticed
		} else if noticed > first {
			t.Errorf("pause %d was noticed after %v, and the first after %v", paused+1, noticed, first)
		}
		m.Abandoned(stuck, m.now)
		m.now = m.now.Add(1500 * ms)
		m.Answered(stuck, Reply{}, m.now)
		m.round(slices.Repeat([]time.Duration{fast}, servers)...)
	}
}

func TestASyncBehindALargeAppendIsNotLate(t *testing.T) {
	m := newModel(5)
	send := func(server int, op Op, bytes int) Request {
		r := m.request(server)
		r.Op, r.Bytes = op, bytes
		return r
	}
	for range 10 {
		var appends []Request
		for server := range 5 {
			appends = append(appends, send(server, Append, 1<<20))
		}
		m.now = m.now.Add(20 * ms)
		stuck := send(0, Sync, 0)
		for server := 1; server < 5; server++ {
			m.Answered(appends[server], Reply{}, m.now)
			m.Answered(send(server, Sync, 0), Reply{}, m.now)
		}
		m.now = m.now.Add(10 * ms)
		m.Answered(stuck, Reply{}, m.now) // Its reply overtakes that of the append, which still needs the drive.
		m.Answered(appends[0], Reply{}, m.now)
		m.expect(t)
	}
}

// exchange sends a request to each of five servers, and answers all but the one to server 0.
func (m *model) exchange(op Op, bytes int, takes time.Duration) (unanswered Request) {
	var requests []Request
	for server := range 5 {
		r := m.request(server)
		r.Op, r.Bytes = op, bytes
		requests = append(requests, r)
	}
	m.now = m.now.Add(takes)
	for _, r := range requests[1:] {
		m.Answered(r, Reply{}, m.now)
	}
	return requests[0]
}

func TestOnlyABufferedAppendGetsTheTimeLimitOfASync(t *testing.T) {
	const syncTime = 100 * ms
	for bytes, limit := range map[int]time.Duration{16 << 10: factor * syncTime, maxBuffered: factor * syncTime, 2 * maxBuffered: MinLate} {
		m := newModel(5)
		m.exchange(Sync, 0, syncTime)
		stuck := m.exchange(Append, bytes, fast)
		for !m.Suspect(0, m.now) && m.now.Sub(stuck.SentAt) < time.Second {
			m.now = m.now.Add(MinLate)
			m.poll(stuck)
		}
		if waited := m.now.Sub(stuck.SentAt); waited < limit || waited > limit+threshold+MinLate {
			t.Errorf("an append of %d bytes made its device suspect after %v, want soon after %v", bytes, waited, limit)
		}
	}
}
