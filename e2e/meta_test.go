package e2e

import (
	"context"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc"

	"strake/client"
	"strake/ctl/bench/localcell"
	"strake/ctl/bench/workload"
	"strake/internal/errs"
	"strake/internal/network"
	"strake/internal/skiptest"
	"strake/proto/pb"
	metadial "strake/proto/rpc"
)

// TestMetadataLeaderDies kills the leader of three: open volumes go on, and new
// ones can be opened and created soon.
func TestMetadataLeaderDies(t *testing.T) {
	c := start(t, localcell.Options{Meta: 3})
	l := startLoad(t, c, "v")
	l.progress(t, 40, 30*time.Second)
	leader, err := c.Leader(t.Context())
	check(t, err)
	begun := time.Now()
	check(t, leader.Kill())
	l.progress(t, 40, 30*time.Second)
	create(t, c, "w", 256)
	vol := open(t, c, "w", client.OpenOptions{Write: true})
	t.Logf("a new volume was created and opened %.1f s after the leader's death", time.Since(begun).Seconds())
	_, err = vol.WriteAt([]byte("hello"), 4095)
	check(t, err)
	check(t, vol.Flush(t.Context()))
	check(t, vol.Close())
	check(t, leader.Restart())
	check(t, c.WaitHealthy(t.Context()))
	verify(t, c, l.end(t), "v")
}

// TestMetadataOutageStopsNobody takes the only metadata server away for longer
// than a session lives: a writer goes on in what was allocated ahead for it, and
// keeps its volume. A server that was stopped has heard nobody meanwhile.
func TestMetadataOutageStopsNobody(t *testing.T) {
	skiptest.Long(t, "takes longer than a session's life")
	for how, end := range map[string]struct {
		away, back func(*localcell.Process) error
	}{
		"killed":  {(*localcell.Process).Kill, func(p *localcell.Process) error { return p.Restart() }},
		"stopped": {(*localcell.Process).Pause, (*localcell.Process).Resume},
	} {
		t.Run(how, func(t *testing.T) {
			c := start(t, localcell.Options{})
			l := startPlan(t, c, workload.Plan{Volume: "v", Seed: 1, First: 1, Blocks: volumeBlocks, Most: 4, Every: 10 * time.Millisecond})
			l.progress(t, 40, 30*time.Second)
			check(t, end.away(c.Metas[0]))
			for end := time.Now().Add(10 * time.Second); time.Now().Before(end); {
				l.progress(t, 20, 10*time.Second)
			}
			check(t, end.back(c.Metas[0]))
			check(t, c.WaitHealthy(t.Context()))
			l.progress(t, 40, 30*time.Second)
			verify(t, c, l.end(t), "v")
		})
	}
}

// TestMetadataLeaderHangs stops the leader of three (SIGSTOP), which keeps its
// connections open: others take over, volumes can be opened, and when it goes on it
// answers nothing of its own from the time before.
func TestMetadataLeaderHangs(t *testing.T) {
	c := start(t, localcell.Options{Meta: 3})
	l := startLoad(t, c, "v")
	l.progress(t, 40, 30*time.Second)
	leader, err := c.Leader(t.Context())
	check(t, err)
	pool := metadial.NewPool(network.Policy{})
	defer pool.Close()
	conn, err := pool.Get(leader.Addr)
	check(t, err)
	_, err = pb.NewMetaClient(conn).Peek(t.Context(), &pb.PeekRequest{}, grpc.WaitForReady(true))
	check(t, err)
	check(t, leader.Pause())
	l.progress(t, 40, 30*time.Second)
	create(t, c, "w", 256)
	vol := open(t, c, "w", client.OpenOptions{Write: true})
	_, err = vol.WriteAt([]byte("hello"), 4095)
	check(t, err)
	check(t, vol.Close())
	if err := askAsItWakes(t, leader, conn, "w"); !slices.Contains([]errs.Kind{errs.OK, errs.NotLeader, errs.Unavailable}, errs.KindOf(err)) {
		t.Errorf("the old leader, of a volume that was made while it stood still: %v", err)
	}
	check(t, c.WaitHealthy(t.Context()))
	verify(t, c, l.end(t), "v")
}

// askAsItWakes asks a server that stands still for a volume, and then lets it go on: it
// finds the question beside the news of its successor.
func askAsItWakes(t *testing.T, server *localcell.Process, conn *grpc.ClientConn, volume string) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	answer := make(chan error)
	go func() {
		_, err := pb.NewMetaClient(conn).GetVolume(ctx, &pb.GetVolumeRequest{Name: volume, Tenant: "default"})
		answer <- pb.FromStatus(err)
	}()
	time.Sleep(100 * time.Millisecond) // a question that comes later is only an easier one
	check(t, server.Resume())
	return <-answer
}
