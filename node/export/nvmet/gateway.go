package nvmet

import (
	"context"
	"errors"
	"io/fs"
	"os/exec"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"strake/client"
	"strake/node/export"
)

// Gateway is a running set of exports on one address.
type Gateway struct {
	cfg    Config
	driver export.Driver
	paths  []*path
	unused []*path // paths that could not be opened; they are never published
	record record
	failed chan error

	stopPaths, stopGuard context.CancelFunc
	running, guarding    sync.WaitGroup
}

// Export describes a volume of a gateway.
type Export struct {
	Volume   string `json:"volume"`
	NQN      string `json:"nqn"`
	UUID     string `json:"uuid"` // the namespace's UUID
	Size     int64  `json:"size_bytes"`
	ReadOnly bool   `json:"read_only"`
	State    State  `json:"state"`
	Driver   string `json:"driver"`
	Device   string `json:"device"` // the gateway's block device that backs the namespace
}

// Start exports volumes and returns when initiators can connect. It first removes what
// dead gateways have left behind. It logs and leaves out a volume that cannot be exported, unless
// that leaves none. ctx bounds only the call.
func Start(ctx context.Context, cell *client.Cell, cfg Config) (*Gateway, error) {
	if err := cfg.Check(); err != nil {
		return nil, err
	}
	if err := Available(cfg.Transport); err != nil {
		return nil, err
	}
	driver, err := cfg.chooseDriver()
	if err != nil {
		return nil, err
	}
	g := &Gateway{cfg: cfg, driver: driver, failed: make(chan error, len(cfg.Volumes)), stopPaths: func() {}, stopGuard: func() {}}
	// The kernel is set up before any lease is taken, so that most mistakes do not fence another writer.
	for _, step := range []func(context.Context) error{
		func(ctx context.Context) error { return g.findVolumes(ctx, cell) }, g.configure, g.attach, g.open, g.publish,
	} {
		if err := step(ctx); err != nil {
			return nil, errors.Join(err, g.Close())
		}
	}
	return g, nil
}

func (g *Gateway) findVolumes(ctx context.Context, cell *client.Cell) error {
	var sources []source
	var failures []error
	for _, name := range g.cfg.Volumes {
		s, err := lookUp(ctx, cell, name)
		if err != nil && !affectsOneVolume(err) {
			return err
		}
		if err != nil { // The volume still takes its ANA group, to match gateways that started earlier.
			s = source{name: canonicalName(cell.Tenant(), name)}
			failures = append(failures, err)
		}
		if !slices.Contains(sources, s) {
			sources = append(sources, s)
		}
	}
	// Gateways with the same volumes give them the same ANA groups.
	slices.SortFunc(sources, func(a, b source) int { return strings.Compare(a.name, b.name) })
	for i, s := range sources {
		if s.id != 0 {
			g.paths = append(g.paths, newPath(g.cfg, cell, cell.ID(), s, i+1))
		}
	}
	return g.leaveOut(failures)
}

// canonicalName returns the canonical form of a name that a caller of the given tenant uses: it includes the
// tenant, unless that is the default one.
func canonicalName(tenant, name string) string {
	if tenant != "" && !strings.Contains(name, "/") {
		name = tenant + "/" + name
	}
	return strings.TrimPrefix(name, "default/")
}

// affectsOneVolume reports whether an error affects only one volume, so that the others can still be exported.
func affectsOneVolume(err error) bool {
	switch client.KindOf(err) {
	case client.ErrNotFound, client.ErrPermissionDenied, client.ErrLeaseHeld, client.ErrConflict, client.ErrUndecided, client.ErrCorrupt, client.ErrInvalidArgument:
		return true
	}
	return false
}

// leaveOut logs why some volumes are not exported, or returns the first reason if no volume is left.
func (g *Gateway) leaveOut(failures []error) error {
	if len(g.paths) == 0 {
		return failures[0]
	}
	for _, err := range failures {
		g.cfg.Logger.Error("volume is not exported; restart the gateway once it can be", "err", err)
	}
	return nil
}

// configure creates and records the port, the hosts and the subsystems.
func (g *Gateway) configure(context.Context) error {
	const op = "configure the NVMe target"
	unlock, err := lockTarget()
	if err != nil {
		return failure(op, err)
	}
	defer unlock()
	if nqns, err := sweep(); err != nil || len(nqns) > 0 {
		g.cfg.Logger.Warn("removed the exports of a dead gateway", "subsystems", nqns, "err", err)
	}
	if g.record, err = newRecord(); err != nil {
		return failure(op, err)
	}
	if err := g.startGuard(); err != nil {
		return failure("start the guard process", err)
	}
	port, err := createPort(g.cfg)
	if err == nil {
		err = errors.Join(g.record.add(port.node), port.configure(g.cfg))
	}
	if err != nil {
		return failure(op, err)
	}
	for _, h := range g.cfg.Hosts {
		if err := errors.Join(g.record.add(hostNamed(h.NQN)), createHost(h)); err != nil {
			return failure("allow host "+h.NQN, err)
		}
	}
	for _, p := range g.paths {
		p.port = port
		if err := g.createSubsystem(p); err != nil {
			return failure("export "+p.name, err)
		}
	}
	return nil
}

