package sim

import (
	"bytes"
	"context"
	"encoding/binary"
	"log/slog"
	"slices"
	"time"

	"strake/client/simclient"
	"strake/e2e/sim/des"
	"strake/e2e/sim/filework"
	"strake/e2e/sim/oracle"
	"strake/e2e/sim/workload"
	"strake/files"
	"strake/files/server"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state"
	"strake/proto/filespb"
	"strake/proto/stripe"
)

// Seeds with Options.Files have the same servers and faults, and one file system instead of the volumes.

const (
	fileNodes = 3
	caches    = 250 // how many seeds in 1000 make the file system a cache
	// holderFaults is the probability, in 1000, that holderFault injects a fault.
	holderFaults = 50
	// cacheBytes holds about two files, and fileSystemBytes holds all of them.
	cacheBytes, fileSystemBytes = 128 << 10, 1 << 20
	// checkpointBytes is the length of the index's log at which a checkpoint is due.
	checkpointBytes = 128 << 10
	// labelBatch is small, so that faults meet the walk of a new quota.
	labelBatch = 1
	// nodeExpiry is more than a name server waits for an unresponsive node.
	nodeExpiry = 22 * time.Second
)

// teams reports whether the cell is finalized, so that its file system can have ACLs and quotas on directories. In the
// other seeds it keeps the first format.
func (o Options) teams() bool { return o.Files && o.Seed%4 != 3 }

func (s *Sim) playFiles() {
	s.files = filework.NewModel(s.Loop, s.Chance(caches))
	s.files.Teams = s.opts.teams() && !s.files.Cache
	s.files.Exposed = s.holderFault
	s.Opaque = true
	s.build()
	s.files.Scarce = s.room > 0
	for machine, c := range s.clients {
		c.Program = func(cell *simclient.Client) { s.files.Run(machine, cell) }
		c.Start()
	}
	s.startReader(filework.Name)
	s.faults()
	s.nameServerFaults()
	s.Run(timeLimit, func() bool { return s.files.Ops >= s.opts.Ops && s.faulted >= minFaults })
	s.Ops = s.files.Ops
	if s.Err != nil {
		return
	}
	s.takeOverFiles()
	s.heal()
	s.files.Done = true
	s.asChecker(func(x *workload.Script) { s.files.Finish(x.Client.Cell, s.room == 0) })
	index := s.meta.view().FileSystems()[0]
	empty := func() bool { return len(s.meta.view().DataVolumes(index.ID)) == 0 }
	s.Run(s.Now+settleLimit, empty)
	if !empty() {
		s.Fail("F-end: an empty file system keeps %d data volumes and %d snapshots", len(s.meta.view().DataVolumes(index.ID)),
			len(slices.Collect(s.meta.view().NewestFirst(index.ID))))
	}
	s.meta.checkReplicasAgree()
	s.files.CheckNames()
	s.files.CheckLocks()
	s.fileDisaster(index.ID)
}

// takeOverFiles heals the cell without killing the nodes, and makes another node take over their locks and
// write leases.
func (s *Sim) takeOverFiles() {
	s.files.Resting = true
	s.healAndKill(nil)
	s.replaceLostDevices()
	s.asChecker(func(x *workload.Script) { s.files.TakeOver(x.Client.Cell) })
}

func (s *Sim) createFileSystem(g layout.Geometry) {
	fs := state.FileSystem{Bytes: fileSystemBytes}
	if s.files.Cache {
		fs = state.FileSystem{Bytes: cacheBytes, Cache: true}
	}
	var result *state.Result
	s.meta.submit(state.CreateVolume{ID: 1, Name: filework.Name, SizeBytes: files.IndexVolumeBytes, Geometry: g, FileSystem: fs}, func(r state.Result) { result = &r })
	s.Run(s.Now+time.Minute, func() bool { return result != nil })
	if result == nil || result.Err != nil {
		s.Fail("create the file system: %+v", result)
	}
	s.meta.elect(s.meta.leader) // a term that begins with a file system starts name servers
}

// nameServerFaults aims faults at the name server's host, and keeps nodes paused until their sessions end.
func (s *Sim) nameServerFaults() {
	s.After(s.Between(time.Second, 30*time.Second), func() {
		if s.Healed {
			return
		}
		s.nameServerFaults()
		host := s.newestHost
		if host == nil {
			return
		}
		switch d := s.Between(sessionTTL, 2*sessionTTL); s.Rand.IntN(5) {
		case 0:
			host.crash()
			s.restartLater(host)
		case 1:
			s.Note("name server is paused", uint64(host.number))
			host.Pause(d)
		case 2, 3:
			s.cutOffFromLeader(host, d)
		default:
			node := s.clients[s.Rand.IntN(len(s.clients))]
			s.Note("node is paused", uint64(node.Number))
			node.Pause(nodeExpiry + d)
		}
	})
}

// cutOffFromLeader partitions a name server's host from the metadata servers for a while. The nodes still
// reach it.
func (s *Sim) cutOffFromLeader(host *chunkServer, d time.Duration) {
	s.Note("name server is cut off from the leader", uint64(host.number))
	for meta := range des.Node(metaServers) {
		s.net.Blocked[[2]des.Node{host.Node, meta}] = true
		s.After(d, func() { delete(s.net.Blocked, [2]des.Node{host.Node, meta}) })
	}
}

