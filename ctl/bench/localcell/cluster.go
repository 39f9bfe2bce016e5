package localcell

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"strake/client"
	"strake/internal/identity"
	"strake/internal/network"
	"strake/internal/porttest"
	"strake/proto/rpc"
)

const (
	// readyTimeout bounds the start of a cell and every wait for the cell to reach a given state.
	readyTimeout = 60 * time.Second
	pollEvery    = 50 * time.Millisecond
	// healthCheckTimeout bounds one round of health checks of all chunk servers.
	healthCheckTimeout = 5 * time.Second
)

// Options describe a cluster.
type Options struct {
	Binary  string // the strake command
	Dir     string // where data and logs go; must exist
	Meta    int    // metadata servers: 1 (default) or 3
	Chunkds int    // chunk servers, default 6
	Racks   int    // if above 1, the chunk servers are spread over that many racks in turn
	// ChunkdArgs are added to every chunk server's command line, MetaArgs to every
	// metadata server's.
	ChunkdArgs, MetaArgs []string
	// AdvertiseHost is the name by which chunk servers advertise themselves; "" is 127.0.0.1.
	AdvertiseHost string
	// Credentials is the directory of an administrator's credentials. Set it if the servers get credentials
	// from Program or from the environment.
	Credentials string
	// Logger is the log of the clients that Dial returns. It may be nil.
	Logger *slog.Logger
	// Program returns the binary to run for a server, and the variables to add to this process's environment.
	// If Program is nil or returns an empty binary, the server runs the strake command.
	Program func(server string) (binary string, env []string)
}

// Cluster is a running cell. Safe for concurrent use.
type Cluster struct {
	Metas   []*Process
	Chunkds []*Process
	Cell    string // the metadata servers' addresses, as --cell takes them

	opts    Options
	policy  network.Policy
	spawner *Spawner
	ports   reservations

	mu    sync.Mutex
	extra []*Process // guarded by mu: commands that tests run
}

// reservations keep other cells from taking the port of a server that is down, or not yet up.
type reservations []func()

// Cleanup implements porttest.T.
func (r *reservations) Cleanup(release func()) { *r = append(*r, release) }

