package mclock

import (
	"math/rand/v2"
	"testing"
	"time"

	"strake/internal/layout"
	"strake/internal/qos"
)

// single serves one request at a time, each with a latency that the caller chooses.
type single struct {
	*Core
	t   *testing.T
	now time.Duration
}

func newSingle(t *testing.T) *single { return &single{New(Options{}), t, time.Second} }

func (s *single) serve(r Request, took time.Duration) {
	s.t.Helper()
	if err := s.Enqueue(s.now, &r); err != nil {
		s.t.Fatal(err)
	}
	if got, _ := s.Next(s.now); got != &r {
		s.t.Fatalf("%+v is not served at once", r)
	}
	s.now += took
	s.Done(s.now, &r, took)
}

func (s *single) infer(took time.Duration) {
	s.serve(Request{Class: layout.ClassInference, Bytes: 4096}, took)
}

const (
	maintenanceBytes   = 64 << 10
	maintenanceLatency = 100 * time.Microsecond
	maintenanceRate    = float64(maintenanceBytes * time.Second / maintenanceLatency)
)

// maintain runs maintenance I/O for d, and stalls every fourth piece. It returns the bytes per second, and the
// fraction of the time spent in stalls.
func (s *single) maintain(d, stall time.Duration) (rate, stalled float64) {
	for i, end := 0, s.now+d; s.now < end; i++ {
		took := maintenanceLatency
		if i%4 == 3 {
			took, stalled = took+stall, stalled+stall.Seconds()
		}
		s.now += s.Rest(s.now, Key{Class: layout.ClassBackground}, maintenanceBytes)
		s.serve(Request{Class: layout.ClassBackground, Upkeep: true, Bytes: maintenanceBytes}, took)
		rate += maintenanceBytes
	}
	return rate / d.Seconds(), stalled / d.Seconds()
}

func TestMaintenanceSlowsOnlyWhileATargetIsMissed(t *testing.T) {
	s := newSingle(t)
	if _, stalled := s.maintain(time.Second, 3*ms); stalled < 0.85 {
		t.Errorf("it rests for nobody: stalls take only %.2f of the time", stalled)
	}
	s.infer(maintenanceLatency)
	if rate, _ := s.maintain(time.Second, 0); rate < 0.99*maintenanceRate {
		t.Errorf("%.0f bytes a second of %.0f where it harms nobody", rate, maintenanceRate)
	}
	if _, stalled := s.maintain(3*time.Second, 3*ms); stalled > 2./contendedShare {
		t.Errorf("stalls take %.2f of the time beside inference", stalled)
	}
	if rate, _ := s.maintain(2*time.Second, 10*ms); rate < 0.95*minMaintenanceRate {
		t.Errorf("%.0f bytes a second are below the floor", rate)
	}
	if err := s.SetClass(s.now, layout.ClassBackground, qos.Params{Reservation: qos.Rate{Bytes: 8 * minMaintenanceRate}}); err != nil {
		t.Fatal(err)
	}
	if rate, _ := s.maintain(time.Second, 1500*time.Microsecond); rate < 0.95*8*minMaintenanceRate {
		t.Errorf("%.0f bytes a second are below its reservation", rate)
	}
	s.maintain(time.Second, 0)
	if rate, _ := s.maintain(time.Second, 0); rate < 0.99*maintenanceRate {
		t.Errorf("%.0f bytes a second of %.0f a second after the last stall", rate, maintenanceRate)
	}
}

func TestDeviceJitterIsNotContention(t *testing.T) {
	s, random := newSingle(t), rand.New(rand.NewPCG(1, 2))
	s.infer(ms)
	var rested time.Duration
	for end := s.now + 5*time.Second; s.now < end; {
		rest := s.Rest(s.now, Key{}, MinQuantum)
		s.now, rested = s.now+rest, rested+rest
		s.serve(Request{Class: layout.ClassBackground, Upkeep: true, Bytes: MinQuantum}, ms+time.Duration(random.ExpFloat64()*float64(ms)))
	}
	if rested > time.Second/2 {
		t.Errorf("upkeep rested for %v of 5s", rested)
	}
}

