package inprocess

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"strake/client"
	"strake/proto/pb"
)

// backUp makes a backup of the metadata; restore puts it in place of the only metadata
// server. The chunk servers that it knows start anew: running ones would be listened to.
func backUp(t *testing.T, c *Cell) (restore func()) {
	t.Helper()
	return backUpRestarting(t, c, slices.Clone(c.Chunkds))
}

// backUpRestarting is backUp, and only some chunk servers start anew.
func backUpRestarting(t *testing.T, c *Cell, known []*Chunkd) (restore func()) {
	t.Helper()
	return c.BackUp(t.TempDir(), known)
}

// rewritten writes the beginning of volume v as a new client, and reads it as another.
func rewritten(t *testing.T, c *Cell, seed uint64) {
	t.Helper()
	v := open(t, c.Dial(), "v", client.OpenOptions{Write: true})
	write(t, v, pattern(seed, 64<<10), 0)
	closed(t, v)
	holds(t, open(t, c.Dial(), "v", client.OpenOptions{}), pattern(seed, 64<<10), 0)
}

func TestABackupThatIsRestoredTwiceUsesNothingTwice(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 3})
		create(t, c.Dial(), "v", mib, 2, 1)
		rewritten(t, c, 1)
		finalized(t, c, "v")
		restore := backUp(t, c)
		restore()
		rewritten(t, c, 2)
		first := finalized(t, c, "v")[1]
		restore()
		rewritten(t, c, 3)
		if second := finalized(t, c, "v")[1]; second.Id <= first.Id || second.Epoch <= first.Epoch {
			t.Errorf("segment %d of epoch %d came after segment %d of epoch %d", second.Id, second.Epoch, first.Id, first.Epoch)
		}
	})
}

// The spare segments that the backup knows were deleted since, and nobody can tell that
// they were empty.
func TestAVolumeThatWasWrittenDuringTheBackupIsRecoveredByHand(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 3})
		_, v := volume(t, c, mib, 2, 1)
		want := pattern(1, 64<<10)
		write(t, v, want, 0)
		flush(t, v)
		restore := backUp(t, c)
		closed(t, v)
		finalized(t, c, "v")
		restore()
		cell := c.Dial()
		c.Eventually("the volume is recovered", func() error {
			_, err := cell.RecoverVolume(t.Context(), "v", client.RecoverOptions{AcceptLoss: true, LossAfter: 1, Commit: true})
			return err
		})
		holds(t, open(t, cell, "v", client.OpenOptions{Write: true}), want, 0)
	})
}

func TestAServerThatIsYoungerThanTheBackupJoinsAgain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 2})
		restore := backUp(t, c)
		young := c.AddChunkd()
		young.Kill()
		restore()
		if err := young.start(); err != nil {
			t.Fatal(err)
		}
		create(t, c.Dial(), "v", mib, 1, 2)
		rewritten(t, c, 1)
	})
}

// It has run since before the restore, so no start of it tells where it is.
func TestAServerThatMovedAfterTheBackupIsFoundWhereItRuns(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, _ := backedUp(t)
		restore := backUpRestarting(t, s.Cell, nil)
		for _, server := range s.Chunkds {
			server.Kill()
			server.Move()
			server.Restart()
		}
		restore()
		cell := s.Dial()
		s.Eventually("the addresses are known", func() error {
			list, err := cell.Servers(t.Context())
			for _, server := range list {
				if !slices.ContainsFunc(s.Chunkds, func(k *Chunkd) bool { return k.data.address == server.Address }) {
					return fmt.Errorf("server %d is at %s", server.ID, server.Address)
				}
			}
			return err
		})
		holds(t, open(t, cell, "v", client.OpenOptions{}), s.want, 0)
	})
}

// rooted writes the beginning of volume v until another map root is recorded.
func rooted(t *testing.T, c *Cell, v *client.Volume, content []byte) {
	t.Helper()
	newest := func() (number uint64) {
		ask(t, c, func(ctx context.Context, m pb.MetaClient) error {
			r, err := m.GetVolume(ctx, &pb.GetVolumeRequest{Name: "v"})
			number = r.GetVolume().GetRootNumber()
			return err
		})
		return number
	}
	before := newest()
	c.Eventually("a root is recorded", func() error {
		write(t, v, content, 0)
		flush(t, v)
		if newest() == before {
			return fmt.Errorf("it is still %d", before)
		}
		return nil
	})
}

// The backup seals a map segment at its newest root; the shards were finalized with later pages.
func TestASegmentThatGrewAfterTheBackupIsFinalizedAnew(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 3, Client: client.Config{Internal: client.InternalConfig{MapHeaders: 1, CloseHeaders: 1, CleanEvery: -1}}})
		_, v := volume(t, c, mib, 2, 1)
		want := pattern(1, 64<<10)
		rooted(t, c, v, want)
		restore := backUp(t, c)
		rooted(t, c, v, want)
		rooted(t, c, v, want) // the one before may have been under way
		closed(t, v)
		finalized(t, c, "v")
		restore()
		cell := c.Dial()
		c.Eventually("the volume is recovered", func() error {
			_, err := cell.RecoverVolume(t.Context(), "v", client.RecoverOptions{AcceptLoss: true, LossAfter: 1, Commit: true})
			return err
		})
		finalized(t, c, "v")
		c.Chunkds[0].Kill()
		holds(t, open(t, cell, "v", client.OpenOptions{}), want, 0)
	})
}

// The address of a chunk server has passed to one of another cell, which hears its own leader.
func TestAnotherCellsChunkServerHoldsUpNoRestore(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, other := start(t, Options{Chunkds: 2}), start(t, Options{Chunkds: 1})
		restore, passed := backUpRestarting(t, c, c.Chunkds[:1]), c.Chunkds[1].control
		passed.mu.Lock()
		passed.target = other.Chunkds[0].control.address
		passed.mu.Unlock()
		restore()
	})
}
