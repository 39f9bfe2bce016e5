package agentcmd

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/ctl/devcell"
	"strake/internal/skiptest"
	"strake/node/agent"
	"strake/proto/agent/agentclient"
)

// asProgram makes the test binary act as strake, for the commands that need a process.
const asProgram = "STRAKE_TEST_AS_PROGRAM"

var program = cli.Program{Commands: []func(*cli.App) []*cobra.Command{Commands}}

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		os.Exit(program.Main(os.Args[1:], os.Stdout, os.Stderr))
	}
	os.Exit(m.Run())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// expect runs a command line in this process, and checks its exit code and output.
func expect(t *testing.T, line string, code int, want string) {
	t.Helper()
	var out bytes.Buffer
	if got := program.Main(strings.Fields(line), &out, &out); got != code || !strings.Contains(out.String(), want) {
		t.Errorf("strake %s: exit code %d, want %d and %q in:\n%s", line, got, code, want, &out)
	}
}

func process(args ...string) *exec.Cmd {
	cmd := exec.Command(os.Args[0], args...)
	cmd.Env = append(os.Environ(), asProgram+"=1")
	return cmd
}

// startCell starts a cell with the tag data@v1 of 1 MiB, and returns a directory for sockets.
func startCell(t *testing.T, cfg *agent.Config) (dir string) {
	o := devcell.Options{Dir: t.TempDir(), ReserveBytes: 4096, Chunkds: 2, Listen: "127.0.0.1:0", Agent: cfg}
	dir, err := os.MkdirTemp("", "agent") // t.TempDir can be too long for a socket
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	t.Setenv("TMPDIR", dir)
	t.Setenv("STRAKE_AGENT", "")
	cell, err := devcell.Start(t.Context(), o, slog.New(slog.DiscardHandler), t.Logf)
	must(t, err)
	t.Cleanup(func() { must(t, cell.Stop()) })
	t.Setenv("STRAKE_CELL", cell.Address)

	c, err := client.Dial(t.Context(), client.Config{Addresses: cell.Address})
	must(t, err)
	defer c.Close()
	createTag(t, c)
	return dir
}

// createTag creates data@v1.
func createTag(t *testing.T, c *client.Cell) {
	_, err := c.CreateVolume(t.Context(), "data", client.VolumeOptions{Size: 64 << 20})
	must(t, err)
	v, err := c.Open(t.Context(), "data", client.OpenOptions{Write: true})
	must(t, err)
	_, err = v.WriteAt(bytes.Repeat([]byte{1}, 1<<20), 0)
	must(t, errors.Join(err, v.Close()))
	_, err = c.CreateTags(t.Context(), "data@v1")
	must(t, err)
}

func TestPrefetchPinAndUnpinThroughTheAgentOfADevCell(t *testing.T) {
	startCell(t, &agent.Config{CacheDir: t.TempDir(), CacheBytes: 8 << 20})
	expect(t, "prefetch data@v1", 0, "data@v1 is cached: 1.0 MiB fetched")
	expect(t, "cache show -o json", 0, `"cell_bytes": 1048576`)
	expect(t, "prefetch strake://data@v1 --pin -o json", 0, `"cached_bytes": 1048576`)
	expect(t, "cache show", 0, "data@v1")
	expect(t, "cache unpin data@v1", 0, "unpinned")
	expect(t, "cache show -o json", 0, `"pins": []`)
	expect(t, "cache unpin data@v1", 1, "is not pinned")
	expect(t, "prefetch data@v2 -o json", 1, `"not-found"`)
	expect(t, "prefetch data", 1, "only snapshots and tags")
	expect(t, "prefetch data@v1 --class nosuch", 1, "no class")
}

func TestWrongUsageOfServe(t *testing.T) {
	expect(t, "agent serve --cache-dir x", 2, "must be given together")
	expect(t, "agent serve --cache-dir x --cache-size 4KiB", 2, "from 1MiB")
	expect(t, "agent serve --allow-group no-such-group", 2, "numeric id")
	expect(t, "agent serve --peer-listen :7430", 2, "needs --cache-dir")
	expect(t, "agent serve --peer-listen 7430", 2, "expected HOST:PORT")
	expect(t, "agent serve --peer-rate 1GiB", 2, "needs --peer-listen")
	expect(t, "agent serve --peer-listen :7430 --peer-rate 100", 2, "at least 1MiB")
}

