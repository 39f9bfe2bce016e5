package archive_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"strake/client/archive/jobs"
	"strake/client/janitor"
	"strake/e2e/inprocess"
	"strake/internal/errs"
	"strake/internal/network/memnet"
	"strake/internal/task"
	"strake/proto/pb"
)

const (
	shortPeriod = 15 * time.Second
	cannotReach = "cannot reach the store"
)

// firewall stands between the chunk servers and the bucket.
type firewall struct {
	failAfter time.Duration
	blocked   atomic.Int32 // how many of the servers
	jobs      atomic.Int32 // of policies, that it has blocked
}

type firewalledJobs struct {
	bucketJobs
	firewall *firewall
	number   int32
}

func (j firewalledJobs) RunArchiveJob(ctx context.Context, r *pb.RunArchiveJobRequest) (*pb.RunArchiveJobReply, error) {
	if j.number > j.firewall.blocked.Load() {
		return j.bucketJobs.RunArchiveJob(ctx, r)
	}
	if r.Policy != "" {
		j.firewall.jobs.Add(1)
	}
	failure := &pb.ErrorDetail{Kind: uint32(errs.Unavailable), Message: "the connection failed"}
	return &pb.RunArchiveJobReply{Failure: failure}, task.Real.Sleep(ctx, j.firewall.failAfter)
}

// behindFirewall runs a test with three servers and three policies, for packets that are dropped and that are refused.
func behindFirewall(t *testing.T, test func(*world, *firewall)) {
	for name, failAfter := range map[string]time.Duration{"dropped": 2 * time.Minute, "refused": 0} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, f := &world{T: t, bucket: &bucket{objects: map[string][]byte{}}}, &firewall{failAfter: failAfter}
				var started atomic.Int32
				w.servers = inprocess.Start(t, inprocess.Options{Network: memnet.New(), Chunkds: 3, Direct: true,
					Recoverer: func(j *janitor.Janitor) inprocess.Jobs {
						return firewalledJobs{bucketJobs{jobs.Server{Janitor: j}, w}, f, started.Add(1)}
					}})
				w.store, w.cell = w.newStore(), w.servers.Dial()
				for _, volume := range []string{"a", "b", "c"} {
					w.write(volume, volume)
					p := w.policy(volume, 2)
					p.Every = shortPeriod
					w.set(p)
				}
				test(w, f)
			})
		})
	}
}

// timesInStatus counts a text in the problems and warnings.
func (w *world) timesInStatus(text string) int {
	status, err := w.cell.Status(w.Context())
	w.must(err)
	return strings.Count(strings.Join(append(status.Problems, status.Warnings...), "\n"), text)
}

func TestJobsLeaveAServerThatCannotReachTheirStore(t *testing.T) {
	behindFirewall(t, func(w *world, f *firewall) {
		f.blocked.Store(1)
		time.Sleep(shortPeriod + 20*time.Second)
		f.jobs.Store(0)
		for range 3 {
			policies, err := w.cell.Policies(w.Context())
			w.must(err)
			for _, p := range policies {
				if age := time.Since(p.ArchivedAt); age > shortPeriod+2*time.Second {
					w.Errorf("the newest archive of %s is %v old", p.Volume, age)
				}
			}
			if named := w.timesInStatus(cannotReach); named != 1 || f.jobs.Load() > 0 {
				w.Fatalf("status names %d servers, and the blocked one got %d more jobs", named, f.jobs.Load())
			}
			time.Sleep(shortPeriod)
		}
		found, err := w.cell.InspectPolicy(w.Context(), w.policy("a", 2))
		w.must(err)
		w.must(found.Err)
		f.blocked.Store(0)
		time.Sleep(20 * time.Second)
		if w.timesInStatus(cannotReach) > 0 {
			w.Error("status still names the server")
		}
	})
}

func TestAnOutageOfAStoreIsReportedAndCondemnsNoServer(t *testing.T) {
	behindFirewall(t, func(w *world, f *firewall) {
		watch := func(d time.Duration) {
			for range d / time.Second {
				time.Sleep(time.Second)
				if w.timesInStatus(cannotReach) > 0 {
					w.Fatal("status blames a server")
				}
			}
		}
		f.blocked.Store(3)
		watch(5 * shortPeriod)
		if n := w.timesInStatus("has archived nothing") + w.timesInStatus("is failing"); n != 3 {
			w.Errorf("status reports %d of 3 policies", n)
		}
		f.blocked.Store(0)
		watch(2 * shortPeriod)
	})
}
