package badlinks

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"strake/client"
	"strake/client/janitor"
	"strake/e2e/hardware"
	"strake/e2e/inprocess"
	"strake/internal/layout"
)

// hangingDigest is a janitor on which the cell's first digest hangs until the leader ends it.
type hangingDigest struct {
	*janitor.Janitor
	started *atomic.Int32
	done    *atomic.Bool
	tag     chan layout.SnapshotID
}

func (j hangingDigest) DigestTag(ctx context.Context, id layout.SnapshotID) error {
	if j.started.Add(1) == 1 {
		j.tag <- id
		<-ctx.Done()
		return ctx.Err()
	}
	err := j.Janitor.DigestTag(ctx, id)
	j.done.Store(err == nil)
	return err
}

func TestAJobMovesAwayFromABadLink(t *testing.T) {
	for _, fault := range []string{"MTU", "control", "outbound", "slow"} {
		t.Run(fault, func(t *testing.T) {
			var started atomic.Int32
			var done atomic.Bool
			var tag chan layout.SnapshotID
			inWorld(t, func(w *world) {
				w.fill("v")
				_, err := w.admin.CreateTags(w.t.Context(), "v@1")
				must(w.t, err)
				w.damageChunkServer(uint64(<-tag)%chunkServers+1, fault) // the server that the planner asks first
				w.outlives(promised, "another server computes the digest", done.Load)
			}, oneMeta, func(_ *world, o *inprocess.Options) {
				tag = make(chan layout.SnapshotID, 1)
				o.Recoverer = func(j *janitor.Janitor) inprocess.Jobs { return hangingDigest{j, &started, &done, tag} }
			})
		})
	}
}

// The name server's own connections hang, which no probe can see.
func TestANameServerWhoseLogHangsMoves(t *testing.T) {
	hosts := make([]*hardware.Host, chunkServers)
	inWorld(t, func(w *world) {
		id := w.nameServer()
		w.damage(hosts[slices.IndexFunc(hosts, func(h *hardware.Host) bool { return h.Sent() > 0 })], "outbound")
		w.outlives(promised, "the name server has moved", func() bool { return w.nameServer() != id })
		w.neverSaw("link-faulty")
	}, oneMeta, func(w *world, o *inprocess.Options) {
		var next atomic.Int32
		o.Recoverer = func(*janitor.Janitor) inprocess.Jobs {
			host := w.sw.AddHost(linkRate)
			hosts[next.Add(1)-1] = host
			return janitor.New(client.Config{Network: host})
		}
	})
}

func TestANameServerStaysWhileNoOtherCouldWrite(t *testing.T) {
	inWorld(t, func(w *world) {
		id := w.nameServer()
		others := slices.DeleteFunc(slices.Clone(w.cell.Chunkds), func(s *inprocess.Chunkd) bool { return uint64(s.ID()) == id })
		inprocess.KillAll(others[1:]...)
		ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
		defer cancel()
		if w.work(ctx) == nil {
			w.t.Fatal("two servers took a write with two parity shards")
		}
		w.neverSaw("name-server-moved")
	}, oneMeta)
}

func TestSpaceComesBackWithoutAServerThatCannotBeReached(t *testing.T) {
	inWorld(t, func(w *world) {
		w.fill("v")
		id := w.nameServer()
		w.outlivesChunkServer(promised, id, w.damageChunkServer(id, "control"))
		before := w.status().Segments
		must(w.t, w.admin.RemoveVolume(w.t.Context(), "v", true))
		w.outlives(promised, "its segments are deleted", func() bool { return w.status().Segments < before })
	}, oneMeta)
}
