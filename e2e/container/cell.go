package container

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/client"
	"strake/internal/identity"
	"strake/internal/network"
)

const (
	// Patience is the timeout of every wait for a state. It is not a performance check: it is long enough for a busy
	// machine, and a real hang still exceeds it.
	Patience    = 3 * time.Minute
	keepTimeout = 2 * time.Minute
	pollEvery   = 200 * time.Millisecond
	// startAtOnce bounds the containers that are started at the same time.
	startAtOnce = 4
	data        = "/var/lib/strake"
)

// Options describe a cell.
type Options struct {
	Images  Images
	Meta    int  // metadata servers, default 3
	Chunkds int  // chunk servers, default 8
	Racks   int  // racks that the chunk servers are assigned to round-robin; 0 means none
	Etcd    bool // servers find each other through etcd instead of a list of addresses
	Secure  bool // etcd requires certificates and a password
	// Credentials gives each server an empty volume for its credentials.
	Credentials bool
	// Dirs maps node names to host directories that replace those nodes' volumes.
	Dirs map[string]string
}

// Cell is a running cell.
type Cell struct {
	Metas, Chunkds []*Node
	Etcd           *Node      // nil means none
	Address        string     // the value of --cell inside the network
	Seed           uint64     // the seed of Rand
	Rand           *rand.Rand // for the test's random choices
	RunFlags       []string   // added to the commands of Run

	t       testing.TB // the current test or subtest, which a failed wait fails
	owner   testing.TB // the test whose cleanup removes the cell
	engine  *Engine
	opts    Options
	prefix  string
	keys    []string // options that mount the files that a Secure etcd requires
	metas   string   // the metadata servers' addresses
	network string
	others  []*Node
	began   time.Time
	noting  sync.Mutex
	lines   []string // guarded by noting: the timeline
	nets    int
}

// Start starts a cell and waits until all its servers are up. The cell is removed when the test ends. If the test
// fails, it logs the seed, the timeline and the nodes' logs.
func (e *Engine) Start(t testing.TB, seed uint64, opts Options) *Cell {
	t.Helper()
	if opts.Meta == 0 {
		opts.Meta = 3
	}
	if opts.Chunkds == 0 {
		opts.Chunkds = 8
	}
	c := &Cell{t: t, owner: t, engine: e, opts: opts, began: time.Now(), Seed: seed, Rand: rand.New(rand.NewPCG(seed, 1)),
		prefix: fmt.Sprintf("%s-%d", e.prefix, e.cells.Add(1))}
	t.Cleanup(func() { c.end() })
	c.must(c.newNetwork(t.Context()))
	c.define()
	nodes := c.all()
	if opts.Secure {
		c.lockEtcd(t.Context())
		nodes = c.Servers()
	}
	var group errgroup.Group
	group.SetLimit(startAtOnce)
	for _, n := range nodes {
		group.Go(func() error { return n.run(t.Context()) })
	}
	c.must(group.Wait())
	c.Note("started %d metadata and %d chunk servers", len(c.Metas), len(c.Chunkds))
	c.WaitUp()
	return c
}

// Under directs later failures, such as a wait that times out, to the subtest t.
func (c *Cell) Under(t testing.TB) { c.t = t }

// define sets up the nodes and their command lines, without starting them.
func (c *Cell) define() {
	var list []string
	for i := range c.opts.Meta {
		list = append(list, fmt.Sprintf("meta-%d:7400", i+1))
	}
	c.metas = strings.Join(list, ",")
	c.Address = c.metas
	if c.opts.Etcd {
		c.defineEtcd()
	}
	for i := range c.opts.Meta {
		name := fmt.Sprintf("meta-%d", i+1)
		args := []string{"meta", "serve", "--dir", data, "--listen", "0.0.0.0:7400", "--" + network.InsecureFlag, "--advertise", name + ":7400"}
		if !c.opts.Etcd {
			args = append(args, "--peers", c.metas)
		}
		c.Metas = append(c.Metas, c.server(name, args))
	}
	for i := range c.opts.Chunkds {
		name := fmt.Sprintf("chunkd-%d", i+1)
		args := []string{"chunkd", "serve", "--device", data, "--listen", "0.0.0.0:7410", "--" + network.InsecureFlag,
			"--advertise", name + ":7410", "--advertise-control", name + ":8410"}
		if c.opts.Racks > 0 {
			args = append(args, "--domain", fmt.Sprintf("zone/rack%d/%s", i%c.opts.Racks, name))
		}
		c.Chunkds = append(c.Chunkds, c.server(name, args))
	}
}

