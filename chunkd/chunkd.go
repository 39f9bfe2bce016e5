package chunkd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"strake/chunkd/calibrate"
	"strake/chunkd/rebuild"
	"strake/chunkd/server"
	"strake/chunkd/store"
	"strake/internal/cpuyield"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/internal/task"
	"strake/internal/telemetry"
	"strake/proto/pb"
	"strake/proto/rpc"
	"strake/proto/transport"
)

// callWorkers is how many goroutines wait for gRPC calls, so that a name server's calls need not each grow a new stack.
// Further calls get goroutines of their own.
const callWorkers = 4

// Server is a running chunk server.
type Server struct {
	cfg      Config
	log      *slog.Logger
	meta     *rpc.Meta
	identity identity
	devices  []*device
	unused   []broken // directories left out at startup; constant once serving

	dataAddress, controlAddress string // as advertised
	data, control               net.Listener
	id                          layout.ServerID // written at startup, then only by the heartbeat loop
	renumbered                  chan struct{}   // closed when the leader gives the server or a device a new ID

	failures atomic.Int32  // number of failed devices
	failed   chan struct{} // closed when all devices have failed

	restored atomic.Uint64 // number of the latest known restore of the cell
	level    atomic.Uint32 // the version.Level that the devices may hold; see learnLevel
	rdma     atomic.Pointer[rdmaState]
	link     dataLink

	metas           []string // metadata addresses saved on the devices; after startup only stateFileWriter uses it
	stateFileWriter task.BoundedCall

	plane        *server.Server
	classes      *classes
	probers      []*prober // parallel to devices; empty until serve
	calibrations *calibrations
	metrics      *telemetry.Endpoint // nil means none
	grpc         *grpc.Server
	janitor      *Janitor
	stopNames    func()               // stops the name servers; may be nil
	nameMetrics  prometheus.Collector // of the name servers; may be nil
	nameCalls    nameCalls
	refusals     refusalCount

	stop   context.CancelFunc // ends heartbeats and watchers
	done   sync.WaitGroup     // all goroutines
	ended  sync.Once
	endErr error // set by the first Close
}

// Run runs a chunk server until ctx ends, then drains, syncs and closes it. It
// returns nil after a clean stop, and an error once all devices have failed. The server
// restarts in place when a restored metadata service gives it new ids, and when a disk
// that hung during the start responds.
//
// Unlike with Start and Close, writers get up to 5 s to seal their segments on the server, and the metadata
// leader counts the server as down by the time that Run returns. That takes 3 s if the leader is
// unreachable.
func Run(ctx context.Context, cfg Config) error {
	cfg.daemon = true
	if cfg.Ready != nil {
		cfg.Ready = sync.OnceFunc(cfg.Ready)
	}
	cfg.stalls = newStalls(cfg.DiskTimeout)
	for {
		s, err := Start(ctx, cfg)
		if err != nil {
			switch errs.KindOf(err) {
			case errs.Unavailable, errs.Canceled, errs.Deadline:
				if ctx.Err() != nil {
					return nil // stopped while waiting for the metadata service
				}
			}
			return err
		}
		s.announceReady()
		select {
		case <-ctx.Done():
			s.awaitWriters()
			return s.Close()
		case <-s.renumbered:
			_ = s.Close() // the next Start reports any failed device
		case <-cfg.stalls.ended:
			s.log.Info("restarting to add a device whose disk responds again")
			_ = s.Close() // as above
		case <-s.failed:
			err := s.ready()
			_ = s.Close() // its errors are the devices' failures
			return err
		}
	}
}

