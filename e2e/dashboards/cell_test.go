package dashboards

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"strake/client"
	"strake/ctl/bench/localcell"
	"strake/e2e/testcell"
	"strake/internal/porttest"
	"strake/internal/task"
	wire "strake/proto/agent"
	"strake/proto/agent/agentclient"
)

const (
	job      = "train-17"
	dataSize = 8 << 20
)

// gpuMetrics stands in for the DCGM exporter, which needs a GPU.
const gpuMetrics = `# TYPE DCGM_FI_DEV_GPU_UTIL gauge
DCGM_FI_DEV_GPU_UTIL{gpu="0",UUID="GPU-0",device="nvidia0",Hostname="gpu1"} 93
DCGM_FI_DEV_GPU_UTIL{gpu="1",UUID="GPU-1",device="nvidia1",Hostname="gpu1"} 41
`

// site is a cell with an agent, a class with an objective, and a job with a reservation.
type site struct {
	*localcell.Cluster
	t       *testing.T
	targets []string // the daemons' metrics addresses
	gpus    string   // the exporter's
	socket  string
}

func startSite(t *testing.T) *site {
	s := &site{t: t}
	t.Setenv("STRAKE_CREDENTIALS", "none")
	t.Setenv("STRAKE_CONFIG", os.DevNull)
	s.Cluster = testcell.New(t, localcell.Options{Binary: *strake, Chunkds: 5, Program: func(string) (string, []string) {
		address := s.target()
		return *strake, []string{"STRAKE_META_METRICS=" + address, "STRAKE_CHUNKD_METRICS=" + address}
	}, ChunkdArgs: []string{"--emulate-device", "read=60MiB,write=60MiB,iops=4000,latency=100us", "--calibrate"}})
	s.socket = filepath.Join(s.Dir(), "agent.sock")
	_, err := s.Spawn("agent", localcell.Program{Args: []string{"agent", "serve", "--socket", s.socket, "--metrics", s.target(),
		"--cache-dir", filepath.Join(s.Dir(), "cache"), "--cache-size", "4MiB"}})
	must(t, err)
	exporter := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, gpuMetrics) }))
	t.Cleanup(exporter.Close)
	s.gpus = exporter.Listener.Addr().String()

	data := filepath.Join(s.Dir(), "data")
	must(t, os.WriteFile(data, []byte(strings.Repeat("training", dataSize/8)), 0o644))
	s.run("class set training --slo 1s")
	for _, name := range []string{"data", "scratch"} {
		s.run(fmt.Sprintf("volume create %s --size %d --k 2 --m 2 --class training", name, dataSize))
	}
	s.run("volume import data " + data)
	s.run("snapshot create data@v1")
	return s
}

func (s *site) target() string {
	address, err := porttest.Reserve(s.t)
	must(s.t, err)
	s.targets = append(s.targets, address)
	return address
}

// run repeats a command until it succeeds.
func (s *site) run(line string) {
	s.t.Helper()
	await(s.t, "strake "+line, func() error {
		r, err := s.Run(s.t.Context(), strings.Fields(line)...)
		if err == nil && r.Code != 0 {
			err = fmt.Errorf("exit %d: %s", r.Code, r.Stderr)
		}
		return err
	})
}

// train reads a snapshot and writes a volume through the agent until the test ends.
func (s *site) train() {
	t, ctx := s.t, s.t.Context()
	s.run("reserve create " + job + " --class training --bandwidth 1MiB --ttl 1h")
	var conn *agentclient.Conn
	await(t, "the agent", func() (err error) {
		conn, err = agentclient.Dial(ctx, agentclient.Options{Socket: s.socket, Job: job, Class: "training"})
		return err
	})
	var data, scratch wire.Handle
	must(t, conn.Call(ctx, "open", wire.Open{Name: "data@v1"}, &data))
	must(t, conn.Call(ctx, "open", wire.Open{Name: "scratch", Write: true}, &scratch))
	buffer, err := conn.NewBuffer(ctx, 256<<10)
	must(t, err)
	copy(buffer.Bytes, strings.Repeat("weights!", len(buffer.Bytes)/8))
	var running sync.WaitGroup
	t.Cleanup(func() { running.Wait(); _ = conn.Close(); buffer.Free() })
	running.Go(func() {
		for step := uint64(0); ctx.Err() == nil; step++ {
			at := wire.Range{Offset: step / 2 * 256 << 10 % dataSize, Length: 256 << 10}.Append(nil) // twice each, for cache hits
			for _, r := range []wire.Request{{Op: wire.OpRead, Flags: wire.Stall, Handle: data.Handle, Buffer: buffer.Number},
				{Op: wire.OpWrite, Handle: scratch.Handle, Buffer: buffer.Number}, {Op: wire.OpFlush, Handle: scratch.Handle}} {
				if r.Op == wire.OpFlush {
					at = nil
				}
				if _, _, err := conn.Do(ctx, r, at); err != nil && ctx.Err() == nil {
					t.Errorf("the job's operation %d: %v", r.Op, err)
					return
				}
			}
			task.Real.Sleep(ctx, 100*time.Millisecond)
		}
	})
}

// killServer kills the last chunk server, and returns its device.
func (s *site) killServer() uint64 {
	cell, err := s.Dial(s.t.Context())
	must(s.t, err)
	defer cell.Close()
	var servers []client.ServerInfo
	servers, err = cell.Servers(s.t.Context())
	must(s.t, err)
	must(s.t, s.Chunkds[len(servers)-1].Kill())
	return servers[len(servers)-1].Devices[0].ID
}

// await polls until a condition holds. It gives up only when the test is about to time out.
func await(t *testing.T, what string, try func() error) {
	t.Helper()
	deadline, limited := t.Deadline()
	for err := try(); err != nil; err = try() {
		if limited && time.Until(deadline) < 30*time.Second {
			t.Fatalf("%s: %v", what, err)
		}
		task.Real.Sleep(t.Context(), 100*time.Millisecond)
	}
}