func (c *Cell) server(name string, args []string) *Node {
	mounts := append(c.volume(name, data), c.keys...)
	if c.opts.Credentials {
		mounts = append(mounts, c.volume(name+"-credentials", identity.SystemDir)...)
	}
	return &Node{Name: name, cell: c, image: c.opts.Images.Strake, args: args, mounts: mounts, env: []string{"STRAKE_CELL=" + c.Address}}
}

// ShareCredentials gives later workloads the credentials of a server's machine, until stop is called.
func (c *Cell) ShareCredentials(n *Node) (stop func()) {
	before := c.keys
	c.keys = append(slices.Clip(c.keys), "-v", n.Container()+"-credentials:"+identity.SystemDir)
	return func() { c.keys = before }
}

// volume creates a node's volume, unless Options.Dirs replaces it, and returns the options that mount it.
func (c *Cell) volume(name, at string) []string {
	source := c.prefix + "-" + name
	if dir := c.opts.Dirs[name]; dir != "" {
		source = dir
	} else {
		_, err := c.engine.docker(c.t.Context(), append(append([]string{"volume", "create"}, c.engine.label()...), source)...)
		c.must(err)
	}
	return []string{"-v", source + ":" + at}
}

// newNetwork creates a network and sets it as the cell's current one.
func (c *Cell) newNetwork(ctx context.Context) error {
	c.nets++
	c.network = fmt.Sprintf("%s-net-%d", c.prefix, c.nets)
	_, err := c.engine.docker(ctx, append(append([]string{"network", "create", "--internal"}, c.engine.label()...), c.network)...)
	return err
}

// Move moves every node, including workloads, to a new network, so that all addresses change.
func (c *Cell) Move(ctx context.Context) {
	c.t.Helper()
	old := c.network
	c.must(c.newNetwork(ctx))
	c.Note("move to network %s", c.network)
	// Move all nodes concurrently. Moving them one by one takes the engine many seconds,
	// during which the last node cannot reach the first.
	var moves errgroup.Group
	for _, n := range c.all() {
		moves.Go(func() error { return n.move(ctx, old) })
	}
	c.must(moves.Wait())
}

// Servers returns the metadata servers and the chunk servers.
func (c *Cell) Servers() []*Node { return append(append([]*Node{}, c.Metas...), c.Chunkds...) }

// Loads returns the workloads, including those that have ended.
func (c *Cell) Loads() []*Node { return slices.Clone(c.others) }

func (c *Cell) all() []*Node {
	var list []*Node
	if c.Etcd != nil {
		list = append(list, c.Etcd)
	}
	return append(append(list, c.Servers()...), c.others...)
}

// Load starts the workload program in a container.
func (c *Cell) Load(ctx context.Context, name string, args ...string) *Node {
	c.t.Helper()
	return c.LoadOf(ctx, c.opts.Images.Loader, name, args...)
}

// LoadOf is Load with another build's program.
func (c *Cell) LoadOf(ctx context.Context, image, name string, args ...string) *Node {
	c.t.Helper()
	n := &Node{Name: name, cell: c, image: image, mounts: c.keys, args: append(args, "--cell", c.Address)}
	c.others = append(c.others, n)
	c.Note("%s: %s", name, strings.Join(args, " "))
	c.must(n.run(ctx))
	return n
}

// Run runs the strake command inside the first running metadata server. It passes the cell's addresses directly,
// because the test may have disrupted etcd.
func (c *Cell) Run(ctx context.Context, args ...string) (string, error) {
	args = slices.Concat(args, []string{"--cell", c.metas}, c.RunFlags)
	for _, m := range c.Metas {
		if m.Running(ctx) {
			return m.Exec(ctx, args...)
		}
	}
	return "", fmt.Errorf("no metadata server runs")
}

// Status returns the cell's status.
func (c *Cell) Status(ctx context.Context) (s client.CellStatus, err error) {
	out, err := c.Run(ctx, "status", "-o", "json")
	if out == "" && err != nil {
		return s, err
	}
	return s, json.Unmarshal([]byte(out), &s) // degraded is an exit code, not a failure
}

// WaitUp waits until all servers are up.
func (c *Cell) WaitUp() {
	c.t.Helper()
	c.WaitStatus("all servers are up", func(s client.CellStatus) bool {
		for _, m := range s.Members {
			if !m.Reachable {
				return false
			}
		}
		return int(s.ServersUp) == len(c.Chunkds) && s.ServersDown == 0 && len(s.Members) == len(c.Metas)
	})
}

