package inprocess

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"strake/client"
	"strake/proto/pb"
)

// backedUp is a cell of three servers with a volume at 2+1, and a backup of that.
func backedUp(t *testing.T) (s *spread, restore func()) {
	s = &spread{Cell: start(t, Options{Chunkds: 3}), t: t, want: pattern(1, 64<<10)}
	s.admin = s.Dial()
	create(t, s.admin, "v", mib, 2, 1)
	rewritten(t, s.Cell, 1)
	finalized(t, s.Cell, "v")
	return s, backUp(t, s.Cell)
}

// emptied drains a server, waits until its shards are deleted, and lets it take others.
func (s *spread) emptied(server *Chunkd) {
	s.retire(server, func(*Chunkd) {})
	s.Eventually("its shards are deleted", func() error {
		if left := shardsOn(s.t, server); len(left) > 0 {
			return fmt.Errorf("it has %v", left)
		}
		return nil
	})
	if _, err := s.admin.ChangeServer(s.t.Context(), uint64(server.ID()), client.UndrainDevices); err != nil {
		s.t.Fatal(err)
	}
}

// readsAgain waits until the restored cell gives the volume's content.
func (s *spread) readsAgain() {
	s.Eventually("the shards are found", func() error {
		for _, seg := range segments(s.t, s.Cell, "v") {
			if slices.ContainsFunc(seg.Placements, func(p *pb.Placement) bool { return p.Generation == 1 }) {
				return fmt.Errorf("segment %d is at %v", seg.Id, seg.Placements)
			}
		}
		return nil
	})
	holds(s.t, open(s.t, s.Dial(), "v", client.OpenOptions{}), s.want, 0)
}

// Each shard ends where the backup has another, and one has moved twice.
func TestShardsThatChangedPlacesAfterTheBackupAreAdopted(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, restore := backedUp(t)
		spare := s.AddChunkd()
		for _, server := range s.Chunkds {
			s.emptied(server)
		}
		spare.Kill()
		restore()
		s.readsAgain()
	})
}

// Each shard has moved to where the backup has the one before, and the first is gone.
func TestALostShardMakesWayForStrays(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, restore := backedUp(t)
		spare := s.AddChunkd()
		for _, server := range s.Chunkds[:3] {
			s.emptied(server)
		}
		spare.Kill()
		restore()
		s.readsAgain()
	})
}

// The only server that can take the shard has had the next generation, and remembers that it deleted it.
func TestARebuildPassesOverGenerationsThatWereUsedAfterTheBackup(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, restore := backedUp(t)
		first, passed := s.Chunkds[0], s.AddChunkd()
		s.retire(first, (*Chunkd).Kill)
		last := s.AddChunkd()
		s.emptied(passed)
		last.Kill()
		restore()
		s.survivesWithout(first)
	})
}

// The recovery seals the segment earlier than its writer did, so the shard that has moved does not match.
func TestAStrayOfAnotherSealMakesWayForARebuild(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := &spread{Cell: start(t, Options{Chunkds: 3}), t: t, want: pattern(1, 64<<10)}
		s.admin = s.Dial()
		create(t, s.admin, "v", mib, 2, 1)
		v := open(t, s.Dial(), "v", client.OpenOptions{Write: true})
		for range 2 {
			write(t, v, s.want, 0)
			flush(t, v)
		}
		restore := backUp(t, s.Cell)
		closed(t, v)
		moved, _ := placed(s.Cell, finalized(t, s.Cell, "v")[0], 2)
		s.AddChunkd()
		s.retire(moved, (*Chunkd).Kill)
		restore()
		cell := s.Dial()
		s.Eventually("the volume is recovered", func() error {
			_, err := cell.RecoverVolume(t.Context(), "v", client.RecoverOptions{AcceptLoss: true, LossAfter: 2, Commit: true})
			return err
		})
		s.survivesWithout(moved)
	})
}

// survivesWithout checks that a restored cell rebuilds the shards of a dead server on its fourth one.
func (s *spread) survivesWithout(dead *Chunkd) {
	id := uint64(dead.ID())
	isOnDead := func(p *pb.Placement) bool { return p.Server == id }
	late := s.Chunkds[3] // It joined after the backup, so it gets a new ID.
	KillAll(dead, late)
	late.Restart()
	before := segments(s.t, s.Cell, "v")[0].Placements
	device := before[slices.IndexFunc(before, isOnDead)].Device
	s.Eventually("the dead server's device is given up", func() error { return s.Dial().ChangeDevice(s.t.Context(), device, client.RemoveAtRisk) })
	s.Eventually("the shards are rebuilt", func() error {
		for _, seg := range segments(s.t, s.Cell, "v") {
			if seg.Sound != 0b111 || slices.ContainsFunc(seg.Placements, isOnDead) {
				return fmt.Errorf("segment %d is at %v", seg.Id, seg.Placements)
			}
		}
		return nil
	})
	s.Chunkds[slices.IndexFunc(s.Chunkds, func(c *Chunkd) bool { return c != dead })].Kill()
	holds(s.t, open(s.t, s.Dial(), "v", client.OpenOptions{}), s.want, 0)
}

func TestOnlyAProvedStrayIsAdopted(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, restore := backedUp(t)
		for _, server := range s.Chunkds[:3] {
			s.AddChunkd()
			s.retire(server, func(*Chunkd) {})
		}
		moved := segments(t, s.Cell, "v")[0]
		rotten, path := placed(s.Cell, moved, 2)
		sound, _ := placed(s.Cell, moved, 0)
		KillAll(s.Chunkds[3:]...)
		flip := func() {
			if err := rotten.Disk.FlipBit(path, 0, 3); err != nil {
				t.Fatal(err)
			}
		}
		flip()
		restore()
		KillAll(s.Chunkds[:3]...)
		rotten.Restart()
		sound.Restart()
		s.Eventually("one stray is adopted and one refused", func() error {
			if now := segments(t, s.Cell, "v")[0].Placements; now[0].Server != uint64(sound.ID()) || !strings.Contains(s.log.String(), "checksum mismatch in the block") {
				return fmt.Errorf("the shards are at %v", now)
			}
			return nil
		})
		ask(t, s.Cell, func(ctx context.Context, m pb.MetaClient) error {
			id := uint64(rotten.ID()) // its device's too
			_, err := m.OfferShard(ctx, &pb.OfferShardRequest{Server: id, Stray: &pb.StrayShard{
				Shard: &pb.ShardRef{Segment: moved.Id, Shard: 2, Generation: 2, Device: id}, Seal: &pb.ShardSeal{Count: 1}}})
			return err
		})
		if p := segments(t, s.Cell, "v")[0].Placements[2]; p.Generation != 1 {
			t.Fatalf("a rotten shard, offered under another seal, is placed: %v", p)
		}
		flip() // it was kept
		for _, server := range s.Chunkds[3:] {
			server.Kill()
			server.Restart()
		}
		s.readsAgain()
	})
}
