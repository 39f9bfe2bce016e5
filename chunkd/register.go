package chunkd

import (
	"context"
	"errors"
	"slices"
	"time"

	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/version"
	"strake/proto/pb"
)

const (
	// attemptTimeout bounds one round of calls to the metadata servers.
	attemptTimeout = 3 * time.Second
	// The wait between rounds doubles from minBackoff to maxBackoff.
	minBackoff = 100 * time.Millisecond
	maxBackoff = 2 * time.Second
	// defaultInterval is the heartbeat interval if the leader's reply does not specify one. The leader's
	// value is clamped between shortestInterval and longestInterval.
	defaultInterval  = time.Second
	shortestInterval = 10 * time.Millisecond
	longestInterval  = 10 * time.Second
	// diskWait bounds how long a heartbeat waits for a disk. Otherwise one hung disk would stop the
	// heartbeats, and the server's other devices would be declared dead too.
	diskWait = 100 * time.Millisecond
	// minLogInterval and maxLogInterval bound the time between warnings of an unreachable metadata service.
	minLogInterval = 5 * time.Second
	maxLogInterval = time.Minute
)

// errRenumbered means that registering again returned IDs that differ from those in use.
var errRenumbered = errors.New("the metadata service gave this server or one of its devices a new id")

// retryMeta calls the metadata service, and retries Unavailable and Deadline errors until ctx ends. It logs
// the first failure, then again after 5 s, 10 s, 20 s and so on, and finally once a minute.
func (s *Server) retryMeta(ctx context.Context, what string, call func(context.Context, pb.MetaClient) error) error {
	begun, nextLog := time.Now(), time.Duration(0)
	for pause := minBackoff; ; pause = min(2*pause, maxBackoff) {
		err := s.once(ctx, call)
		if kind := errs.KindOf(err); kind != errs.Unavailable && kind != errs.Deadline || ctx.Err() != nil {
			return errs.Wrap(err, "%s", what)
		}
		s.announceReady()
		if waited := time.Since(begun); waited >= nextLog {
			s.log.Warn("metadata service is unreachable, retrying", "task", what, "dur", waited.Round(time.Second), "err", err)
			nextLog = max(waited+min(waited, maxLogInterval), minLogInterval)
		}
		select {
		case <-ctx.Done():
			return errs.Wrap(err, "%s", what)
		case <-time.After(pause):
		}
	}
}

func (s *Server) once(ctx context.Context, call func(context.Context, pb.MetaClient) error) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	return s.meta.Do(ctx, call)
}

// findCell learns the cell's id, which exists once the cell has formed.
func (s *Server) findCell(ctx context.Context) (cell layout.CellID, err error) {
	err = s.retryMeta(ctx, "find the cell", func(ctx context.Context, m pb.MetaClient) error {
		reply, err := m.Peek(ctx, &pb.PeekRequest{})
		if err != nil {
			return err
		}
		if reply.Cell == 0 {
			return errs.New(errs.Unavailable, "", "metadata server %s does not know its cell yet", reply.Id)
		}
		cell = layout.CellID(reply.Cell)
		return nil
	})
	return cell, err
}

// enroll registers the open devices for the first time, and records the device ID and the owning server on
// each device. If the registration is refused, it withdraws their new incarnations.
func (s *Server) enroll(ctx context.Context) error {
	ids, refused, err := s.register(ctx)
	if refused {
		return errors.Join(err, withdraw(s.devices))
	}
	if err != nil {
		return err
	}
	for i, d := range s.devices {
		d.id = ids[i]
	}
	return s.step(ctx, func(d *device) error {
		return errs.Wrap(d.store.SetOwner(s.identity.server, d.id), "register device %s", d.dir)
	})
}

// register records the addresses, devices and incarnations at the metadata leader, and returns the devices'
// IDs. refused means that the registration certainly was not recorded. The error is errRenumbered if an ID in use has changed.
func (s *Server) register(ctx context.Context) (ids []layout.DeviceID, refused bool, err error) {
	req := &pb.RegisterServerRequest{Cell: uint64(s.identity.cell), Uuid: s.identity.server[:], DataAddress: s.dataAddress,
		ControlAddress: s.controlAddress, Domain: s.cfg.Domain, Version: s.cfg.Version, Devices: s.report(), Restored: s.restored.Load()}
	req.NewestLevel, req.FormatLevel = uint32(version.Newest), s.level.Load()
	var reply *pb.RegisterServerReply
	uncertain := false
	err = s.retryMeta(ctx, "register", func(ctx context.Context, m pb.MetaClient) (err error) {
		reply, err = m.RegisterServer(ctx, req)
		uncertain = uncertain || !slices.Contains(refusals, errs.KindOf(pb.FromStatus(err)))
		return err
	})
	if err != nil {
		return nil, !uncertain, err
	}
	if layout.CellID(reply.Cell) != s.identity.cell || len(reply.Devices) != len(s.devices) {
		return nil, false, errs.New(errs.WrongCell, "register", "cell %x answered with %d devices, this server has %d of cell %x",
			reply.Cell, len(reply.Devices), len(s.devices), uint64(s.identity.cell))
	}
	sameID := func(a, b *pb.Device) bool { return a.Id == b.Id }
	if s.id != 0 && (s.id != layout.ServerID(reply.Server) || !slices.EqualFunc(req.Devices, reply.Devices, sameID)) {
		return nil, false, errRenumbered
	}
	if s.id == 0 { // Other goroutines read it while a running server registers again.
		s.id = layout.ServerID(reply.Server)
	}
	s.learnLevel(version.Level(reply.FormatLevel))
	for _, d := range reply.Devices {
		ids = append(ids, layout.DeviceID(d.Id))
	}
	return ids, false, nil
}

