package csi

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"strake/client"
	"strake/ctl/bench/localcell"
	"strake/e2e/testcell"
	"strake/internal/skiptest"
	"strake/node/export/attach"
)

var enabled = flag.Bool("csi", false, "run the tests that need root and loop devices")

var buildDir string

var binary = sync.OnceValues(func() (_ string, err error) {
	if buildDir, err = os.MkdirTemp("", "strake-csi-"); err != nil {
		return "", err
	}
	return testcell.Build(context.Background(), buildDir)
})

func TestMain(m *testing.M) {
	code := m.Run()
	os.RemoveAll(buildDir)
	os.Exit(code)
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantCode(t testing.TB, err error, code codes.Code, text string) {
	t.Helper()
	if status.Code(err) != code || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want %v with %q", err, code, text)
	}
}

// skip skips a test that this machine can't run, except in CI.
func skip(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		skiptest.Missing(t, "%v", err)
	}
	check(t, err)
}

// tool builds a program that a module below this directory pins, and returns its path.
func tool(t testing.TB, module, name string) string {
	t.Helper()
	cmd := exec.Command("go", "-C", module, "tool", "-n", name)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	check(t, err)
	return strings.TrimSpace(string(out))
}

// world is a cell with a CSI controller.
type world struct {
	spec.ControllerClient
	t       testing.TB
	cluster *localcell.Cluster
	cell    *client.Cell
	strake  string
	dir     string // short, for sockets
	socket  string // the controller's
	ca      string // holds a directory of credentials for each role; "" without TLS
}

func newWorld(t testing.TB, withTLS bool) *world {
	t.Helper()
	w := &world{t: t}
	var err error
	w.strake, err = binary()
	check(t, err)
	w.dir, err = os.MkdirTemp("", "csi-")
	check(t, err)
	t.Cleanup(func() { os.RemoveAll(w.dir) })
	w.cluster = testcell.New(t, localcell.Options{Binary: w.strake, Chunkds: 3})
	if withTLS {
		w.requireTLS()
	}
	w.cell, err = client.Dial(t.Context(), client.Config{Addresses: w.cluster.Cell, CredentialsDir: w.credentials("admin")})
	check(t, err)
	t.Cleanup(w.cell.Abandon)
	w.socket = filepath.Join(w.dir, "controller.sock")
	_, err = w.cluster.Spawn("controller", localcell.Program{Args: []string{"csi", "serve", "--controller", "--endpoint", "unix://" + w.socket,
		"--credentials", w.credentials("admin")}})
	check(t, err)
	w.ControllerClient = spec.NewControllerClient(w.dial(w.socket))
	return w
}

// requireTLS issues the credentials that deploy/kubernetes/secrets.sh does, and restarts the servers with theirs.
func (w *world) requireTLS() {
	w.ca = filepath.Join(w.dir, "ca")
	w.command("ca", "init", "--credentials", w.ca)
	w.command("ca", "issue", "--ca", w.ca, "--out", w.credentials("node"), "--name", "kubernetes", "--role", "node", "--tenant", "_all")
	for _, p := range w.cluster.Servers() {
		check(w.t, p.Stop())
	}
	check(w.t, w.cluster.Metas[0].Restart("--credentials", w.credentials("meta")))
	for _, p := range w.cluster.Chunkds {
		check(w.t, p.Restart("--credentials", w.credentials("chunk")))
	}
	for _, p := range w.cluster.Chunkds {
		w.await(p.Name+" is ready", func() bool {
			_, err := w.cluster.Run(w.t.Context(), "health", "--ready", p.Control, "--credentials", w.credentials("admin"))
			return err == nil
		})
	}
}

func (w *world) credentials(role string) string {
	if w.ca == "" {
		return "none"
	}
	return filepath.Join(w.ca, role)
}

func (w *world) command(args ...string) {
	w.t.Helper()
	r, err := w.cluster.Run(w.t.Context(), args...)
	if err != nil || r.Code != 0 {
		w.t.Fatalf("strake %s: exit code %d, %v\n%s", args, r.Code, err, r.Stderr)
	}
}

// await polls. Its limit only turns a hang into a message.
func (w *world) await(what string, ok func() bool) {
	w.t.Helper()
	for deadline := time.Now().Add(3 * time.Minute); !ok(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			w.t.Fatalf("gave up waiting until %s", what)
		}
	}
}

func listening(socket string) bool {
	conn, err := net.Dial("unix", socket)
	return err == nil && conn.Close() == nil
}

