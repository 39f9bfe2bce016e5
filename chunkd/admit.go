package chunkd

import (
	"bytes"
	"context"
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/version"
	"strake/proto/pb"
)

// chooseCell decides which cell the server belongs to, and leaves out devices of other cells. It asks the
// configured metadata servers unless the devices name exactly one cell and AllowFormat has nothing to format.
func (s *Server) chooseCell(ctx context.Context) (err error) {
	var cells []layout.CellID
	for _, d := range s.devices {
		if d.formatted() && !slices.Contains(cells, d.super.Cell) {
			cells = append(cells, d.super.Cell)
		}
	}
	formats := s.cfg.AllowFormat && slices.ContainsFunc(s.devices, func(d *device) bool { return !d.formatted() })
	if len(cells) == 1 && !formats {
		s.identity.cell = cells[0]
	} else if s.identity.cell, err = s.findCell(ctx); err != nil {
		return err
	}
	s.meta.Bind(uint64(s.identity.cell))
	err = s.leaveOut(func(_ int, d *device) error {
		if !d.formatted() || d.super.Cell == s.identity.cell {
			return nil
		}
		return errs.New(errs.WrongCell, "open device "+d.dir, "it belongs to cell %x, and this is cell %x", uint64(d.super.Cell), uint64(s.identity.cell)).
			WithHint("keep it unchanged, and serve it with a chunk server whose --cell names its own cell")
	})
	s.loadSavedMetas()
	return err
}

// leaveOut drops each device for which the refuse function returns an error. It returns the first of those
// errors if no formatted device is left, unless AllowFormat is set and an unformatted one remains.
func (s *Server) leaveOut(refuse func(i int, d *device) error) (first error) {
	var kept []*device
	for i, d := range s.devices {
		err := refuse(i, d)
		if err == nil {
			kept = append(kept, d)
			continue
		}
		s.unused = append(s.unused, broken{d.dir, err})
		if first == nil {
			first = err
		}
	}
	s.devices = kept
	if slices.ContainsFunc(kept, (*device).formatted) || len(kept) > 0 && s.cfg.AllowFormat {
		return nil
	}
	return first
}

// admit asks the metadata leader which directories may be used, and under which server identity, before
// anything is written to them.
func (s *Server) admit(ctx context.Context) error {
	req := &pb.CheckDevicesRequest{DataAddress: s.dataAddress, Domain: s.cfg.Domain, AllowFormat: s.cfg.AllowFormat, AcceptStale: s.cfg.AcceptStale}
	for _, d := range s.devices {
		found := &pb.FoundDevice{Path: d.dir, Aliases: []string{d.absolute, d.resolved}}
		if d.formatted() {
			found.Uuid, found.ServerUuid = bytes.Clone(d.super.UUID[:]), bytes.Clone(d.super.Server[:])
			found.Id, found.Incarnation, found.Restored = uint64(d.super.Device), uint64(d.super.Incarnation), d.restored
		}
		req.Devices = append(req.Devices, found)
	}
	var reply *pb.CheckDevicesReply
	err := s.retryMeta(ctx, "join the cell", func(ctx context.Context, m pb.MetaClient) (err error) {
		if err := checkRelease(ctx, m); err != nil {
			return err
		}
		reply, err = m.CheckDevices(ctx, req)
		return err
	})
	if err != nil {
		return err
	}
	return s.applyVerdicts(reply)
}

// checkRelease refuses a metadata server of a release before 0.6.0.
func checkRelease(ctx context.Context, m pb.MetaClient) error {
	p, err := m.Peek(ctx, &pb.PeekRequest{})
	if err == nil && version.Level(p.GetReads()) < version.OldestPeerLevel {
		return version.ErrOldPeer(errs.Version, "the metadata server at "+p.GetId())
	}
	return err
}

// applyVerdicts adopts the server identity that the leader chose and leaves out the devices that it refused.
func (s *Server) applyVerdicts(reply *pb.CheckDevicesReply) (err error) {
	if len(reply.Devices) != len(s.devices) {
		return errs.New(errs.Internal, "join the cell", "the leader answered for %d devices, not for %d", len(reply.Devices), len(s.devices))
	}
	s.learnRestored(reply.Restored)
	if copy(s.identity.server[:], reply.ServerUuid) == 0 {
		if s.identity.server, err = newUUID(); err != nil {
			return err
		}
	}
	return s.leaveOut(func(i int, d *device) error {
		if r := reply.Devices[i].Refusal; r != nil {
			return &errs.Error{Kind: errs.Kind(r.Kind), Message: r.Message, Hint: r.Hint}
		}
		d.registered = layout.Incarnation(reply.Devices[i].Incarnation)
		s.learnRestored(d.restored)
		s.learnLevel(d.level)
		return nil
	})
}
