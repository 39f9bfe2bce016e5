package protect

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"strake/chunkd/sched"
	"strake/chunkd/sched/mclock"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/proto/pb"
)

const (
	mib = 1 << 20
	// full is the MiB/s that one bulk load does if it is not slowed.
	full = 500

	inference, training, checkpoint = layout.ClassInference, layout.ClassTraining, layout.ClassCheckpoint
)

// server is a Reporter with one device. It also plays the leader, whose reply the test chooses.
type server struct {
	pb.ObjectivesClient
	t       *testing.T
	device  *sched.QoS
	counter Counter
	group   sync.WaitGroup
	ctx     context.Context

	reply  atomic.Pointer[pb.ReportLatencyReply] // nil means that the leader does not answer
	report atomic.Pointer[pb.ReportLatencyRequest]
	// late and clientLate say that every inference request is late, by the server's clock or only by its client's.
	late, clientLate atomic.Int64
	// tight says that every request leaves the objective little room.
	tight atomic.Int64
	done  [256]atomic.Int64 // bytes by class
}

func guarded(excused ...uint32) *pb.ReportLatencyReply {
	return &pb.ReportLatencyReply{Guards: []*pb.Guard{{Protected: uint32(inference), Lower: []uint32{uint32(checkpoint), uint32(training)}, ExcusedTenants: excused}}}
}

func withServer(t *testing.T, test func(s *server)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		s := &server{t: t, ctx: ctx, device: sched.NewQoS(mclock.Options{})}
		defer s.group.Wait()
		defer cancel()
		s.reply.Store(guarded())
		s.group.Go(func() { (&Reporter{Counter: &s.counter, Devices: []*sched.QoS{s.device}, Leader: s}).Run(ctx) })
		test(s)
	})
}