// Start starts a chunk server and returns once it is registered and serving. It waits for the metadata service
// until ctx ends. Once started, the server ignores ctx and runs until Close.
func Start(ctx context.Context, cfg Config) (*Server, error) {
	if err := cfg.check(); err != nil {
		return nil, err
	}
	if err := cfg.budgetFiles(); err != nil {
		return nil, err
	}
	meta, err := rpc.NewMeta(cfg.Cell, cfg.Policy)
	if err != nil {
		return nil, err
	}
	cfg.yield = cpuyield.New()
	s := &Server{cfg: cfg, log: cfg.Logger, meta: meta, renumbered: make(chan struct{}), failed: make(chan struct{}), stop: func() {}}
	s.cfg.blockHashes = s.storesBlockHashes
	if err := s.start(ctx); err != nil {
		s.Close()
		return nil, err
	}
	s.log.Info("chunk server started", "server", s.ID(), "cell", fmt.Sprintf("%016x", uint64(s.identity.cell)), "data", s.dataAddress, "control", s.controlAddress, "devices", len(s.devices))
	return s, nil
}

func (s *Server) start(ctx context.Context) (err error) {
	if err = s.listen(ctx); err != nil {
		return err
	}
	if err = s.checkMetricsAddress(ctx); err != nil {
		return err
	}
	s.link = dataLink{address: s.localAddress(ctx), setSpeed: s.cfg.Tuning.LinkSpeed}
	if err = s.startRDMA(); err != nil {
		return err
	}
	s.renewIfExpired(ctx)
	if err = s.inspect(ctx); err != nil {
		return err
	}
	if err = s.chooseCell(ctx); err != nil {
		return err
	}
	if err = s.admit(ctx); err != nil {
		return err
	}
	if err = s.open(ctx); err != nil {
		return err
	}
	if err = s.enroll(ctx); err != nil {
		return err
	}
	for _, b := range s.unused {
		s.log.Error("cannot use a device, continuing without it", "path", b.dir, "err", b.err, "hint", errs.HintOf(b.err))
	}
	s.learnMetas(nil)
	s.stateFileWriter.Run(&s.done, s.cfg.DiskTimeout, s.saveStateFiles)
	s.serve()
	if s.cfg.Metrics != "" {
		s.metrics, err = telemetry.Listen(ctx, s.cfg.Policy, s.cfg.Metrics, s.log, s.Figures())
	}
	return err
}

// listen opens both listeners. Requests are not answered until serve.
func (s *Server) listen(ctx context.Context) (err error) {
	if s.data, err = s.cfg.Policy.ListenFor(ctx, s.cfg.Listen, network.Port{Protocol: network.Private}); err != nil {
		return err
	}
	if s.control, err = s.cfg.Policy.ListenFor(ctx, s.cfg.Control, network.Port{Protocol: network.Public, MaxConns: s.cfg.files.control}); err != nil {
		return err
	}
	if s.dataAddress, err = advertised(s.cfg.Advertise, s.data); err != nil {
		return err
	}
	s.controlAddress, err = advertised(s.cfg.AdvertiseControl, s.control)
	return err
}

// checkMetricsAddress fails if the metrics cannot be served. The metrics endpoint starts only after registration, so
// without this check the server would briefly count as up on every failed attempt to start.
func (s *Server) checkMetricsAddress(ctx context.Context) error {
	if s.cfg.Metrics == "" {
		return nil
	}
	listener, _, err := s.cfg.Policy.ListenForHTTP(ctx, s.cfg.Metrics)
	if err != nil {
		return errs.Wrap(err, "serve metrics")
	}
	return listener.Close()
}

