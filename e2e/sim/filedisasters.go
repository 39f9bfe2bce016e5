package sim

import (
	"bytes"
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"

	"strake/client/simclient"
	"strake/e2e/sim/disk"
	"strake/e2e/sim/filework"
	"strake/e2e/sim/workload"
	"strake/internal/layout"
	"strake/meta/backup"
	"strake/meta/server"
	"strake/meta/state"
	"strake/proto/pb"
)

// fileDisaster ends a seed with a metadata restore, or with the loss of a block of the index, the volume
// that holds the file system's names. The choice uses no random draw, so that the history before the
// disaster stays the same.
func (s *Sim) fileDisaster(index layout.VolumeID) {
	switch {
	case s.Err != nil || s.room > 0: // its files might not fit
	case s.opts.Seed%3 == 0:
		s.loseIndexBlock(index)
	default:
		s.restoreMetadata(index)
	}
}

// runInClient runs work in a client's process, and waits for it.
func (s *Sim) runInClient(what string, cell *simclient.Client, work func()) {
	if s.Err != nil {
		return
	}
	done := false
	s.After(0, func() {
		cell.Go(func() {
			work()
			done = true
		})
	})
	s.Run(s.Now+settleLimit, func() bool { return done })
	if s.Err == nil && !done {
		s.Fail("F-disaster: %s does not end", what)
	}
}

// beginDisaster starts the node that keeps running during a disaster.
func (s *Sim) beginDisaster() (d *filework.Disaster, cell *simclient.Client) {
	s.addClient(s.clients[0].Node, simclient.Options{Owner: "survivor", Clean: s.features.cleaning()}).Launch(func(x *workload.Script) {
		cell = x.Client.Cell
		d = s.files.BeginDisaster(cell)
	})
	s.Run(s.Now+settleLimit, func() bool { return d != nil })
	if s.Err == nil && d == nil {
		s.Fail("F-disaster: a healed cell does not take files")
	}
	return d, cell
}

func (s *Sim) restartNameServer() {
	s.newestHost.crash()
	s.restartLater(s.newestHost)
}

func (s *Sim) restoreMetadata(index layout.VolumeID) {
	d, cell := s.beginDisaster()
	saved := s.meta.backUp()
	if s.Err != nil {
		return
	}
	var named []layout.SegmentID // the segments of the data volumes in the backup
	for _, v := range saved.View().DataVolumes(index) {
		for segment := range saved.View().AllOfVolume(v.ID) {
			if !segment.Map && segment.Retired == 0 {
				named = append(named, segment.ID)
			}
		}
	}
	if s.Chance(500) {
		s.restartNameServer()
	}
	s.runInClient("the work after the backup", cell, d.Churn)
	moved := slices.ContainsFunc(named, func(id layout.SegmentID) bool {
		segment, exists := s.meta.view().Segment(id)
		return !exists || segment.Retired != 0
	})
	s.meta.restore(saved)
	s.Run(s.Now+s.Between(0, quietPeriod), func() bool { return false })
	s.runInClient("the check after a restore", cell, func() { d.CheckRestored(moved) })
	if s.opts.Seed%3 == 1 && !s.files.Cache { // A cache may lose any name.
		s.replaceIdleNameServer(d, cell)
	}
}

// replaceIdleNameServer has the leader replace a name server that its nodes still reach. Under the usual workload, such a
// server soon ends because a write to its index is fenced. An idle one is stopped only by its lease.
func (s *Sim) replaceIdleNameServer(d *filework.Disaster, cell *simclient.Client) {
	const cutOff = time.Minute
	old := s.newestHost
	s.cutOffFromLeader(old, cutOff)
	s.Run(s.Now+cutOff, func() bool { return s.newestHost != old })
	if s.newestHost != old {
		s.runInClient("the check of a replaced name server", cell, d.CheckReplaced)
	}
}

// backupStream collects a backup.
type backupStream struct {
	grpc.ServerStreamingServer[pb.BackupPart]
	bytes.Buffer
}

func (*backupStream) Context() context.Context { return context.Background() }

func (b *backupStream) Send(part *pb.BackupPart) error {
	_, err := b.Write(part.Data)
	return err
}

// backUp has the leader take a backup, and returns the state in it.
func (m *metaService) backUp() *server.Machine {
	var stream backupStream
	var err error
	done, t := false, m.term
	t.rt.Go(func() {
		err = t.server.Backup(&pb.BackupRequest{}, &stream)
		done = true
	})
	m.s.Run(m.s.Now+time.Minute, func() bool { return done })
	saved := server.NewMachine(nil)
	_, snapshot, openErr := backup.Open(bytes.NewReader(stream.Bytes()), int64(stream.Len()))
	if openErr == nil {
		openErr = saved.Restore(snapshot)
	}
	if err != nil || openErr != nil {
		m.s.Fail("F-restore: take a backup: %v, %v", err, openErr)
	}
	return saved
}

// restore sets the log back to a backup, and continues as `strake meta restore` does. All other processes keep running.
func (m *metaService) restore(saved *server.Machine) {
	m.stepDown()
	m.s.Note("metadata restored")
	m.s.Rare("a metadata restore")
	m.log, m.pending = m.log[:saved.View().Applied()], nil
	m.s.seen = len(m.log)
	m.log = append(m.log, state.Encode(state.RestoreCell{AtUnixMs: uint64(m.s.Now.Milliseconds())}))
	for _, r := range m.replicas {
		r.machine, r.applied = server.NewMachine(nil), 0
	}
	m.elect(m.s.Rand.IntN(metaServers))
}

// loseIndexBlock damages one block in all shards of a segment of the index, and then restarts the name
// server, which must load the index again.
func (s *Sim) loseIndexBlock(index layout.VolumeID) {
	d, cell := s.beginDisaster()
	if s.Chance(500) {
		s.runInClient("the work before the loss", cell, d.Churn)
	}
	s.meta.backUp() // the backup finalizes the index's segments, so that their blocks are in the shards' files
	var segments []*state.Segment
	for segment := range s.meta.view().AllOfVolume(index) {
		if segment.State == state.Finalized && segment.Retired == 0 && !segment.Map {
			segments = append(segments, segment)
		}
	}
	if s.Err != nil || len(segments) == 0 {
		return
	}
	segment := segments[s.Rand.IntN(len(segments))]
	off := s.Rand.Int64N(max(1, int64(segment.Seal.Shards[segment.Geometry.K].Length)/disk.PageSize)) * disk.PageSize
	for _, c := range s.chunks {
		for i, p := range segment.Placements {
			if p.Device == c.device {
				file := c.disk.ShardFile(layout.ShardKey{Segment: segment.ID, Shard: layout.ShardIndex(i)}, p.Generation)
				_ = c.disk.Data.FlipBit(file.Path, off+100, 0) // a data shard may end before that offset
				s.Corrupted[c.device] = true
			}
		}
	}
	s.Note("index block lost", uint64(segment.ID), uint64(off))
	s.Rare("a block of the index lost")
	s.restartNameServer()
	s.Run(s.Now+2*quietPeriod, func() bool { return false })
	s.runInClient("the salvage", cell, func() { d.CheckSalvage(cell) })
}