// Start starts a cell and waits until it is healthy. The caller must Close it.
func Start(ctx context.Context, opts Options) (*Cluster, error) {
	if opts.Meta == 0 {
		opts.Meta = 1
	}
	if opts.Chunkds == 0 {
		opts.Chunkds = 6
	}
	c := &Cluster{opts: opts, spawner: NewSpawner()}
	err := c.define()
	if err == nil && opts.Credentials != "" {
		c.policy.Credentials, err = identity.Load(opts.Credentials)
	}
	if err == nil {
		err = c.start(ctx)
	}
	if err == nil {
		err = c.WaitHealthy(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// define assigns every server its name, addresses and directories.
func (c *Cluster) define() error {
	var addresses []string
	for range c.opts.Meta + 2*c.opts.Chunkds {
		address, err := porttest.Reserve(&c.ports)
		if err != nil {
			return err
		}
		addresses = append(addresses, address)
	}
	next := func() (address string) {
		address, addresses = addresses[0], addresses[1:]
		return address
	}
	var cell []string
	for range c.opts.Meta {
		cell = append(cell, next())
	}
	c.Cell = strings.Join(cell, ",")
	for i, addr := range cell {
		name := fmt.Sprintf("meta-%d", i+1)
		args := []string{"meta", "serve", "--listen", addr, "--peers", c.Cell, "--dir", filepath.Join(c.opts.Dir, name)}
		c.Metas = append(c.Metas, c.server(name, addr, append(args, c.opts.MetaArgs...)...))
	}
	for i := range c.opts.Chunkds {
		name, data, control := fmt.Sprintf("chunkd-%d", i+1), next(), next()
		dir := filepath.Join(c.opts.Dir, name)
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
		rack := "rack"
		if c.opts.Racks > 1 {
			rack = fmt.Sprintf("rack-%d", i%c.opts.Racks+1)
		}
		args := []string{"chunkd", "serve", "--cell", c.Cell, "--listen", data, "--control", control,
			"--device", dir, "--domain", "zone/" + rack + "/" + name, "--calibrate=false"}
		if host := c.opts.AdvertiseHost; host != "" {
			args = append(args, "--advertise", strings.Replace(data, "127.0.0.1", host, 1), "--advertise-control", strings.Replace(control, "127.0.0.1", host, 1))
		}
		p := c.server(name, data, append(args, c.opts.ChunkdArgs...)...)
		p.Control = control
		c.Chunkds = append(c.Chunkds, p)
	}
	return nil
}

// start starts all servers. Each chunk server starts after the previous one has registered, so their ids
// match the numbers in their names.
func (c *Cluster) start(ctx context.Context) error {
	for _, p := range c.Metas {
		if err := p.start(); err != nil {
			return err
		}
	}
	for i, p := range c.Chunkds {
		if err := p.start(); err != nil {
			return err
		}
		if err := c.WaitStatus(ctx, "joined by "+p.Name, func(s client.CellStatus) bool { return int(s.ServersUp) > i }); err != nil {
			return err
		}
	}
	return nil
}

func (c *Cluster) process(name, addr string, args ...string) *Process {
	return &Process{Name: name, Addr: addr, cluster: c, binary: c.opts.Binary, args: args, log: filepath.Join(c.opts.Dir, name+".log")}
}

// server returns the process of a server, whose binary Options.Program may override.
func (c *Cluster) server(name, addr string, args ...string) *Process {
	p := c.process(name, addr, args...)
	if c.opts.Program != nil {
		if binary, env := c.opts.Program(name); binary != "" {
			p.binary, p.env = binary, env
		}
	}
	return p
}

// Dir is where data and logs are.
func (c *Cluster) Dir() string { return c.opts.Dir }

// Servers returns all servers, metadata servers first.
func (c *Cluster) Servers() []*Process { return append(append([]*Process{}, c.Metas...), c.Chunkds...) }

// Program is what Spawn runs.
type Program struct {
	Binary string   // empty means the strake command, with --cell set
	Args   []string // without the program's name
	Env    []string // added to this process's environment
	Stdin  *os.File // nil means empty
	Stdout io.Writer
}

// Spawn runs a program in the background. Its stderr goes to its log, and so does its stdout unless that is
// redirected. The program is stopped with the cluster.
func (c *Cluster) Spawn(name string, run Program) (*Process, error) {
	p := c.process(name, "", run.Args...)
	p.stdin, p.stdout, p.env = run.Stdin, run.Stdout, run.Env
	if run.Binary == "" {
		p.args = append(p.args, "--cell", c.Cell)
	} else {
		p.binary = run.Binary
	}
	c.mu.Lock()
	c.extra = append(c.extra, p)
	c.mu.Unlock()
	return p, p.start()
}

// Result is how a command ended.
type Result struct {
	Stdout, Stderr string
	Code           int
}

// Run runs the strake command to completion, with --cell set.
func (c *Cluster) Run(ctx context.Context, args ...string) (Result, error) {
	return Command(ctx, c.opts.Binary, append(args, "--cell", c.Cell)...)
}

// Dial connects to the cell.
func (c *Cluster) Dial(ctx context.Context) (*client.Cell, error) {
	return client.Dial(ctx, client.Config{Addresses: c.Cell, CredentialsDir: c.opts.Credentials, Logger: c.opts.Logger,
		Internal: client.InternalConfig{AcceptOldLeader: true}}) // Options.Binary may be any release.
}

// WaitHealthy waits until all servers are serving and the cell reports that it is healthy.
func (c *Cluster) WaitHealthy(ctx context.Context) error {
	return c.WaitStatus(ctx, "healthy", func(s client.CellStatus) bool { return s.Health == "healthy" && c.complete(ctx, s) })
}

// WaitComplete waits until all servers are serving.
func (c *Cluster) WaitComplete(ctx context.Context) error {
	return c.WaitStatus(ctx, "complete", func(s client.CellStatus) bool { return c.complete(ctx, s) })
}

// complete reports whether all chunk servers are serving. It also asks the servers directly, because the cell
// reports a killed and restarted server as up for several seconds.
func (c *Cluster) complete(ctx context.Context, s client.CellStatus) bool {
	return int(s.ServersUp) == len(c.Chunkds) && c.serving(ctx)
}

// serving reports whether every chunk server answers that it is registered and serving.
func (c *Cluster) serving(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, healthCheckTimeout)
	defer cancel()
	for _, p := range c.Chunkds {
		if rpc.CheckHealth(ctx, c.policy, p.Control, rpc.Ready) != nil {
			return false
		}
	}
	return true
}

// WaitStatus waits until ok accepts the cell's status. It fails early if a server exits unexpectedly.
func (c *Cluster) WaitStatus(ctx context.Context, what string, ok func(client.CellStatus) bool) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	var last client.CellStatus
	for {
		s, err := c.status(ctx)
		if err == nil {
			last = s
			if ok(s) {
				return nil
			}
		}
		if bad := c.failures(); bad != nil {
			return bad
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("the cell is not %s after %v: %v; last status %+v", what, readyTimeout, err, last)
		case <-time.After(pollEvery):
		}
	}
}

func (c *Cluster) status(ctx context.Context) (client.CellStatus, error) {
	cell, err := c.Dial(ctx)
	if err != nil {
		return client.CellStatus{}, err
	}
	defer cell.Close()
	return cell.Status(ctx)
}

// Leader returns the metadata leader.
func (c *Cluster) Leader(ctx context.Context) (*Process, error) {
	s, err := c.status(ctx)
	if err != nil {
		return nil, err
	}
	for _, m := range s.Members {
		for _, p := range c.Metas {
			if m.Leader && m.Address == p.Addr {
				return p, nil
			}
		}
	}
	return nil, fmt.Errorf("no metadata server leads: %+v", s.Members)
}

// failures returns an error for every process that has failed.
func (c *Cluster) failures() error {
	var all []error
	for _, p := range c.Processes() {
		if bad := p.failure(); bad != "" {
			all = append(all, fmt.Errorf("%s\n%s", bad, p.Tail(60)))
		}
	}
	return errors.Join(all...)
}

func (c *Cluster) Processes() []*Process {
	c.mu.Lock()
	defer c.mu.Unlock()
	return append(c.Servers(), c.extra...)
}

// Close stops every running process by pid: first commands, then chunk servers, then metadata servers. It
// returns the failures of the processes.
func (c *Cluster) Close() error {
	c.mu.Lock()
	extra := c.extra
	c.mu.Unlock()
	bad := c.failures()
	for _, group := range [][]*Process{extra, c.Chunkds, c.Metas} {
		for _, p := range group {
			p.end(syscall.SIGTERM)
		}
		deadline := time.After(stopTimeout)
		for _, p := range group {
			if !p.Running() {
				continue
			}
			select {
			case <-p.Ended():
			case <-deadline:
				p.end(syscall.SIGQUIT)
				<-p.Ended()
				bad = errors.Join(bad, fmt.Errorf("%s did not stop within %v\n%s", p.Name, stopTimeout, p.Tail(200)))
			}
		}
	}
	c.spawner.Close()
	for _, release := range c.ports {
		release()
	}
	c.ports = nil
	return bad
}