func TestServeExportsMetricsAndKeepsItsCacheWhenKilled(t *testing.T) {
	dir := startCell(t, nil)
	socket := filepath.Join(dir, "sock")
	t.Setenv("STRAKE_AGENT", socket)
	for _, want := range []string{`"fetched_bytes": 1048576`, `"fetched_bytes": 0`} {
		cmd := process("agent", "serve", "-ojson", "--socket", socket, "--cache-dir", dir, "--cache-size", "8Mi", "--metrics", "127.0.0.1:0")
		out, err := cmd.StdoutPipe()
		must(t, errors.Join(err, cmd.Start()))
		kill := sync.OnceFunc(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
		defer kill()
		var ready struct{ Metrics string }
		must(t, json.NewDecoder(bufio.NewReader(out)).Decode(&ready))
		expect(t, "prefetch data@v1 -o json", 0, want)
		reply, err := http.Get(ready.Metrics)
		must(t, err)
		text, err := io.ReadAll(reply.Body)
		must(t, errors.Join(err, reply.Body.Close()))
		for _, want := range []string{`strake_agent_stall_seconds_total{job_name="strake-cli"} 0`, "strake_cache_peer_bytes_total 0"} {
			if !bytes.Contains(text, []byte(want)) {
				t.Errorf("the metrics lack %s", want)
			}
		}
		kill()
	}
	expect(t, "cache show", 1, "strake agent serve")
}

func TestServeRecordsATrace(t *testing.T) {
	dir := startCell(t, nil)
	socket, trace := filepath.Join(dir, "sock"), filepath.Join(dir, "trace")
	t.Setenv("STRAKE_AGENT", socket)
	cmd := process("agent", "serve", "--socket", socket, "--cache-dir", dir, "--cache-size", "8Mi", "--trace", trace)
	out, err := cmd.StdoutPipe()
	must(t, errors.Join(err, cmd.Start()))
	defer cmd.Process.Kill()
	_, err = bufio.NewReader(out).ReadString('\n')
	must(t, err)
	expect(t, "prefetch data@v1", 0, "1.0 MiB fetched")
	must(t, errors.Join(cmd.Process.Signal(syscall.SIGTERM), cmd.Wait()))
	recorded, err := os.ReadFile(trace)
	must(t, err)
	var read int64
	_, err = client.ReadTrace(bytes.NewReader(recorded), func(r client.TraceRecord) error {
		read += r.Length
		return nil
	})
	if err != nil || read != 1<<20 {
		t.Errorf("the trace has %d bytes of reads: %v", read, err)
	}
}

func TestAnotherUserNeedsPermission(t *testing.T) {
	if os.Geteuid() != 0 {
		skiptest.Missing(t, "only root can run a process as another user")
	}
	dir := startCell(t, nil)
	must(t, os.Chmod(dir, 0o755))
	cfg := agent.Config{Client: client.Config{Addresses: os.Getenv("STRAKE_CELL")}, Socket: filepath.Join(dir, "sock"), Access: agent.Access{Groups: []uint32{4242}}}
	server, err := agent.Start(t.Context(), cfg)
	must(t, err)
	defer server.Close()
	for group, want := range map[uint32]string{4241: "user 65534 may not use this agent", 4242: "the agent has no cache"} {
		cmd := process("cache", "show", "--socket", cfg.Socket)
		cmd.Path, cmd.Dir = "/proc/self/exe", dir // that user cannot enter the build directory
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534, Groups: []uint32{group}}}
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState == nil {
			skiptest.Missing(t, "cannot run a process as another user: %v", err)
		}
		if !strings.Contains(string(out), want) {
			t.Errorf("in group %d: got %q, want %q", group, out, want)
		}
	}
}

func TestSlurmStepsShareOnlyAnAgentThatOutlivesThem(t *testing.T) {
	for _, own := range []*agent.Config{nil, {}} {
		startCell(t, own)
		pids := map[int]bool{}
		for _, step := range []string{"0", "1"} {
			t.Setenv("SLURM_STEP_ID", step)
			socket, err := process("agent", "start").Output()
			must(t, err)
			conn, err := agentclient.Dial(t.Context(), agentclient.Options{Socket: strings.TrimSpace(string(socket))})
			must(t, err)
			defer conn.Close()
			if pids[conn.Agent.PID] = true; conn.Agent.Private {
				defer syscall.Kill(conn.Agent.PID, syscall.SIGKILL)
			}
		}
		if shared := len(pids) == 1; shared != (own != nil) {
			t.Errorf("with an agent of the user's own: %v, the steps have the agents %v", own != nil, pids)
		}
	}
}

func TestSimultaneousStartsShareOnePrivateAgent(t *testing.T) {
	startCell(t, nil)
	expect(t, "cache show", 1, "no agent is running")
	var sockets [3][]byte
	var failures [3]error
	var group sync.WaitGroup
	for i := range sockets {
		group.Go(func() { sockets[i], failures[i] = process("agent", "start").Output() })
	}
	group.Wait()
	must(t, errors.Join(failures[:]...))
	conn, err := agentclient.Dial(t.Context(), agentclient.Options{Socket: strings.TrimSpace(string(sockets[0]))})
	must(t, err)
	defer conn.Close()
	if !bytes.Equal(sockets[0], sockets[1]) || !bytes.Equal(sockets[0], sockets[2]) {
		t.Errorf("got different sockets: %q", sockets)
	}
	expect(t, "cache show", 1, "the agent has no cache")
	must(t, syscall.Kill(conn.Agent.PID, syscall.SIGKILL))
}

func TestASignalStopsADaemonThatWaitsForItsConfiguration(t *testing.T) {
	path := filepath.Join(t.TempDir(), "config")
	must(t, syscall.Mkfifo(path, 0o600))
	daemon := process("agent", "serve", "--config", path)
	var stderr bytes.Buffer
	daemon.Stderr = &stderr
	must(t, daemon.Start())
	pipe, err := os.OpenFile(path, os.O_WRONLY, 0) // This returns once the daemon has opened the other end.
	must(t, err)
	defer pipe.Close()
	must(t, daemon.Process.Signal(syscall.SIGTERM))
	if err := daemon.Wait(); !strings.Contains(stderr.String(), "stopped by SIGTERM") {
		t.Errorf("the daemon ended with %v: %s", err, &stderr)
	}
}