func (w *world) dial(socket string) *grpc.ClientConn {
	w.t.Helper()
	w.await("a process listens on "+socket, func() bool { return listening(socket) })
	conn, err := grpc.NewClient("unix://"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	check(w.t, err)
	w.t.Cleanup(func() { conn.Close() })
	return conn
}

// node is a machine with a launcher and a node plugin.
type node struct {
	spec.NodeClient
	*world
	id               string
	dir              string // kubelet's, which only the node sees
	bin              string // first in the node plugin's PATH
	socket           string
	namespace        *localcell.Process
	agent            *localcell.Process
	launcher, plugin *localcell.Process
}

// needDevices skips the test unless it may attach and mount.
func needDevices(t testing.TB) {
	t.Helper()
	if !*enabled {
		skiptest.RunBy(t, "test-csi")
	}
	_, err := attach.Local(nil).Driver("loop")
	skip(t, err)
}

func newWorldWithNode(t testing.TB, pluginArgs ...string) (*world, *node) {
	t.Helper()
	needDevices(t)
	w := newWorld(t, false)
	return w, w.newNode("a", pluginArgs...)
}

func (w *world) newNode(name string, pluginArgs ...string) *node {
	w.t.Helper()
	base := filepath.Join(w.dir, name)
	n := &node{world: w, dir: base, bin: base + ".bin", socket: base + ".sock"}
	check(w.t, os.Mkdir(n.bin, 0o755))
	const private = `for d in "$@"; do mkdir -p "$d" && mount -t tmpfs node "$d" || exit; done; touch "$0"; exec sleep infinity`
	var err error
	n.namespace, err = w.cluster.Spawn("node-"+name, localcell.Program{Binary: "unshare",
		Args: []string{"--mount", "sh", "-c", private, base + ".ready", n.dir, "/run/strake", "/run/strake-agent", "/dev/strake"}})
	check(w.t, err)
	w.t.Cleanup(func() { n.namespace.Kill() })
	w.await("the node's namespace exists", func() bool { _, err := os.Stat(base + ".ready"); return err == nil })

	launcher := base + "-launcher.sock"
	n.launcher = n.container("launcher-"+name, "csi", "launcher", "--socket", launcher)
	n.plugin = n.container("plugin-"+name, append([]string{"csi", "serve", "--node", name, "--driver", "loop", "--endpoint", n.socket, "--launcher", launcher}, pluginArgs...)...)
	w.t.Cleanup(n.drain)
	w.await("the launcher listens", func() bool { return listening(launcher) })
	n.NodeClient = spec.NewNodeClient(w.dial(n.socket))
	info, err := n.NodeGetInfo(w.t.Context(), &spec.NodeGetInfoRequest{})
	check(w.t, err)
	n.id = info.NodeId
	return n
}

func (n *node) enter(args ...string) []string {
	return append([]string{"--target", strconv.Itoa(n.namespace.Pid()), "--mount", "--"}, args...)
}

// container runs strake as the first process of a PID namespace on the node.
func (n *node) container(name string, args ...string) *localcell.Process {
	p, err := n.cluster.Spawn(name, localcell.Program{Binary: "nsenter",
		Args: n.enter(slices.Concat([]string{"unshare", "--pid", "--kill-child", n.strake, "--cell", n.cluster.Cell, "--credentials", n.credentials("node")}, args)...),
		Env:  []string{"PATH=" + n.bin + ":" + os.Getenv("PATH"), "XDG_CACHE_HOME=" + n.world.dir}})
	check(n.t, err)
	n.t.Cleanup(func() { p.Kill() })
	return p
}

func (n *node) killPlugin() {
	check(n.t, n.plugin.Kill())
	n.await("the node plugin is gone", func() bool { return !listening(n.socket) })
}

func (n *node) restartPlugin() {
	check(n.t, n.plugin.Restart())
	n.NodeClient = spec.NewNodeClient(n.dial(n.socket))
}

// run runs a program on the node.
func (n *node) run(args ...string) (string, error) {
	out, err := exec.Command("nsenter", n.enter(args...)...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", args, err, out)
	}
	return string(out), err
}

// path returns the name under which the test reaches a file on the node.
func (n *node) path(elem ...string) string {
	return filepath.Join(fmt.Sprintf("/proc/%d/root", n.namespace.Pid()), filepath.Join(elem...))
}

func (n *node) devices() (list []attach.Attachment) {
	out, err := n.run(n.strake, "attach", "ls", "-o", "json")
	check(n.t, err)
	check(n.t, json.Unmarshal([]byte(out), &list))
	return list
}

// drain removes the mounts and devices that a test has left.
func (n *node) drain() {
	if _, err := n.run("umount", "--recursive", n.dir); err != nil {
		n.t.Error(err)
	}
	var detaching sync.WaitGroup
	for _, d := range n.devices() {
		detaching.Go(func() {
			if _, err := n.run(n.strake, "detach", "--force", d.Name); err != nil {
				n.t.Error(err)
			}
		})
	}
	detaching.Wait()
}
