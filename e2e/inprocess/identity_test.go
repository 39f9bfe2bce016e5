package inprocess

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"strake/chunkd"
	"strake/chunkd/store"
	"strake/client"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/vfs"
	"strake/internal/vfs/faultfs"
	"strake/internal/vfs/memfs"
	"strake/proto/pb"
)

// site is a cell with one ordinary chunk server, and hosts whose drives a test arranges.
type site struct {
	*Cell
	t     *testing.T
	admin *client.Cell
	want  []byte
}

// bays are the drives of a host, by path.
type bays map[string]vfs.FS

func newDrive() *memfs.FS { return memfs.New(memfs.Options{}) }

func newSite(t *testing.T) *site {
	timing := quick()
	timing.RebuildAfter = time.Hour
	s := &site{Cell: start(t, Options{Chunkds: 1, Timing: timing}), t: t}
	s.admin = s.Dial()
	return s
}

func (s *site) try(host string, drives bays, options ...func(*chunkd.Config)) (*chunkd.Server, error) {
	cfg := chunkd.Config{ReserveBytes: smallReserve, Policy: s.Policy, Cell: s.Address, Listen: "127.0.0.1:0", Domain: "zone/rack/" + host, Recoverer: s.janitor, ServeNames: s.janitor.ServeNames, Drain: drain, Logger: s.logger(host),
		DiskTimeout: time.Hour, FS: func(dir string) (vfs.FS, error) { return drives[dir], nil }}
	for dir := range drives {
		cfg.Devices = append(cfg.Devices, dir)
	}
	slices.Sort(cfg.Devices)
	for _, option := range options {
		option(&cfg)
	}
	server, err := chunkd.Start(s.t.Context(), cfg)
	if err == nil {
		s.t.Cleanup(func() { _ = server.Close() }) // a device may have failed
	}
	return server, err
}

func (s *site) up(host string, drives bays, options ...func(*chunkd.Config)) *chunkd.Server {
	s.t.Helper()
	server, err := s.try(host, drives, options...)
	if err != nil {
		s.t.Fatal(err)
	}
	return server
}

func (s *site) down(servers ...*chunkd.Server) {
	s.t.Helper()
	for _, server := range servers {
		if err := server.Close(); err != nil {
			s.t.Fatal(err)
		}
	}
}

var advisesToWipe = regexp.MustCompile(`(?i)empty|erase|wipe|delete`)

// refused expects a start to fail without a write to any drive, and without advice to wipe one.
func (s *site) refused(kind errs.Kind, says, host string, drives bays) {
	s.t.Helper()
	var writes atomic.Int64
	watched := bays{}
	for dir, drive := range drives {
		fault := faultfs.NewFault(drive)
		fault.Hook(func(op faultfs.Op) error {
			if op.Kind.Mutates() {
				writes.Add(1)
			}
			return nil
		})
		watched[dir] = fault
	}
	_, err := s.try(host, watched)
	if text := fmt.Sprint(err, errs.HintOf(err)); !errors.Is(err, kind) || !strings.Contains(text, says) || advisesToWipe.MatchString(text) || writes.Load() > 0 {
		s.t.Fatalf("got %q after %d writes, want %v with %q, and no write", text, writes.Load(), kind, says)
	}
}

func (s *site) idOf(drive vfs.FS) uint64 {
	s.t.Helper()
	super, err := store.Inspect(drive)
	if err != nil {
		s.t.Fatal(err)
	}
	return uint64(super.Device)
}

// fill writes a volume at 2+1 until one segment has shards on all the given drives.
func (s *site) fill(drives ...vfs.FS) {
	create(s.t, s.admin, "v", 64*mib, 2, 1)
	onAll := func(seg *pb.Segment) bool {
		return !slices.ContainsFunc(drives, func(drive vfs.FS) bool {
			return !slices.ContainsFunc(seg.Placements, func(p *pb.Placement) bool { return p.Device == s.idOf(drive) })
		})
	}
	for len(s.want) == 0 || !slices.ContainsFunc(segments(s.t, s.Cell, "v"), onAll) {
		v, more := open(s.t, s.admin, "v", client.OpenOptions{Write: true}), pattern(uint64(len(s.want)), 32<<10)
		write(s.t, v, more, int64(len(s.want)))
		closed(s.t, v)
		finalized(s.t, s.Cell, "v")
		s.want = append(s.want, more...)
	}
}

