package failslow

import (
	"fmt"
	"slices"
	"time"

	"strake/internal/layout"
)

// Limits are the thresholds of a Judge. The hold is the time for which a device that was marked slow must
// stay fast before it counts as up again. A witness is the device's own server or a client that reports it;
// see doc.go.
type Limits struct {
	Slow       time.Duration // 10 ms: a shorter probe is never slow
	Times      int           // 6: a slow device takes more than this multiple of the others' median
	SoundTimes int           // 3: a fast one takes at most this multiple, or half of Slow
	Witnesses  int           // 2: how many must agree
	Fresh      time.Duration // 15 s: how long a report or a probe counts
	OwnStreak  int           // 3: slow probes in a row that make a server a witness
	OwnAlone   int           // 10: slow probes in a row that need no other witness
	Quick      int           // 5: fast probes that start the hold
	Hold       time.Duration // 30 s: how long a slow device must stay fast
	MostHold   time.Duration // 15 min: the limit of the doubled hold
	Forget     time.Duration // 1 h: the time without a relapse that resets the hold
	Busy       uint64        // 4 MiB: a device that moves fewer bytes a second is not busy
}

// DefaultLimits returns the values above.
func DefaultLimits() Limits {
	return Limits{Slow: 10 * time.Millisecond, Times: 6, SoundTimes: 3, Witnesses: 2, Fresh: 15 * time.Second, OwnStreak: 3, OwnAlone: 10,
		Quick: 5, Hold: 30 * time.Second, MostHold: 15 * time.Minute, Forget: time.Hour, Busy: 4 << 20}
}

// Device is a device in service.
type Device struct {
	ID     layout.DeviceID
	Server layout.ServerID
	Limps  bool // the replicated state records it as slow
}

// Word is a client's report of a slow device.
type Word struct {
	Took, Others time.Duration // the latency of its requests, and that of other devices
	Sound        bool          // withdraws an earlier report
	Tenant       string        // the tenant that the client is confined to, if any
}

// Measure is the result of a probe. A latency of 0 is unknown.
type Measure struct {
	Read, Write time.Duration
	Bytes       uint64 // the device's throughput meanwhile, in bytes a second
}

// Verdict says that a device has become slow, or has recovered.
type Verdict struct {
	Device layout.DeviceID
	Limps  bool
	Why    string // human-readable
}

// maxReports bounds the reports on one device.
const maxReports = 16

// Judge holds the evidence of a term.
type Judge struct {
	limits  Limits
	devices map[layout.DeviceID]*record
	order   []layout.DeviceID // the devices of the last Look, ascending
}

// record is the evidence on one device.
type record struct {
	server  layout.ServerID
	reports map[uint64]report

	measured   Measure
	measuredAt time.Duration
	slow       int // slow probes in a row; those of one heartbeat count once
	fast       int // fast probes since the last streak of probes that were not fast
	notFast    int // consecutive probes that were not fast
	slowText   string
	history    history
	stalls     string // set from history if a probe since the last Look revealed stalls

	limps      bool
	why        string
	cleanSince time.Duration // while it is slow: when the last evidence against it came
	hold       time.Duration // how long it must go without such evidence
	upAt       time.Duration // when it last recovered
}

type report struct {
	Word
	at time.Duration
}

// New returns a Judge that has no evidence yet.
func New(l Limits) *Judge { return &Judge{limits: l, devices: map[layout.DeviceID]*record{}} }

// Say records a session's report. It ignores a device that Look has not seen.
func (j *Judge) Say(witness uint64, id layout.DeviceID, w Word, now time.Duration) {
	r := j.devices[id]
	if r == nil {
		return
	}
	if w.Sound {
		delete(r.reports, witness)
		return
	}
	if _, again := r.reports[witness]; again || len(r.reports) < maxReports {
		r.reports[witness] = report{w, now}
	}
}