func (s *server) ReportLatency(ctx context.Context, r *pb.ReportLatencyRequest, _ ...grpc.CallOption) (*pb.ReportLatencyReply, error) {
	if reply := s.reply.Load(); reply != nil {
		s.report.Store(r)
		return reply, nil
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

// repeat calls work until stop is called or the test ends.
func (s *server) repeat(work func(context.Context)) (stop func()) {
	ctx, stop := context.WithCancel(s.ctx)
	s.group.Go(func() {
		for ctx.Err() == nil {
			work(ctx)
		}
	})
	return stop
}

// infer starts inference, and waits until the guard is armed.
func (s *server) infer() (stop func()) {
	defer time.Sleep(3 * qos.ReportInterval)
	return s.repeat(func(context.Context) {
		s.counter.Add(inference, 1, time.Millisecond, Outcome{Requests: 1, Late: s.late.Load(), Tight: s.tight.Load(), ClientLate: s.clientLate.Load()})
		time.Sleep(10 * time.Millisecond)
	})
}

// load starts bulk work that wants so many MiB/s.
func (s *server) load(class layout.Class, rate time.Duration) (stop func()) {
	return s.transfer(class, class == checkpoint, rate)
}

func (s *server) transfer(class layout.Class, write bool, rate time.Duration) (stop func()) {
	const piece = mib / 4
	return s.repeat(func(ctx context.Context) {
		_ = s.device.Do(ctx, sched.Tag{Class: class, Tenant: 1, Bytes: piece, Write: write}, func() {
			time.Sleep(time.Second / (4 * rate))
			s.done[class].Add(piece)
		})
	})
}

// want checks a class's MiB/s during the next d.
func (s *server) want(when string, class layout.Class, d time.Duration, least, most float64) {
	s.t.Helper()
	before := s.done[class].Load()
	time.Sleep(d)
	if rate := float64(s.done[class].Load()-before) / mib / d.Seconds(); rate < 0.97*least || rate > 1.03*most {
		s.t.Errorf("%s, %v gets %.0f MiB/s, want %g to %g", when, class, rate, least, most)
	}
}

func TestAClassStartsSlowlyOnlyUntilItHasProvedHarmless(t *testing.T) {
	withServer(t, func(s *server) {
		s.infer()
		stop := s.load(training, full)
		s.want("at first", training, qos.ReportInterval, 16, 36)
		time.Sleep(time.Second)
		s.want("a second later", training, time.Second, full, full)
		stop()
		time.Sleep(time.Minute)
		s.load(training, full)
		s.want("in the next burst", training, qos.ReportInterval, full, full)
	})
}

func TestAClassThatAlreadyRunsIsNotSlowedWhenInferenceStarts(t *testing.T) {
	withServer(t, func(s *server) {
		s.load(training, full)
		s.want("without inference", training, qos.ReportInterval, full, full)
		s.group.Go(func() { s.infer() })
		s.want("while inference starts", training, 2*time.Second, full, full)
	})
}

func TestAServerReactsToItsOwnLateRequestsWithoutALeader(t *testing.T) {
	withServer(t, func(s *server) {
		s.load(training, full)
		s.infer()
		s.reply.Store(nil)
		s.late.Store(1)
		time.Sleep(2 * alarmInterval)
		s.want("after a tenth of a second", training, 2*alarmInterval, full/4, 0.55*full)
		time.Sleep(2 * time.Second)
		s.want("after two seconds", training, time.Second, full/qos.MaxSlowdown, full/qos.MaxSlowdown+1)
		time.Sleep(ceilingTTL)
		s.want("when the leader stays away", training, time.Second, full/qos.MaxUnconfirmedSlowdown, full/qos.MaxUnconfirmedSlowdown)
		s.late.Store(0)
		time.Sleep(time.Second)
		s.want("once requests are on time", training, time.Second, full, full)
	})
}

func TestAServerSlowsNothingByItselfWithoutGoodCause(t *testing.T) {
	for name, set := range map[string]func(s *server){
		"only clients find requests late": func(s *server) { s.clientLate.Store(1) },
		"the tenant is excused":           func(s *server) { s.reply.Store(guarded(1)); s.late.Store(1) },
		"the leader knows no guards":      func(s *server) { s.reply.Store(&pb.ReportLatencyReply{}); s.late.Store(1) },
	} {
		withServer(t, func(s *server) {
			set(s)
			s.load(training, full)
			s.infer()
			s.want("if "+name, training, 3*time.Second, full, full)
		})
	}
}

func TestAServerSlowsTheLowestClassThatIsLargeEnoughToBeTheCause(t *testing.T) {
	for writes, slowed := range map[time.Duration]layout.Class{10: training, 50: checkpoint} {
		withServer(t, func(s *server) {
			wanted := map[layout.Class]float64{training: full, checkpoint: float64(writes)}
			s.load(training, full)
			s.load(checkpoint, writes)
			s.infer()
			s.late.Store(1)
			time.Sleep(2 * alarmInterval)
			s.late.Store(0)
			for class, rate := range wanted {
				if class == slowed {
					s.group.Go(func() { s.want("as the cause", class, qos.ReportInterval, 0, 0.7*rate) })
				} else {
					s.group.Go(func() { s.want("beside the cause", class, qos.ReportInterval, 0.85*rate, 1.15*rate) })
				}
			}
			time.Sleep(time.Second)
		})
	}
}

func TestACeilingOutlastsAPauseOfInferenceButAppliesOnlyWhileThatRuns(t *testing.T) {
	withServer(t, func(s *server) {
		const ceiling = 100
		reply := guarded()
		reply.Ceilings = []*pb.Ceiling{{Class: uint32(training), Protected: uint32(inference), Work: ceiling * mib}}
		s.reply.Store(reply)
		stopTraining, stopInference := s.load(training, full), s.infer()
		s.want("beside inference", training, time.Second, ceiling, ceiling)
		stopInference()
		time.Sleep(idleAfter + 2*qos.ReportInterval)
		s.want("without inference", training, time.Second, full, full)
		stopTraining()
		time.Sleep(3 * time.Hour)

		s.reply.Store(nil)
		s.infer()
		s.load(training, full)
		s.want("hours later, during an election", training, time.Second, ceiling, ceiling)
		s.reply.Store(reply)
		time.Sleep(2 * qos.ReportInterval)
		if got := s.report.Load().Ceilings; len(got) != 1 || got[0].Work != ceiling*mib {
			t.Errorf("the new leader is told of the ceilings %v", got)
		}
	})
}

func TestWritesStartSlowlyHoweverFastTheirClassHasRead(t *testing.T) {
	withServer(t, func(s *server) {
		s.tight.Store(1)
		s.infer()
		stop := s.transfer(checkpoint, false, full)
		time.Sleep(2 * time.Second)
		s.want("while it loads", checkpoint, time.Second, full, full)
		stop()
		s.load(checkpoint, full)
		s.want("when it starts to save", checkpoint, time.Second, 16, 30)
		time.Sleep(7 * time.Second)
		s.want("eight seconds later", checkpoint, time.Second, full, full)
	})
}

func countsOf(o Outcome) []count { return []count{{flow: flow{class: inference}, Outcome: o}} }

func TestWritesGrowByTheRateThatTheyUseAndByAnEighthOfItNearTheObjective(t *testing.T) {
	for took, want := range map[time.Duration]int64{time.Millisecond: 80 * mib, 2 * time.Millisecond: 66 * mib} {
		a := &allowance{rate: rate{work: 64 * mib, writes: 64 * mib}}
		g := &guard{settings: guarded().Guards[0], armed: true, allowances: map[layout.Class]*allowance{checkpoint: a}}
		loads := map[layout.Class]qos.Load{checkpoint: {Work: 16 * mib, Busiest: 16 * mib, Written: 16 * mib, Throttled: true}}
		g.step(countsOf(Judge(took, 5*time.Millisecond, false)), loads, qos.MaxSlowdown)
		if a.writes != want {
			t.Errorf("after a request of %v, 64 MiB/s grow to %d, want %d", took, a.writes/mib, want/mib)
		}
	}
}

func TestLateRequestsCutBurstyWritesFromTheirAllowanceAndNotFromTheirMean(t *testing.T) {
	for late, want := range map[int64]int64{1: 48 * mib, 4: 32 * mib} {
		a := &allowance{rate: rate{work: 256 * mib, writes: 64 * mib}}
		g := &guard{settings: guarded().Guards[0], armed: true, allowances: map[layout.Class]*allowance{checkpoint: a}}
		loads := map[layout.Class]qos.Load{checkpoint: {Work: 20 * mib, Busiest: 20 * mib, Written: 20 * mib, Throttled: true}}
		g.step(countsOf(Outcome{Requests: 20, Late: late}), loads, qos.MaxSlowdown)
		if a.writes != want {
			t.Errorf("%d late requests leave %d of 64 MiB/s, want %d", late, a.writes/mib, want/mib)
		}
	}
}

func TestLateRequestsWellWithinTheObjectiveDoNotHoldWritesDown(t *testing.T) {
	const steps, lateShare = 3000, 0.005
	for _, requests := range []int64{10, 50, 90, 190, 1000} {
		g := &guard{settings: guarded().Guards[0], armed: true, allowances: map[layout.Class]*allowance{}}
		a, random := g.allowanceOf(checkpoint), rand.New(rand.NewPCG(1, 0))
		var mean int64
		for range steps {
			count := Outcome{Requests: requests, Tight: requests}
			for range requests {
				if random.Float64() < lateShare {
					count.Late++
				}
			}
			rate := min(a.writes, full*mib)
			load := qos.Load{Work: rate, Busiest: rate, Written: rate, Throttled: rate < full*mib}
			g.step(countsOf(count), map[layout.Class]qos.Load{checkpoint: load}, qos.MaxSlowdown)
			mean += rate / steps
		}
		if mean < 0.75*full*mib {
			t.Errorf("with %d requests in a step, writes get %d of %d MiB/s", requests, mean/mib, full)
		}
	}
}