func TestOneStallDoesNotKeepQuantaShort(t *testing.T) {
	s := newSingle(t)
	s.infer(80 * time.Microsecond)
	s.serve(Request{Class: layout.ClassTraining, Bytes: 32 << 10}, 3*ms)
	for end := s.now + 2*retrySizeAfter; s.now < end; {
		s.serve(Request{Class: layout.ClassTraining, Bytes: s.Quantum(false)}, 150*time.Microsecond)
	}
	if n := s.Quantum(false); n != MaxQuantum {
		t.Errorf("quanta of %d", n)
	}
}

func TestTargetAndProbeEndWithOnlyListRequests(t *testing.T) {
	s := newSingle(t)
	s.infer(ms)
	s.width.probe, s.now = probeRequests, s.now+inUse
	for range probeRequests {
		s.serve(Request{Class: layout.ClassInference, Service: true, Bytes: 1 << 20}, ms)
	}
	if n := s.order[0].stat.readBytes; n != 4096 {
		t.Errorf("%d bytes count as read, want the one block", n)
	}
	if s.Quick() || s.width.allows() == 1 {
		t.Errorf("a target in force: %v; a width of %d", s.Quick(), s.width.allows())
	}
}

func TestMaintenanceDelayIsBounded(t *testing.T) {
	s := newSingle(t)
	s.infer(maintenanceLatency)
	s.maintain(time.Second, 10*ms)
	for range 1000 {
		if rest := s.Rest(s.now, Key{}, MaxBytesOfRequest); rest < 0 || rest > maxMaintenanceDelay {
			t.Fatalf("one of many callers rests for %v", rest)
		}
	}
}

func TestQuantaStaySmallUntilLargeOnesProveFast(t *testing.T) {
	slow := newSingle(t)
	slow.infer(2 * ms)
	slow.serve(Request{Class: layout.ClassBackground, Service: true, Bytes: 64 << 10}, 20*time.Microsecond) // a list
	if n := slow.Quantum(false); n != MinQuantum {
		t.Errorf("quanta of %d on a slow device that has seen small reads alone", n)
	}
	if own, other := slow.QuantumOf(layout.ClassInference), slow.QuantumOf(layout.ClassTraining); own != maxUnsplitRead || other != MinQuantum {
		t.Errorf("quanta of %d for inference and %d for training", own, other)
	}
	quick := newSingle(t)
	quick.infer(80 * time.Microsecond)
	for range 4 {
		n := quick.Quantum(false)
		quick.serve(Request{Class: layout.ClassTraining, Bytes: n}, 80*time.Microsecond+time.Duration(n/3))
	}
	if n := quick.Quantum(false); n != MaxQuantum {
		t.Errorf("quanta of %d on a quick device after four", n)
	}
}

func TestATargetExpiresOnAnUnsaturatedDevice(t *testing.T) {
	s := newSingle(t)
	s.infer(ms)
	s.maintain(inUse+time.Second, 0)
	if s.Quick() || s.Quantum(false) != MaxQuantum {
		t.Errorf("quanta of %d long after the last inference read", s.Quantum(false))
	}
}

// The width grows until requests take twice their unloaded latency, so a stall must not inflate that estimate.
func TestAStallDoesNotInflateUnloadedLatency(t *testing.T) {
	s := newSingle(t)
	for _, took := range []time.Duration{ms, 20 * ms, ms, ms, 30 * ms} {
		if s.infer(took); s.latencies[0][0].unloaded != ms {
			t.Fatalf("%v after one of %v", s.latencies[0][0].unloaded, took)
		}
	}
	for range unloadedSamples {
		s.infer(5 * ms)
	}
	if got := s.latencies[0][0].unloaded; got != 5*ms {
		t.Errorf("%v on a device that takes %v by now", got, 5*ms)
	}
}

func TestProbesAndListsAreNotOperationsOfTheirClass(t *testing.T) {
	s := newSingle(t)
	s.serve(Request{Class: layout.ClassInference, Service: true, Bytes: 4096}, 25*ms)
	if used := s.Stats().Flows[0].DeviceTime; used != 0 {
		t.Errorf("a probe counts as %v of the class's device time", used)
	}
	s.infer(ms)
	if f := s.Stats().Flows[0]; f.Reads != 1 || f.Queue.Count() != 1 || f.Service.Sum != ms {
		t.Errorf("got %d reads, %d waits and %v of service, want only the application's read", f.Reads, f.Queue.Count(), f.Service.Sum)
	}
}
