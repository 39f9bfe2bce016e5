package archive_test

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"strake/client/archive"
	"strake/e2e/inprocess"
	"strake/proto/pb"
)

const (
	mib        = 1 << 20
	checkEvery = 2 * time.Second
)

// sites are two cells with one bucket. The embedded one is the source.
type sites struct {
	*world
	second   *world
	settings *pb.Standby
}

func onTwoSites(t *testing.T, o inprocess.Options, test func(s *sites)) {
	synctest.Test(t, func(t *testing.T) {
		shared := &bucket{objects: map[string][]byte{}}
		s := &sites{world: &world{T: t, bucket: shared, jobsUseBucket: true}, second: &world{T: t, bucket: shared, jobsUseBucket: true}}
		s.store, s.second.store = s.newStore(), s.newStore()
		s.newCell(inprocess.Options{})
		s.second.newCell(o)
		s.settings = &pb.Standby{Pattern: "*/*", Url: "s3://bucket/p/", CredentialsFile: "/keys", EveryNs: int64(checkEvery), Keep: 2}
		s.onRequest(func(string) error { return nil })
		test(s)
	})
}

// onRequest lets a function see the requests of the second cell's jobs, none of which may change the store.
func (s *sites) onRequest(see func(request string) error) {
	s.second.jobRequest.Store(new(func(_, request string) error {
		if strings.HasPrefix(request, "PUT p/") || strings.HasPrefix(request, "DELETE p/") {
			s.Errorf("the second cell has sent %s", request)
		}
		return see(request)
	}))
}

// allowDownloads makes the second cell's jobs fail from their nth request for data on, until the test changes that.
func (s *sites) allowDownloads(n int) (refused *atomic.Bool) {
	var count atomic.Int64
	refused = new(atomic.Bool)
	s.onRequest(func(request string) error {
		if strings.HasPrefix(request, "GET") && strings.Contains(request, "/data/") && count.Add(1) > int64(n) {
			refused.Store(true)
			return errKilled
		}
		return nil
	})
	return refused
}

func (s *sites) standbys() pb.StandbysClient {
	return pb.NewStandbysClient(s.second.cell.Internal().Leader())
}

// follow sets the standby, which also retries its jobs at once.
func (s *sites) follow() {
	s.Helper()
	s.must(second(s.standbys().SetStandby(s.Context(), s.settings)))
}

func (s *sites) replica(name string) *pb.Replica {
	list, _ := s.standbys().ListStandbys(s.Context(), &pb.StandbyPattern{})
	for _, r := range list.GetReplicas() {
		if r.Name == name {
			return r
		}
	}
	return nil
}

func (s *sites) await(name, what string, ok func(*pb.Replica) bool) *pb.Replica {
	s.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !ok(s.replica(name)); time.Sleep(200 * time.Millisecond) {
		if time.Now().After(deadline) {
			s.Fatalf("%s never %s: %v", name, what, s.replica(name))
		}
	}
	return s.replica(name)
}

// awaitStep waits until a step has arrived, and its job has ended.
func (s *sites) awaitStep(name string) {
	s.Helper()
	volume, snapshot, _ := strings.Cut(name, "@")
	s.await(volume, "gets "+snapshot, func(r *pb.Replica) bool { return r.GetNewest().GetSnapshot() == snapshot })
	time.Sleep(time.Second)
}

func (s *sites) awaitProblem(name, text string) {
	s.Helper()
	s.await(name, "fails with "+text, func(r *pb.Replica) bool { return strings.Contains(r.GetProblem(), text) })
}

// promote returns the step to which a replica has returned.
func (s *sites) promote(name string) string {
	s.Helper()
	s.must(second(s.standbys().PromoteStandby(s.Context(), &pb.StandbyPattern{Pattern: name})))
	return s.await(name, "is promoted", func(r *pb.Replica) bool { return r.GetState() == pb.ReplicaPromoted }).Newest.Snapshot
}

func (w *world) wantSnapshots(volume string, want ...string) {
	w.Helper()
	list, _, err := w.cell.Snapshots(w.Context(), volume, 0, 0, false)
	w.must(err)
	var got []string
	for _, snapshot := range list {
		got = append(got, strings.TrimPrefix(snapshot.Name, volume+"@"))
	}
	if !slices.Equal(got, want) {
		w.Fatalf("%s has the snapshots %v, want %v", volume, got, want)
	}
}

func (s *sites) removeArchives(names ...string) {
	s.Helper()
	for _, name := range names {
		s.must(second(s.store.Remove(s.Context(), name, archive.RemoveOptions{})))
	}
}