// holderFault sometimes aims a fault at a node that holds a lock or a write lease, or at the name
// server that has recorded the grant.
func (s *Sim) holderFault(cell *simclient.Client, sessionEnded func() bool) {
	if s.Healed || !s.Chance(holderFaults) {
		return
	}
	holder := s.clients[slices.IndexFunc(s.clients, func(c *workload.Client) bool { return c.Cell == cell })]
	s.After(s.Between(0, 5*time.Millisecond), func() {
		if s.Healed || holder.Cell != cell || !holder.Up {
			return
		}
		switch s.Rand.IntN(6) {
		case 0:
			s.Note("holder dies", uint64(holder.Number))
			s.Rare("a holder killed")
			holder.Kill()
			s.After(s.Between(10*time.Millisecond, 8*time.Second), holder.Start)
		case 1:
			s.Note("holder is paused briefly", uint64(holder.Number))
			holder.Pause(s.Between(100*time.Millisecond, nodeExpiry))
		case 2:
			s.Rare("a name server killed under a holder")
			s.restartNameServer()
		default:
			s.Note("holder is paused", uint64(holder.Number))
			s.pauseUntil(holder, func() bool { return holder.Cell != cell || sessionEnded() })
		}
	})
}

// pauseUntil keeps a node paused until a few seconds after happened returns true, or after the faults have
// ended.
func (s *Sim) pauseUntil(node *workload.Client, happened func() bool) {
	node.Pause(s.Between(2*time.Second, 5*time.Second))
	s.After(time.Second, func() {
		if !s.Healed && !happened() {
			s.pauseUntil(node, happened)
		}
	})
}

// nameServer is the name server that a chunk server runs.
type nameServer struct {
	*server.Server // nil while it connects
	process        *simclient.Client
	secret         []byte
}

// startNameServer stands in for server.Host.
func (c *chunkServer) startNameServer(q *filespb.StartNameServerRequest) error {
	if c.names != nil {
		return errs.New(errs.Busy, "", "a name server is starting or stopping here")
	}
	s, n := c.s, &nameServer{secret: binary.LittleEndian.AppendUint64(nil, c.s.Rand.Uint64())}
	s.Note("name server starts", uint64(c.number))
	c.names = n
	if s.newestHost != nil {
		s.Rare("a name server replaced")
	}
	s.newestHost = c
	c.job(simclient.Options{Owner: layout.JobOwner(layout.NameServerJob, c.String()), Clean: s.features.cleaning()}, func(j *simclient.Client) error {
		n.process, n.Server = j, server.New(context.Background(), server.Config{RT: j.Runtime, Log: slog.New(expiries{slog.DiscardHandler, s}), Cell: j.FileBackend(),
			ID: q.Id, Tenant: q.Tenant, Name: q.Name, ChunkServer: q.Server, Secret: n.secret, CheckpointBytes: checkpointBytes, LabelBatch: labelBatch})
		return n.Run()
	}, func(err error) {
		s.Note("name server ends", uint64(c.number), uint64(errs.KindOf(err)))
		c.names = nil
	})
	return nil
}

// callNameServer answers a node.
func (c *chunkServer) callNameServer(q *filespb.Request, done func(*simclient.ChunkReply, error)) {
	n := c.names
	if n == nil || n.Server == nil || !bytes.Equal(q.Secret, n.secret) {
		done(nil, errs.New(errs.Unavailable, "", "the name server is not here"))
		return
	}
	n.process.Go(func() {
		reply, err := n.Call(context.Background(), q)
		done(&simclient.ChunkReply{Other: reply}, err)
	})
}

// expiries is a name server's log. It notifies the model when a session has expired.
type expiries struct {
	slog.Handler
	s *Sim
}

func (expiries) Enabled(context.Context, slog.Level) bool { return true }

func (e expiries) Handle(_ context.Context, r slog.Record) error {
	e.s.Note(r.Message)
	if r.Message == "a node's session has expired" {
		r.Attrs(func(session slog.Attr) bool {
			e.s.files.SessionExpired(session.Value.Any().(files.Session))
			return false
		})
		e.s.Rare("a node's session expired")
	}
	return nil
}

// unwatched is the observer of a file system's volumes, whose blocks the oracle does not know.
type unwatched struct{ o *oracle.Oracle }

func (unwatched) Cut(layout.VolumeID, layout.Epoch, *stripe.Header)                 {}
func (unwatched) Acked(layout.VolumeID, layout.Epoch, layout.Seq)                   {}
func (unwatched) Moved(layout.VolumeID, layout.Epoch, layout.Seq, layout.SegmentID) {}
func (unwatched) Decided(layout.VolumeID, layout.Epoch, simclient.Decision, error)  {}

func (u unwatched) Flushed(v layout.VolumeID, _ layout.Epoch, seq layout.Seq) {
	u.o.NoteFlushed(v, seq)
}

func (u unwatched) Rare(what string) { u.o.Rare(what) }

func (u unwatched) Ended(v layout.VolumeID, e layout.Epoch, err error) {
	u.o.Note("writer ends", uint64(v), uint64(e), uint64(errs.KindOf(err)))
}
