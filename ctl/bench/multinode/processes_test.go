package multinode

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"strake/client"
	"strake/ctl/bench/localcell"
	"strake/ctl/bench/multinode/rendezvous"
	"strake/e2e/testcell"
	"strake/internal/skiptest"
)

// site is a cell of processes.
type site struct {
	binary  string
	cluster *localcell.Cluster
	cell    *client.Cell
}

// process is a running node.
type process struct {
	*exec.Cmd
	stdout, stderr strings.Builder
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// start starts a node for each set of flags, as a Kubernetes Job would.
func (s site) start(t *testing.T, flags ...string) (nodes []*process) {
	for rank, own := range flags {
		args := fmt.Sprintf("bench cluster --size 16MiB --seconds 0.1 --nodes %d --host host%d %s", len(flags), rank/2, own)
		p := &process{Cmd: exec.CommandContext(t.Context(), s.binary, strings.Fields(args)...)}
		p.Env = []string{"STRAKE_CONFIG=" + os.DevNull, "STRAKE_CREDENTIALS=none", "STRAKE_CELL=" + s.cluster.Cell, fmt.Sprint("JOB_COMPLETION_INDEX=", rank)}
		p.Stdout, p.Stderr = &p.stdout, &p.stderr
		must(t, p.Start())
		nodes = append(nodes, p)
	}
	return nodes
}

// finish waits for nodes, and checks how they ended and that no volume is left.
func (s site) finish(t *testing.T, nodes []*process, code int, message string) {
	t.Helper()
	for i, p := range nodes {
		err := p.Wait()
		if p.ProcessState.ExitCode() != code || !strings.Contains(p.stderr.String(), message) || (p.stdout.Len() > 0) != (i == 0 && code == 0) {
			t.Errorf("node %d: %v, want exit code %d and %q:\n%s%s", i, err, code, message, &p.stdout, &p.stderr)
		}
	}
	if left, err := s.cell.Volumes(t.Context(), "", false); len(left) > 0 || err != nil {
		t.Fatalf("the cell still has %+v (%v)", left, err)
	}
}

// startLong starts two nodes that would run for an hour, and waits until both have a data volume.
func (s site) startLong(t *testing.T) []*process {
	const flags = "--case randwrite-4k-qd1 --seconds 3600"
	nodes := s.start(t, flags, flags)
	must(t, s.cluster.WaitStatus(t.Context(), "in use by both nodes", func(c client.CellStatus) bool { return c.Volumes == 5 }))
	return nodes
}

func TestNodesAsProcesses(t *testing.T) {
	skiptest.Long(t, "starts a cell of processes")
	binary, err := testcell.Build(t.Context(), t.TempDir())
	must(t, err)
	s := site{binary: binary, cluster: testcell.New(t, localcell.Options{Binary: binary, Chunkds: 3})}
	s.cell, err = s.cluster.Dial(t.Context())
	must(t, err)
	defer s.cell.Close()

	t.Run("GiveOneReport", s.oneReport)
	t.Run("RefuseDifferentFlags", func(t *testing.T) {
		s.finish(t, s.start(t, "", "--clients 2"), 2, "rank 1 on host0 has --clients 2, and rank 0 has --clients 1")
	})
	t.Run("EndTogetherAfterCtrlC", func(t *testing.T) {
		nodes := s.startLong(t)
		must(t, nodes[1].Process.Signal(syscall.SIGINT))
		s.finish(t, nodes, 1, "rank 1 on host0")
	})
	t.Run("CleanUpAfterRankZeroIsKilled", func(t *testing.T) {
		nodes := s.startLong(t)
		nodes[0].kill(t)
		s.finish(t, nodes[1:], 1, "rank 0 on host0 has died")
	})
	t.Run("RunAgainRightAfterAllAreKilled", func(t *testing.T) {
		for _, p := range s.startLong(t) {
			p.kill(t)
		}
		s.finish(t, s.start(t, "--case hotstart", "--case hotstart"), 0, "")
	})
	t.Run("ReportAServerThatDiesMeanwhile", s.serverDies)
}

func (s site) serverDies(t *testing.T) {
	t.Setenv("STRAKE_CONFIG", os.DevNull)
	t.Setenv("STRAKE_CREDENTIALS", "none")
	t.Setenv("STRAKE_CELL", s.cluster.Cell)
	killAfterTheRun := func(progress string, _ ...any) {
		if strings.HasSuffix(progress, "MiB/s") {
			must(t, s.cluster.Chunkds[0].Kill())
			must(t, s.cluster.WaitStatus(t.Context(), "without a server", func(c client.CellStatus) bool { return c.ServersDown == 1 }))
		}
	}
	r, err := Run(t.Context(), s.cell, Options{Binary: s.binary,
		Settings: Settings{Cases: "seqread-4m", Seconds: 0.1, Repeat: 1, Clients: 1, Size: minSize},
		Member:   rendezvous.Config{Place: rendezvous.Place{Size: 1}, Name: "a", Wait: time.Hour, Logf: killAfterTheRun}})
	must(t, err)
	if r.Cell.Health == "healthy" || r.Cell.ServersDown == 0 {
		t.Errorf("the report has %+v", r.Cell)
	}
}

func (p *process) kill(t *testing.T) {
	must(t, p.Process.Kill())
	_ = p.Wait() // It reports the signal.
}

func (s site) oneReport(t *testing.T) {
	const flags = "--case hotstart,seq*-4m,randwrite-4k-qd1 --clients 2 --repeat 2 -o json"
	nodes := s.start(t, flags, flags, flags)
	s.finish(t, nodes, 0, "")
	var r Report
	must(t, json.Unmarshal([]byte(nodes[0].stdout.String()), &r))
	want := Cell{Address: s.cluster.Cell, Health: r.Cell.Health, K: 2, M: 1, MetaServers: 1, ChunkServers: 3, Devices: 3, Domains: 3, TopDomains: 1}
	if r.Cell != want || len(r.Nodes) != 3 || r.Hosts != 2 || len(r.Cases) != 4 {
		t.Errorf("got %+v, %d nodes, %d hosts and %d cases", r.Cell, len(r.Nodes), r.Hosts, len(r.Cases))
	}
	for _, c := range r.Cases {
		var bytes int64
		for _, n := range c.Nodes {
			bytes += n.Bytes
			if n.Ops < 2 || n.MiBPerS < c.Slowest.MiBPerS || n.Seconds > c.Seconds || n.Worst > c.Worst {
				t.Errorf("%s: %+v does not fit the total %+v", c.Name, n, c.Rates)
			}
		}
		if bytes != c.Bytes || len(c.Nodes) != 3 || c.Clients != 6 || len(c.Runs) != 2 {
			t.Errorf("the nodes moved %d bytes in %+v", bytes, c)
		}
	}
}