// serve starts all goroutines.
func (s *Server) serve() {
	cfg := server.Config{Cell: s.identity.cell, Server: s.id, Limits: s.cfg.Limits, Policy: s.cfg.Policy, Logger: s.log, Yield: s.cfg.yield}
	janitorCfg := JanitorConfig{Cell: s.identity.cell, Server: s.id, Meta: s.meta, Dial: transport.Dialer(s.cfg.Policy), RDMA: s.cfg.Policy.RDMA, Logger: s.log, Yield: s.cfg.yield, BlockHashes: s.storesBlockHashes,
		Unhashed:    s.noteUnhashed,
		RebuildRate: s.cfg.Upkeep.RebuildRate, ScrubRate: s.cfg.Upkeep.ScrubRate, ScrubCycle: s.cfg.Upkeep.ScrubCycle, SweepEvery: s.cfg.Upkeep.SweepEvery}
	for _, d := range s.devices {
		cfg.Devices = append(cfg.Devices, server.Device{ID: d.store.Superblock().Device, Path: d.dir, Store: d.store, Sched: d.sched, Engine: d.engine,
			QueueDepth: d.depth, DataFiles: s.cfg.files.dataFiles()})
	}
	reporter := s.latencyReporter()
	cfg.Protected = reporter.Counter
	s.plane = server.New(cfg)
	s.calibrations = newCalibrations(s.measurables)
	s.classes = newClasses(s.plane, s.calibrations.of)
	s.classes.reporter = reporter
	for i, d := range cfg.Devices {
		s.classes.disks[d.ID] = s.devices[i].disk
		janitorCfg.Devices = append(janitorCfg.Devices, rebuild.Device{ID: d.ID, Store: s.device(d.ID), Sched: s.plane.Sched(d.ID), Dir: s.devices[i].fs, Logger: s.log})
	}
	janitorCfg.Made, janitorCfg.Gone = s.plane.Made, s.plane.Gone
	s.janitor = NewJanitor(janitorCfg)
	s.nameCalls = newNameCalls()
	options := append(rpc.ServerOptions(s.cfg.Policy), server.Typed(s.identity.cell)...)
	s.grpc = grpc.NewServer(append(options, grpc.ChainUnaryInterceptor(s.nameCalls.intercept), grpc.NumStreamWorkers(callWorkers))...)
	pb.RegisterChunkServer(s.grpc, &control{server.NewControl(s.plane, s.cfg.Recoverer), s.janitor, s.calibrations, s.meta, s.devices, &s.restored})
	if jobs, ok := s.cfg.Recoverer.(pb.ArchiveJobsServer); ok {
		pb.RegisterArchiveJobsServer(s.grpc, jobs)
	}
	if s.cfg.ServeNames != nil {
		s.nameMetrics, s.stopNames = s.cfg.ServeNames(s.grpc)
	} else {
		s.log.Info("this chunk server runs no name servers of file systems, because Config.ServeNames is not set")
	}
	pb.RegisterLinksServer(s.grpc, s.witness())
	rpc.RegisterHealth(s.grpc, s.ready)

	ctx, cancel := context.WithCancel(context.Background())
	s.stop = cancel
	s.done.Go(func() { s.logListenerExit("data plane", s.plane.Serve(s.data)) })
	s.done.Go(func() { s.logListenerExit("control service", s.grpc.Serve(s.control)) })
	for _, d := range s.devices {
		s.done.Go(func() { s.watch(ctx, d) })
		p := newProber(d)
		s.probers = append(s.probers, p)
		s.done.Go(func() { p.run(ctx) })
	}
	s.done.Go(func() { s.heartbeats(ctx) })
	s.done.Go(func() { reporter.Run(ctx) })
	s.done.Go(func() { s.watchRDMA(ctx) })
	s.done.Go(func() { s.keepCredentials(ctx) })
	if s.cfg.Tuning.OwnProcess {
		s.done.Go(func() { steadyRuntime(ctx, len(s.devices), s.blocksMoved) })
	}
	if s.cfg.Calibrate {
		s.done.Go(func() { s.calibrateAll(ctx) })
	}
}

// measurables returns the devices that have not failed.
func (s *Server) measurables() (list []measurable) {
	for _, d := range s.devices {
		if id := d.store.Superblock().Device; d.store.Err() == nil {
			list = append(list, measurable{id, calibrate.Device{New: d.trial, Sched: s.plane.Sched(id), Disk: d.disk}})
		}
	}
	return list
}

// ready is the health check. It returns nil if at least one device has not failed.
func (s *Server) ready() (err error) {
	for _, d := range s.devices {
		if err = d.store.Err(); err == nil {
			return nil
		}
	}
	return errs.Wrap(err, "all devices have failed")
}