// Measured records a probe. All probes of one heartbeat have the same time.
func (j *Judge) Measured(id layout.DeviceID, m Measure, now time.Duration) {
	r := j.devices[id]
	if r == nil {
		return
	}
	sameHeartbeat := now == r.measuredAt
	r.measured, r.measuredAt = m, now
	var others []*record
	if max(m.Read, m.Write) > j.limits.Slow/2 { // Otherwise it is fast, whatever the others take.
		others = j.others(r.server, now)
	}
	text, slow, fast := j.compare(m, others)
	slow = slow && !j.busy(m, others)
	r.history.add(slow, now)
	if r.slow >= j.limits.OwnAlone { // Steady slowness must not count against the device once it has ended.
		r.history = history{}
	}
	if slow {
		r.stalls = r.history.stalls(others)
	}
	switch {
	case slow && sameHeartbeat && r.slow > 0:
	case slow:
		r.slow, r.notFast, r.slowText = r.slow+1, r.notFast+1, text
	case fast:
		r.slow, r.notFast, r.fast = 0, 0, r.fast+1
	default:
		r.slow, r.notFast = 0, r.notFast+1
	}
	if r.notFast >= j.limits.OwnStreak { // A busy machine delays single probes of any device.
		r.fast = 0
	}
}

// maxOthers bounds the devices with which a measurement is compared.
const maxOthers = 64

// others returns the other servers' healthy devices that have a recent probe, or a sample of them.
func (j *Judge) others(but layout.ServerID, now time.Duration) (list []*record) {
	step := uint64(1)
	if len(j.order) > maxOthers {
		step = 2654435761 // a prime, so that the sample is not the same slot of each server
	}
	for i := range uint64(min(len(j.order), maxOthers)) {
		if r := j.devices[j.order[i*step%uint64(len(j.order))]]; r.server != but && r.measuredAt > 0 && now-r.measuredAt <= j.limits.Fresh && !r.limps {
			list = append(list, r)
		}
	}
	return list
}

// compare compares a probe with those of other devices.
func (j *Judge) compare(m Measure, others []*record) (text string, slow, fast bool) {
	fast = true
	for _, kind := range []struct {
		name string
		of   func(Measure) time.Duration
	}{{"reads", func(m Measure) time.Duration { return m.Read }}, {"writes", func(m Measure) time.Duration { return m.Write }}} {
		own := kind.of(m)
		median, ok := medianOf(others, kind.of)
		if own == 0 || !ok {
			fast = fast && own < j.limits.Slow
			continue
		}
		if own >= j.limits.Slow && own > time.Duration(j.limits.Times)*median {
			slow = true
			text = fmt.Sprintf("its own server: small %s take %v, those of others %v", kind.name, round(own), round(median))
		}
		fast = fast && own <= max(j.limits.Slow/2, time.Duration(j.limits.SoundTimes)*median)
	}
	return text, slow, fast && !slow
}

// medianOf returns the upper median of the other devices' measurements, so that a majority of the devices is
// never slow. It needs at least two.
func medianOf(others []*record, of func(Measure) time.Duration) (time.Duration, bool) {
	var list []time.Duration
	for _, o := range others {
		if d := of(o.measured); d > 0 {
			list = append(list, d)
		}
	}
	if len(list) < 2 {
		return 0, false
	}
	slices.Sort(list)
	return list[len(list)/2], true
}

// busy reports whether a device moves much more data than the others, which explains its higher latency.
func (j *Judge) busy(m Measure, others []*record) bool {
	var list []uint64
	for _, o := range others {
		list = append(list, o.measured.Bytes)
	}
	if m.Bytes < j.limits.Busy || len(list) == 0 {
		return false
	}
	slices.Sort(list)
	return m.Bytes > 2*list[(len(list)-1)/2]
}

// Limps returns the latest verdict on a device, and its reason.
func (j *Judge) Limps(id layout.DeviceID) (limps bool, why string) {
	if r := j.devices[id]; r != nil && r.limps {
		return true, r.why
	}
	return false, ""
}

// Knows reports whether Look has seen the device in this term. Until then, the replicated state decides.
func (j *Judge) Knows(id layout.DeviceID) bool { return j.devices[id] != nil }

// Suspected reports whether a device should be probed more often.
func (j *Judge) Suspected(id layout.DeviceID) bool {
	r := j.devices[id]
	return r != nil && (r.limps || r.slow > 0 || r.history.recentlySlow() || len(r.reports) > 0)
}

// round rounds to three significant digits.
func round(d time.Duration) time.Duration {
	unit := time.Microsecond
	for d >= 1000*unit {
		unit *= 10
	}
	return d.Round(unit)
}
