package admission

import (
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/layout"
	"strake/proto/frame"
)

const mib = 1 << 20

func readOf(class layout.Class, tenant layout.TenantID, connection uint64, bytes int) Claim {
	return Claim{Line: Line{Flow: Flow{class, tenant}, Kind: frame.Read}, Connection: connection, Bytes: bytes}
}

// model drives a Memory, and keeps its own record of who waits and who holds.
type model struct {
	*Memory
	waiting []*Ticket
	holders []*holder // oldest first
}

type holder struct {
	Claim
	grant Grant
}

func (m *model) enter(c Claim) {
	t := &Ticket{Claim: c}
	t.Admitted = func(g Grant) {
		m.waiting, m.holders = without(m.waiting, t), append(m.holders, &holder{c, g})
	}
	m.waiting = append(m.waiting, t)
	m.Enter(t)
}

func (m *model) release(h *holder) {
	m.holders = without(m.holders, h)
	h.grant.Release()
}

func (m *model) check(t *testing.T, bound int64) {
	t.Helper()
	var held int64
	var classHolds [256]bool
	for _, h := range m.holders {
		held += max(int64(h.Bytes), minCharge)
		classHolds[h.Class] = true
	}
	if got, waiting := m.Usage(); got != held || waiting != len(m.waiting) || held > bound {
		t.Fatalf("I2: %d bytes are held and %d wait; want %d, within %d, and %d", got, waiting, held, bound, len(m.waiting))
	}
	for _, w := range m.waiting {
		if !classHolds[w.Class] {
			t.Fatalf("I3: %+v waits", w.Claim)
		}
		if _, admitted := m.Try(w.Claim); admitted {
			t.Fatalf("I4: %+v waits", w.Claim)
		}
	}
}

func TestRandomHistoriesKeepTheInvariantsAndEnd(t *testing.T) {
	for seed := range uint64(20) {
		t.Logf("seed %d", seed)
		random := rand.New(rand.NewPCG(seed, 0))
		const classes, largest = 4, 16 * mib
		size := int64(4*mib) << random.IntN(8)
		m := &model{Memory: NewMemory(Device{Bytes: size})}
		for range 4000 {
			switch action := random.IntN(10); {
			case action < 5 && len(m.waiting) < 100:
				c := readOf(layout.Class(random.IntN(classes)), layout.TenantID(random.IntN(3)), random.Uint64N(1+seed*seed), largest>>random.IntN(13))
				c.Kind = []frame.Kind{frame.Read, frame.Append}[random.IntN(2)]
				m.enter(c)
			case action == 5 && len(m.waiting) > 0:
				w := m.waiting[random.IntN(len(m.waiting))]
				if !m.Cancel(w) {
					t.Fatal("a ticket that waits cannot be canceled")
				}
				m.waiting = without(m.waiting, w)
			case len(m.holders) == 0:
			case action == 6:
				m.holders[random.IntN(len(m.holders))].grant.Served()
			default:
				m.release(m.holders[random.IntN(len(m.holders))])
			}
			m.check(t, size+classes*largest)
		}
		for len(m.holders) > 0 {
			m.release(m.holders[0])
		}
		m.check(t, 0)
	}
}

func TestConnectionsGetEqualBytesWhateverTheirDepthAndSize(t *testing.T) {
	m := &model{Memory: NewMemory(Device{Bytes: 256 * mib})}
	served := make([]int, 40)
	for connection := range served {
		for range 16 << (connection % 3) {
			m.enter(readOf(1, 1, uint64(connection), mib>>(connection%5)))
		}
	}
	for range 50_000 {
		h := m.holders[0]
		served[h.Connection] += h.Bytes
		m.release(h)
		m.enter(h.Claim)
	}
	if least, most := slices.Min(served), slices.Max(served); least < most*9/10 {
		t.Errorf("the connections got %d to %d MiB", least/mib, most/mib)
	}
}

// hoard takes all that a connection can get, as one does that takes no replies. It returns the number of requests.
func hoard(m *Memory, c Claim) (requests int) {
	for g, admitted := m.Try(c); admitted; g, admitted = m.Try(c) {
		g.Served()
		requests++
	}
	return requests
}

func TestWhoeverHoardsLeavesRoomAtEveryLevel(t *testing.T) {
	for _, d := range []Device{{Bytes: 256 * mib}, {Bytes: 256 * mib, Files: 100}} {
		m, job := NewMemory(d), readOf(1, 1, 3, mib)
		job.Job = 5
		requests := 0
		for _, c := range []Claim{readOf(1, 1, 1, mib), readOf(1, 1, 2, mib), job, readOf(1, 2, 4, mib), readOf(2, 1, 5, mib), readOf(3, 1, 6, mib)} {
			got := hoard(m, c)
			if got < 4 {
				t.Errorf("%+v: %+v got only %d requests", d, c, got)
			}
			requests += got
		}
		if d.Files > 0 && requests > d.Files {
			t.Errorf("%d requests may each have a file open, want at most %d", requests, d.Files)
		}
	}
}

func TestACrowdExplainsADelayOnlyWhileTheDeviceWorks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &model{Memory: NewMemory(Device{Bytes: 256 * mib})}
		for connection := range uint64(100) {
			m.enter(readOf(1, 1, connection, mib))
		}
		want := func(when string, flow Flow, wantCrowded, wantStalled bool) {
			t.Helper()
			if crowded, stalled := m.Progress(flow); crowded != wantCrowded || stalled != wantStalled {
				t.Errorf("%s: crowded is %v, and stalled is %v", when, crowded, stalled)
			}
		}
		want("at first", Flow{1, 1}, true, false)
		want("for another tenant", Flow{1, 2}, false, false)
		time.Sleep(stalledAfter)
		want("without progress", Flow{1, 1}, true, true)
		m.release(m.holders[0])
		want("after a read", Flow{1, 1}, true, false)
	})
}