// refusals are the error kinds that guarantee that a registration did not take effect.
var refusals = []errs.Kind{errs.Conflict, errs.Busy, errs.WrongCell, errs.InvalidArgument, errs.Version}

// report returns each device's identity, state and space usage.
func (s *Server) report() []*pb.Device {
	var list []*pb.Device
	for i, d := range s.devices {
		super, usage := d.store.Superblock(), s.usage(d)
		state := "up"
		if d.store.Err() != nil || i < len(s.probers) && s.probers[i].inFlightFor() > hungAfter {
			state = "down"
		}
		list = append(list, &pb.Device{Id: uint64(super.Device), Uuid: super.UUID[:], TotalBytes: usage.Total, UsedBytes: usage.Stored,
			ReservedBytes: usage.Reserved - min(usage.Reserved, usage.Stored), OtherBytes: usage.Other, Incarnation: uint64(super.Incarnation), Path: d.dir, State: state, Tier: uint32(s.cfg.Tier),
			FileSystem: d.condition.fileSystem.Load(), Fault: d.fault(state), ShardsWithoutHashes: d.unhashed.Load()})
	}
	return list
}

// usage measures a device's space usage. If the disk hangs, it returns the previous measurement.
func (s *Server) usage(d *device) *store.Usage {
	d.measuring.Run(&s.done, diskWait, d.measure)
	return d.usage.Load()
}

// heartbeats sends heartbeats at the leader's interval. It uses shortestInterval until the first one succeeds.
func (s *Server) heartbeats(ctx context.Context) {
	interval, failure := shortestInterval, errs.OK
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(interval):
		}
		requested, err := s.heartbeat(ctx)
		switch {
		case err == nil:
			interval = requested
			s.stateFileWriter.Run(&s.done, diskWait, s.saveStateFiles)
			if failure != errs.OK {
				s.log.Info("metadata service answers again")
			}
		case errs.KindOf(err) == errs.NotFound:
			if failure == errs.OK {
				s.log.Info("metadata service does not know this server, registering again")
			}
			_, _, err = s.register(ctx)
			s.janitor.SweepSoon()
		}
		if errors.Is(err, errRenumbered) {
			s.log.Warn("chunk server must restart", "err", err)
			close(s.renumbered)
			return
		}
		if err != nil && ctx.Err() == nil && errs.KindOf(err) != failure {
			s.log.Warn("heartbeat failed", "err", err)
		}
		failure = errs.KindOf(err)
	}
}

// bareHeartbeat returns a heartbeat without measurements.
func (s *Server) bareHeartbeat() *pb.HeartbeatRequest {
	return &pb.HeartbeatRequest{Server: uint64(s.id), Devices: s.report(), DataAddress: s.dataAddress, Restored: s.restored.Load(),
		NewestLevel: uint32(version.Newest), FormatLevel: s.level.Load()}
}

func (s *Server) heartbeat(ctx context.Context) (interval time.Duration, err error) {
	req := s.bareHeartbeat()
	for _, b := range s.unused {
		req.Unused = append(req.Unused, &pb.UnusedDevice{Path: b.dir, Reason: b.err.Error(), Hint: errs.HintOf(b.err)})
	}
	now := time.Now()
	s.classes.report(req, now)
	s.link.report(req, s.rdma.Load(), now)
	req.Transport = s.transport(now)
	for _, p := range s.probers {
		req.Latencies = append(req.Latencies, p.report(now)...)
	}
	var reply *pb.HeartbeatReply
	err = s.once(ctx, func(ctx context.Context, m pb.MetaClient) (err error) {
		reply, err = m.Heartbeat(ctx, req)
		return err
	})
	if err == nil {
		interval = time.Duration(reply.IntervalMs) * time.Millisecond
		if reply.NowUnixMs != 0 {
			s.plane.SetTime(time.UnixMilli(reply.NowUnixMs))
		}
		s.learnMetas(reply.Members)
		s.stopRefused(reply.Refused)
		s.probe(reply.Probe)
		s.janitor.Restored(reply.Restored)
		s.learnRestored(reply.Restored)
		s.learnLevel(version.Level(reply.FormatLevel))
		err = s.classes.learn(reply)
	}
	if interval == 0 {
		interval = defaultInterval
	}
	return min(max(interval, shortestInterval), longestInterval), err
}

// probe raises the probe rate of each device that the leader suspects of being slow.
func (s *Server) probe(ids []uint64) {
	for _, p := range s.probers {
		if slices.Contains(ids, uint64(p.device.store.Superblock().Device)) {
			p.suspect()
		}
	}
}

// stopRefused stops the devices for which the leader knows a later incarnation (I4 in doc.go).
func (s *Server) stopRefused(refused []*pb.RefusedDevice) {
	for _, r := range refused {
		if st := s.device(layout.DeviceID(r.Device)); st != nil && st.Err() == nil {
			st.Refuse(errs.New(errs.Kind(r.Kind), "", "%s", r.Message).WithHint("%s", r.Hint))
		}
	}
}