func (g *Gateway) startGuard() error {
	command := func() *exec.Cmd { return g.cfg.Guard(g.record.file.Name()) }
	guard, err := startGuard(command())
	if err != nil {
		return err
	}
	var ctx context.Context
	ctx, g.stopGuard = context.WithCancel(context.Background())
	g.guarding.Go(func() { guard.supervise(ctx, command, g.cfg.Logger) })
	return nil
}

func (g *Gateway) createSubsystem(p *path) error {
	s := subsystemNamed(p.nqn)
	switch err := s.create(); {
	case errors.Is(err, fs.ErrExist):
		return client.NewError(client.ErrBusy, "", "this machine already exports it as %s", p.nqn).
			WithHint("stop that gateway first; a second path needs a second machine")
	case err != nil:
		return err
	}
	p.subsystem = s
	return errors.Join(g.record.add(s.node), s.configure(g.cfg, p.identity, p.group))
}

func (g *Gateway) attach(ctx context.Context) error {
	for _, p := range g.paths {
		if err := p.attach(ctx, g.driver); err != nil {
			return failure("export "+p.name, err)
		}
	}
	return nil
}

func (g *Gateway) open(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	results := make([]error, len(g.paths))
	for i, p := range g.paths {
		group.Go(func() error {
			results[i] = p.start(ctx)
			if affectsOneVolume(results[i]) {
				return nil
			}
			return results[i]
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	var opened []*path
	var failures []error
	for i, p := range g.paths {
		if results[i] == nil {
			opened = append(opened, p)
		} else {
			g.unused = append(g.unused, p)
			failures = append(failures, results[i])
		}
	}
	g.paths = opened
	return g.leaveOut(failures)
}

// publish starts to listen. All volumes appear together, because an initiator abandons a path permanently
// when the port answers and does not know the subsystem.
func (g *Gateway) publish(ctx context.Context) error {
	for _, p := range g.paths {
		if p.shared() {
			_, _ = p.confirm(ctx) // on failure, the first poll tries again
		}
	}
	for _, p := range g.paths {
		if err := p.publish(); err != nil {
			return failure("listen on "+g.cfg.Listen.String(), err)
		}
	}
	ctx, g.stopPaths = context.WithCancel(context.WithoutCancel(ctx))
	for _, p := range g.paths {
		g.running.Go(func() { p.run(ctx) })
		g.running.Go(func() { p.resize(ctx) })
		g.running.Go(func() { g.watchDevice(ctx, p) })
	}
	return nil
}

func (g *Gateway) watchDevice(ctx context.Context, p *path) {
	select {
	case <-ctx.Done():
	case <-p.device.Done():
		g.failed <- client.NewError(client.ErrUnavailable, "export "+p.name, "%s was removed", p.device.Path()).WithHint("restart the gateway")
	}
}

// Exports describes the volumes, in name order.
func (g *Gateway) Exports() []Export {
	var list []Export
	for _, p := range g.paths {
		list = append(list, Export{Volume: p.name, NQN: p.nqn, UUID: p.uuid, Size: p.gate.Size(), ReadOnly: isSnapshot(p.name),
			State: p.current(), Driver: g.driver.Name(), Device: p.device.Path()})
	}
	return list
}

// Failed delivers an error when the gateway can't continue and should be closed. A deposed path, which has
// lost its volume, is not reported here, because a supervisor would restart the gateway, which could then
// take the lease again (N2 in doc.go).
func (g *Gateway) Failed() <-chan error { return g.failed }

// Close drops the connections, removes the exports and releases the leases. Call it once.
func (g *Gateway) Close() (err error) {
	g.stopPaths()
	all := slices.Concat(g.paths, g.unused)
	for _, p := range all {
		err = errors.Join(err, p.unpublish())
	}
	g.running.Wait()
	var group errgroup.Group
	for _, p := range all {
		group.Go(func() error {
			if err := p.release(); p.current() != Deposed && err != nil {
				p.log.Warn("failed to release the lease; it will expire", "err", err)
			}
			return p.detach()
		})
	}
	err = errors.Join(err, group.Wait(), g.unconfigure())
	g.stopGuard()
	g.guarding.Wait()
	return failure("stop the NVMe gateway", err)
}

func (g *Gateway) unconfigure() error {
	if g.record.file == nil {
		return nil
	}
	defer g.record.file.Close()
	unlock, err := lockTarget()
	if err != nil {
		return err
	}
	defer unlock()
	_, err = undo(g.record.file.Name())
	return err
}