// WaitMembers waits until all metadata servers reach each other.
func (c *Cell) WaitMembers() {
	c.t.Helper()
	c.WaitStatus("all metadata servers are there", func(s client.CellStatus) bool {
		for _, m := range s.Members {
			if !m.Reachable {
				return false
			}
		}
		return len(s.Members) == len(c.Metas)
	})
}

// WaitStatus waits until ok accepts the cell's status.
func (c *Cell) WaitStatus(what string, ok func(client.CellStatus) bool) {
	c.t.Helper()
	var s client.CellStatus
	var err error
	c.Eventually(what, func() bool {
		s, err = c.Status(c.t.Context())
		return err == nil && ok(s)
	}, func() string { return fmt.Sprintf("status %+v, %v", s, err) })
	c.Note("%s", what)
}

// Eventually polls until ok returns true, and fails the test after Patience. If last is not
// nil, its result is added to the failure message.
func (c *Cell) Eventually(what string, ok func() bool, last func() string) {
	c.t.Helper()
	for deadline := time.Now().Add(Patience); !ok(); time.Sleep(pollEvery) {
		if time.Now().After(deadline) {
			more := ""
			if last != nil {
				more = ": " + last()
			}
			c.t.Fatalf("not within %v: %s%s", Patience, what, more)
		}
	}
}

// Leader waits until there is a metadata leader, and returns it.
func (c *Cell) Leader() *Node {
	c.t.Helper()
	var leader *Node
	c.WaitStatus("a leader is known", func(s client.CellStatus) bool {
		for _, m := range s.Members {
			for _, n := range c.Metas {
				if m.Leader && m.Address == n.Name+":7400" {
					leader = n
				}
			}
		}
		return leader != nil
	})
	return leader
}

// Note adds a line to the timeline.
func (c *Cell) Note(format string, args ...any) {
	c.noting.Lock()
	defer c.noting.Unlock()
	c.lines = append(c.lines, fmt.Sprintf("%7.2f s  ", time.Since(c.began).Seconds())+fmt.Sprintf(format, args...))
}

func (c *Cell) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// end logs diagnostics if the test failed, and removes the cell.
func (c *Cell) end() {
	ctx, cancel := context.WithTimeout(context.Background(), Patience)
	defer cancel()
	if c.owner.Failed() {
		c.owner.Logf("seed %d; again: make e2e SEED=%d\n%s", c.Seed, c.Seed, strings.Join(c.lines, "\n"))
		for _, n := range c.all() {
			c.owner.Logf("--- %s\n%s", n.Name, n.Log(ctx, 40))
		}
		c.keep()
	}
	var names []string
	for _, n := range c.all() {
		names = append(names, n.Container())
	}
	_, _ = c.engine.docker(ctx, append([]string{"rm", "-f"}, names...)...)
	_, _ = c.engine.docker(ctx, append([]string{"volume", "rm", "-f"}, names...)...)
	for i := range c.nets {
		_, _ = c.engine.docker(ctx, "network", "rm", fmt.Sprintf("%s-net-%d", c.prefix, i+1))
	}
}

// keep saves the nodes' complete logs in a directory. Because the failure may be a hang, it first sends SIGQUIT to the
// running nodes, which makes them dump their goroutines and exit.
func (c *Cell) keep() {
	ctx, cancel := context.WithTimeout(context.Background(), keepTimeout)
	defer cancel()
	dir, err := os.MkdirTemp("", "strake-e2e-failed-")
	var group errgroup.Group
	group.SetLimit(startAtOnce)
	for _, n := range c.all() {
		group.Go(func() error {
			if n.Running(ctx) {
				_, _ = n.docker(ctx, "kill", "-s", "QUIT", n.Container())
				_, _ = n.Wait(ctx)
			}
			return os.WriteFile(filepath.Join(dir, n.Name+".log"), []byte(n.Log(ctx, -1)), 0o644)
		})
	}
	c.owner.Logf("all logs, with the goroutines of those that ran: %s (%v)", dir, errors.Join(err, group.Wait()))
}

// combined runs a program and returns its combined stdout and stderr.
func combined(ctx context.Context, program string, args ...string) (string, error) {
	out, err := exec.CommandContext(ctx, program, args...).CombinedOutput()
	return string(out), err
}
