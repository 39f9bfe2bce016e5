package inprocess

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/vfs/memfs"
	"strake/proto/pb"
)

// spread is a volume at 2+1 of many segments, and a reader that knows where they lie.
type spread struct {
	*Cell
	t      *testing.T
	admin  *client.Cell
	reader *client.Volume
	want   []byte
}

const (
	spreadSegments = 64
	spreadPart     = 8 << 10 // bytes in each
)

func newSpread(t *testing.T) *spread {
	s := &spread{Cell: start(t, Options{}), t: t, want: pattern(1, spreadSegments*spreadPart)}
	s.admin = s.Dial()
	create(t, s.admin, "v", mib, 2, 1)
	for at := 0; at < len(s.want); at += spreadPart {
		v := open(t, s.admin, "v", client.OpenOptions{Write: true})
		write(t, v, s.want[at:at+spreadPart], int64(at))
		closed(t, v)
	}
	finalized(t, s.Cell, "v")
	s.reader = open(t, s.Dial(), "v", client.OpenOptions{})
	s.read()
	return s
}

// read reads all, backwards so that nothing is read ahead, and counts the degraded reads.
func (s *spread) read() uint64 {
	before := s.reader.Stats().DegradedReads
	for at := len(s.want) - spreadPart; at >= 0; at -= spreadPart {
		holds(s.t, s.reader, s.want[at:at+spreadPart], int64(at))
	}
	return s.reader.Stats().DegradedReads - before
}

// retire drains a server and then takes it away.
func (s *spread) retire(server *Chunkd, away func(*Chunkd)) {
	id := uint64(server.ID())
	if _, err := s.admin.ChangeServer(s.t.Context(), id, client.DrainDevices); err != nil {
		s.t.Fatal(err)
	}
	s.Eventually("the server is drained", func() error {
		for _, seg := range segments(s.t, s.Cell, "v") {
			if slices.ContainsFunc(seg.Placements, func(p *pb.Placement) bool { return p.Server == id }) {
				return fmt.Errorf("segment %d has a shard there", seg.Id)
			}
		}
		return nil
	})
	away(server)
}

// replaceAll retires all servers for new ones.
func (s *spread) replaceAll(away func(*Chunkd)) {
	old := s.Chunkds
	for range 3 {
		s.AddChunkd()
	}
	for _, server := range old {
		s.retire(server, away)
	}
}

// A server that is gone can't answer that a shard is not there any more.
func TestAReaderFindsTheShardsOfServersThatAreGone(t *testing.T) {
	t.Parallel()
	for name, gone := range map[string]struct {
		servers int
		away    func(*Chunkd)
	}{
		"one refuses":            {1, (*Chunkd).Kill},
		"one is silent":          {1, (*Chunkd).Pause},
		"more than m refuse":     {3, (*Chunkd).Kill},
		"more than m are silent": {3, (*Chunkd).Pause},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				s := newSpread(t)
				for _, server := range s.Chunkds[:gone.servers] {
					s.retire(server, gone.away)
				}
				s.Eventually("no read is degraded", func() error {
					if n := s.read(); n > 0 {
						return fmt.Errorf("%d of %d are", n, spreadSegments)
					}
					return nil
				})
			})
		})
	}
}

// A read ends at the first segment that fails it, and background work waits for no server.
func TestOneReadFindsAllItsSegmentsOnNewServers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newSpread(t)
		background := open(t, s.Dial(), "v", client.OpenOptions{Class: "background"})
		s.replaceAll((*Chunkd).Kill)
		holds(t, background, s.want, 0)
		holds(t, s.reader, s.want, 0)
	})
}

// A server whose device has failed answers, but not that a shard is not there any more.
func TestOneReadFindsTheShardsOfDevicesThatHaveFailed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newSpread(t)
		old := s.Chunkds
		s.replaceAll(func(server *Chunkd) {
			t.Cleanup(server.Kill) // a device that failed does not close
			if err := server.Disk.Remove("SUPERBLOCK"); err != nil {
				t.Fatal(err)
			}
		})
		if _, err := s.admin.Scrub(t.Context(), true, false); err != nil { // sooner than a probe
			t.Fatal(err)
		}
		for _, server := range old {
			waitForState(t, s.Cell, s.admin, uint64(server.ID()), "down")
		}
		holds(t, s.reader, s.want, 0)
	})
}

// Each of these reads is over before a server counts as silent.
func TestReadsWithDeadlinesFindNewServers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newSpread(t)
		s.replaceAll((*Chunkd).Pause)
		s.Within(slow*3*time.Second, "a read is in time", func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 4*time.Millisecond)
			defer cancel()
			return reads(ctx, s.reader, s.want[:4096], 0)
		})
	})
}

func TestARemovedServerThatStartsAgainLeavesNoRecord(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 1})
		cell, server := c.Dial(), c.Chunkds[0]
		id := uint64(server.ID())
		server.Kill()
		c.Eventually("the server is removed", func() error { return cell.RemoveServer(t.Context(), id) })
		fails(t, "its start", server.start(), errs.Conflict)
		if list, err := cell.Servers(t.Context()); err != nil || len(list) > 0 {
			t.Errorf("got %v, %v; want no server", list, err)
		}
	})
}

func TestAServerThatIsRefusedAfterAnOutageSaysWhy(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 1})
		logged := func(line string) {
			c.Eventually("the chunk server logs "+line, func() error {
				if !strings.Contains(c.log.String(), line) {
					return fmt.Errorf("it has not")
				}
				return nil
			})
		}
		m := c.Metas[0]
		if err := m.Stop(); err != nil {
			t.Fatal(err)
		}
		logged("heartbeat failed")
		m.disk = memfs.New(memfs.Options{}) // another cell
		m.Start()
		logged("the caller belongs to cell")
	})
}