func (s *site) read() { holds(s.t, open(s.t, s.Dial(), "v", client.OpenOptions{}), s.want, 0) }

// reports waits until the status has, or lacks, a problem or a warning.
func (s *site) reports(text string, want bool) {
	s.t.Helper()
	s.Eventually(fmt.Sprintf("status reports %q: %v", text, want), func() (err error) {
		ask(s.t, s.Cell, func(ctx context.Context, m pb.MetaClient) error {
			r, failed := m.Status(ctx, &pb.StatusRequest{})
			if all := fmt.Sprint(r.GetProblems(), r.GetWarnings()); strings.Contains(all, text) != want {
				err = errors.New(all)
			}
			return failed
		})
		return err
	})
}

// serverOf maps device ids to their servers.
func (s *site) serverOf() map[uint64]layout.ServerID {
	servers, err := s.admin.Servers(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}
	of := map[uint64]layout.ServerID{}
	for _, server := range servers {
		for _, d := range server.Devices {
			of[d.ID] = layout.ServerID(server.ID)
		}
	}
	return of
}

func TestAStaleCopyStaysOutHoweverOftenItIsStarted(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, original := newSite(t), newDrive()
		s.up("other", bays{"d": newDrive()})
		s.down(s.up("h", bays{"d": original}))
		stale := original.CrashClone(nil, 0)
		server := s.up("h", bays{"d": original})
		s.fill(original)
		s.refused(errs.Busy, "already being served", "clone", bays{"d": original.CrashClone(nil, 0)})
		s.down(server)
		for range 3 {
			s.refused(errs.Conflict, "stale copy", "h", bays{"d": stale})
		}
		s.reports("stale copy", true)

		server = s.up("h", bays{"a-copy": stale, "d": original})
		s.reports("runs without a-copy", true)
		s.read()
		s.down(server)

		s.down(s.up("h", bays{"d": stale}, func(c *chunkd.Config) { c.AcceptStale = []uint64{s.idOf(stale)} }))
		s.refused(errs.Conflict, "stale copy", "h", bays{"d": original})
	})
}

func TestACopyMayBeErasedOnlyOnceItsDeviceHoldsNoShard(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, original := newSite(t), newDrive()
		s.down(s.up("h", bays{"d": original}))
		stale := original.CrashClone(nil, 0)
		s.down(s.up("h", bays{"d": original}))
		if _, err := s.try("h", bays{"d": stale}); !strings.Contains(errs.HintOf(err), "can be erased") {
			t.Errorf("got %v, hint %q", err, errs.HintOf(err))
		}
	})
}

func TestSwappedDrivesJoinWithTheirDataAndShardsAreMovedApart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newSite(t)
		a1, b1, a2, b2 := newDrive(), newDrive(), newDrive(), newDrive()
		one, two := s.up("h1", bays{"a": a1, "b": b1}), s.up("h2", bays{"a": a2, "b": b2})
		s.fill(a1, b2)
		s.down(one, two)
		if got := s.up("h1", bays{"a": a1, "b": b2}).ID(); got != one.ID() {
			t.Errorf("the first host is server %d, and was %d", got, one.ID())
		}
		s.reports("on the same host as another shard", true)
		two = s.up("h2", bays{"a": a2, "b": b1})
		s.Eventually("no server has two shards of a segment", func() error {
			of := s.serverOf()
			for _, seg := range segments(t, s.Cell, "v") {
				if p := seg.Placements; of[p[0].Device] == of[p[1].Device] || of[p[0].Device] == of[p[2].Device] || of[p[1].Device] == of[p[2].Device] {
					return fmt.Errorf("segment %d is on %v", seg.Id, p)
				}
			}
			return nil
		})
		s.reports("on the same host as another shard", false)
		if of := s.serverOf(); len(of) != 5 || of[s.idOf(b2)] != one.ID() || of[s.idOf(b1)] != two.ID() {
			t.Errorf("devices are on servers %v", of)
		}
		s.Chunkds[0].Kill()
		s.read()
	})
}

