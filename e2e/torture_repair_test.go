package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"strake/client"
	"strake/ctl/bench/localcell"
	"strake/ctl/bench/workload"
	"strake/internal/identity"
	"strake/internal/network"
	"strake/proto/pb"
	metadial "strake/proto/rpc"
)

const (
	// resting is a volume that is written once, before the faults. The writer's own
	// segments are soon overwritten, and go without anybody making their shards again.
	resting = "resting"

	rebuildAfter = 4 * time.Second // of a server that is down
	repairWithin = 3 * time.Minute
	repairPoll   = 100 * time.Millisecond
	mostScrubs   = 5 // until one finds nothing
)

// rest writes the resting volume.
func (x *torture) rest() *workload.History {
	l := startWriting(x.t, x.c, workload.Plan{Volume: resting, Seed: 1, First: 1, Blocks: volumeBlocks, Most: mostBlocks, Ordinary: x.ordinary()})
	l.progress(x.t, 40, time.Minute)
	return l.end(x.t)
}

// outage takes a server away until its shards were made again.
func (x *torture) outage() {
	v := x.lose("away until rebuilt")
	check(x.t, v.Restart())
	x.later(func() error { return nil }, 0) // it is up before the next that lasts
}

// lose kills a server that has shards of the resting volume, and waits until others have them.
func (x *torture) lose(what string) *localcell.Process {
	x.heal()
	holders := x.holders()
	v := holders[x.r.IntN(len(holders))]
	x.note(what, v)
	check(x.t, v.Kill())
	x.await("the shards of "+v.Name+" are made again", func(*client.Cell) error {
		if slices.Contains(x.holders(), v) {
			return errors.New("some are still placed there")
		}
		return nil
	})
	x.await("no shard is lost", x.whole)
	return v
}

// holders are the servers with shards of the resting volume, but for the damaged one.
func (x *torture) holders() []*localcell.Process {
	r := x.segmentsOf(resting)
	return slices.DeleteFunc(slices.Clone(x.c.Chunkds[:x.damagedServer()]), func(p *localcell.Process) bool {
		return !slices.ContainsFunc(r.Servers, func(s *pb.ServerAddress) bool { return s.DataAddress == p.Addr })
	})
}

// rests tells whether a server has bytes of the resting volume. Unlike the writer's, they
// stay needed, whatever is cleaned meanwhile.
func (x *torture) rests(on *localcell.Process) bool {
	r := x.segmentsOf(resting)
	at := slices.IndexFunc(r.Servers, func(s *pb.ServerAddress) bool { return s.DataAddress == on.Addr })
	return at >= 0 && slices.ContainsFunc(r.Segments, func(s *pb.Segment) bool {
		i := slices.IndexFunc(s.Placements, func(p *pb.Placement) bool { return p.Server == r.Servers[at].Server })
		return !s.Map && s.Finalized && i >= 0 && s.Seal.Shards[i].Length > 0
	})
}

// policy is an administrator's.
func (x *torture) policy() (p network.Policy) {
	if dir := os.Getenv(credentialsEnv); dir != "" {
		var err error
		p.Credentials, err = identity.Load(dir)
		check(x.t, err)
	}
	return p
}

func (x *torture) segmentsOf(volume string) *pb.ListSegmentsReply {
	m, err := metadial.NewMeta(x.c.Cell, x.policy())
	check(x.t, err)
	defer m.Close()
	ctx, cancel := context.WithTimeout(x.t.Context(), repairWithin)
	defer cancel()
	var r *pb.ListSegmentsReply
	check(x.t, m.Do(ctx, func(ctx context.Context, m pb.MetaClient) error {
		v, err := m.GetVolume(ctx, &pb.GetVolumeRequest{Name: strings.TrimPrefix(volume, "default/"), Tenant: "default"})
		if err == nil {
			r, err = m.ListSegments(ctx, &pb.ListSegmentsRequest{Volume: v.Volume.Id})
		}
		return err
	}))
	return r
}