// device returns the store of a device, or nil if the server has no such device.
func (s *Server) device(id layout.DeviceID) *store.Store {
	for _, d := range s.devices {
		if d.store.Superblock().Device == id {
			return d.store
		}
	}
	return nil
}

// control is the control service: the server's calls, the janitor's, and Calibrate.
type control struct {
	*server.Control
	*Janitor
	*calibrations
	meta     *rpc.Meta
	devices  []*device // in the data plane's order
	restored *atomic.Uint64
}

// ChunkStatus implements pb.ChunkServer. It does no disk I/O, because a disk may hang. Space usage comes from
// the measurement for the last heartbeat.
func (c *control) ChunkStatus(ctx context.Context, r *pb.ChunkStatusRequest) (*pb.ChunkStatusReply, error) {
	reply, err := c.Control.ChunkStatus(ctx, r)
	if err != nil {
		return nil, err
	}
	for i, out := range reply.Devices {
		u := c.devices[i].usage.Load()
		out.Shards, out.StoredBytes, out.ReservedBytes, out.TotalBytes = u.Shards, u.Stored, u.Reserved, u.Total
		out.Inventory = c.Inventory(layout.DeviceID(out.Device))
	}
	addr, ago := c.meta.Heard()
	reply.Meta, reply.MetaMs = addr, uint64(ago.Milliseconds())
	reply.Restored = c.restored.Load()
	return reply, nil
}

// logListenerExit logs the error that ended a listener, unless it was stopped deliberately.
func (s *Server) logListenerExit(what string, err error) {
	if err != nil && !errors.Is(err, grpc.ErrServerStopped) { // stopped before it began to serve
		s.log.Error("listener failed", "listener", what, "err", err)
	}
}

// watch waits for a device to fail and logs the failure. It closes s.failed if no healthy device is left.
func (s *Server) watch(ctx context.Context, d *device) {
	st := d.store
	select {
	case <-st.Failed():
		s.log.Error("device failed and is out of service", "device", st.Superblock().Device, "path", d.dir, "err", st.Err())
		if int(s.failures.Add(1)) == len(s.devices) {
			close(s.failed)
		}
	case <-ctx.Done():
	}
}

// DataAddress is where clients reach the data plane.
func (s *Server) DataAddress() string { return s.dataAddress }

// ControlAddress is where the control service is reached.
func (s *Server) ControlAddress() string { return s.controlAddress }

// ID returns the ID that the metadata service assigned to the server.
func (s *Server) ID() layout.ServerID { return s.plane.ID() }

// Stored returns the bytes that units now occupy on all devices. The metadata service's value lags behind.
func (s *Server) Stored() (n uint64) {
	for _, d := range s.devices {
		n += d.store.Usage().Stored
	}
	return n
}

// Close stops the server. It answers received requests for up to Config.Drain, then syncs and closes the
// devices. It returns the joined errors of all devices. Later calls return the same result.
func (s *Server) Close() error {
	s.ended.Do(func() {
		s.stop()
		ctx, cancel := context.WithTimeout(context.Background(), s.cfg.Drain)
		defer cancel()
		s.drain(ctx)
		s.done.Wait()
		s.announceStop()
		s.done.Wait() // wait for the device measurements that announceStop started
		s.endErr = closeAll(s.devices)
		s.meta.Close()
	})
	return s.endErr
}

// drain stops the janitor and all listeners. Requests in flight may finish until ctx ends.
func (s *Server) drain(ctx context.Context) {
	if s.plane == nil { // never served
		for _, l := range []net.Listener{s.data, s.control} {
			if l != nil {
				l.Close()
			}
		}
		return
	}
	if s.stopNames != nil { // first, because they write to this server too
		s.stopNames()
	}
	s.metrics.Close()
	s.janitor.Close()
	s.plane.Close(ctx)
	cut := context.AfterFunc(ctx, s.grpc.Stop)
	s.grpc.GracefulStop()
	cut()
}