func TestADrivePulledFromARunningServerJoinsOnAnotherHost(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, pulled := newSite(t), newDrive()
		s.up("other", bays{"d": newDrive()})
		bay := faultfs.NewFault(pulled)
		old := s.up("h", bays{"a": newDrive(), "b": bay})
		s.fill(pulled)
		moved := pulled.CrashClone(nil, 0)
		bay.Hook(func(op faultfs.Op) error {
			if op.Kind == faultfs.OpSync || op.Kind == faultfs.OpWrite {
				return syscall.EIO
			}
			return nil
		})
		var server *chunkd.Server
		s.Eventually("the old server has noticed", func() (err error) {
			server, err = s.try("new", bays{"d": moved})
			return err
		})
		if server.ID() == old.ID() || s.serverOf()[s.idOf(moved)] != server.ID() {
			t.Fatalf("the drive is on server %d; its new host is %d, its old one %d", s.serverOf()[s.idOf(moved)], server.ID(), old.ID())
		}
		joined := time.Now()
		s.Eventually("the old server's heartbeats still count", func() (err error) {
			ask(t, s.Cell, func(ctx context.Context, m pb.MetaClient) error {
				since := time.Since(joined)
				r, failed := m.ListServers(ctx, &pb.ListServersRequest{})
				if !slices.ContainsFunc(r.GetServers(), func(v *pb.Server) bool {
					return v.Id == uint64(old.ID()) && int64(v.SilentMs)+1 < since.Milliseconds()
				}) {
					err = fmt.Errorf("%v", r)
				}
				return failed
			})
			return err
		})
		s.Chunkds[0].Kill()
		s.read()
	})
}

func TestAnEmptyDirectoryInThePlaceOfADeviceIsNotFormatted(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, a, bare := newSite(t), newDrive(), newDrive()
		first := s.up("h", bays{"mnt/a": a, "mnt/b": newDrive()})
		s.up("h", bays{"mnt/a": newDrive()}) // another container on the host, with the same path
		s.down(first)
		s.refused(errs.Conflict, "--allow-format", "h", bays{"./mnt/b/": bare})

		server := s.up("h", bays{"mnt/a": a, "mnt/b": bare, "mnt/new": newDrive()})
		s.reports("runs without mnt/b", true)
		if names, err := bare.List("."); err != nil || len(names) > 0 || len(s.serverOf()) != 5 {
			t.Errorf("the mount point holds %v (%v), and the cell has the devices %v", names, err, s.serverOf())
		}
		s.down(server)

		s.up("h", bays{"mnt/a": a, "mnt/b": bare}, func(c *chunkd.Config) { c.AllowFormat = true })
		if got := s.serverOf()[s.idOf(bare)]; got != first.ID() {
			t.Errorf("the new device is on server %d, want %d", got, first.ID())
		}
	})
}

func TestForeignDrivesDoNotStopAServersOwn(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, own, foreign, letters := newSite(t), newDrive(), newDrive(), newDrive()
		s.down(s.up("h", bays{"c": own}))
		other := newSite(t)
		other.down(other.up("h", bays{"a": foreign}))
		if err := letters.MkdirAll("letters"); err != nil {
			t.Fatal(err)
		}
		s.refused(errs.WrongCell, "belongs to cell", "h", bays{"x": letters, "y": unlisted{foreign}, "z": newDrive()})
		s.up("h", bays{"a": foreign, "b": letters, "c": own})
		s.reports("runs without a", true)
		s.reports("runs without b", true)
		other.up("h", bays{"a": foreign})
	})
}

// unlisted is a drive that does not remember where its metadata servers are.
type unlisted struct{ vfs.FS }

func (u unlisted) OpenRead(path string) (vfs.File, error) {
	return u.FS.OpenRead(strings.Replace(path, "METAS", "missing", 1))
}