// repair damages or deletes every file of the damaged server, so that there is something to
// find, and scrubs until nothing is found. That must hold after a restart too: a process
// reads files that the next one can't open.
func (x *torture) repair() {
	v := x.c.Chunkds[x.damagedServer()]
	x.scrub() // the server has its files open then
	needed, before := x.rests(v), x.noticed()
	x.note("corrupt or delete every shard file", v)
	for i, path := range x.shardFiles() {
		switch i % 3 {
		case 0:
			x.harmed(path, os.Remove(path))
		case 1:
			x.harmed(path, corrupt(path, x.r))
		default:
			x.harmed(path, misdirect(path, x.r))
		}
	}
	for n := 1; x.scrub() > 0; n++ {
		if n == mostScrubs {
			x.t.Fatalf("each of %d scrubs found bad shards", mostScrubs)
		}
	}
	switch after := x.noticed(); {
	case after != before:
		x.t.Logf("before the damage %+v, after it %+v", before, after)
	case needed:
		x.t.Fatalf("every shard file of %s was damaged, and nothing was found or repaired: %+v", v.Name, after)
	default:
		x.t.Logf("NOT CHECKED: that damage is found; placement has left %s without bytes of %s", v.Name, resting)
	}
	x.note("restart after the repair", v)
	check(x.t, v.Kill())
	check(x.t, v.Restart())
	if n := x.scrub(); n > 0 {
		x.t.Fatalf("%d bad shards were found only after a restart", n)
	}
}

// notice is what the cell has made of damage so far. A sweep or a janitor's read may report
// a shard, and have it made again, before any scrub comes to it.
type notice struct {
	found uint64 // by scrubs
	made  uint64 // shards repaired or rebuilt; a new leader counts from 0
}

func (x *torture) noticed() notice {
	n := notice{found: x.found()}
	x.await("the cell tells of its rebuilds", func(cell *client.Cell) error {
		r, err := cell.Rebuild(x.t.Context())
		if err == nil {
			n.made = r.RepairedShards + r.RebuiltShards
		}
		return err
	})
	return n
}

// scrub runs a cycle everywhere, waits until no shard is lost, and counts what was found.
func (x *torture) scrub() uint64 {
	before := x.found()
	x.await("a scrub begins", func(cell *client.Cell) error {
		_, err := x.scrubs(cell, true)
		return err
	})
	x.await("the scrub ends", x.scrubbed)
	x.await("no shard is lost", x.whole)
	n := x.found() - before
	x.t.Logf("a scrub found %d bad shards", n)
	return n
}

// scrubs asks all servers, of which only the one that is lost for ever may be silent.
func (x *torture) scrubs(cell *client.Cell, start bool) ([]client.ScrubInfo, error) {
	list, err := cell.Scrub(x.t.Context(), start, false)
	list = slices.DeleteFunc(list, func(d client.ScrubInfo) bool { return d.Error != "" })
	if err == nil && len(list) < len(x.c.Chunkds)-1 {
		err = fmt.Errorf("%d servers answer", len(list))
	}
	return list, err
}

func (x *torture) scrubbed(cell *client.Cell) error {
	list, err := x.scrubs(cell, false)
	if i := slices.IndexFunc(list, func(d client.ScrubInfo) bool { return d.Running }); i >= 0 {
		return fmt.Errorf("%+v", list[i])
	}
	return err
}

// found counts the bad shards that scrubs have found so far.
func (x *torture) found() (n uint64) {
	var list []client.ScrubInfo
	x.await("servers tell of their scrubs", func(cell *client.Cell) (err error) {
		list, err = x.scrubs(cell, false)
		return err
	})
	for i := range list {
		n += list[i].Found
	}
	return n
}

// whole is nil when every segment has all its shards.
func (x *torture) whole(cell *client.Cell) error {
	s, err := cell.Status(x.t.Context())
	if err != nil {
		return err
	}
	r, err := cell.Rebuild(x.t.Context())
	if err == nil && r.LostShards+s.SegmentsDegraded+s.SegmentsAtRisk+s.SegmentsLost > 0 {
		err = fmt.Errorf("%+v; %+v", r, s)
	}
	return err
}

// await asks until the answer is nil, or fails the test with the last one.
func (x *torture) await(what string, ask func(*client.Cell) error) {
	x.t.Helper()
	for deadline := time.Now().Add(repairWithin); ; time.Sleep(repairPoll) {
		cell, err := x.c.Dial(x.t.Context())
		if err == nil {
			err = ask(cell)
			cell.Close()
		}
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			x.t.Fatalf("not within %v: %s: %v", repairWithin, what, err)
		}
	}
}
