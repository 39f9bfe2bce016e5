package inprocess

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/internal/errs"
	"strake/proto/pb"
)

func mayStop(t *testing.T, cell *client.Cell, atRisk bool, servers ...*Chunkd) error {
	request := &pb.MayStopRequest{AtRisk: atRisk}
	for _, s := range servers {
		request.Servers = append(request.Servers, uint64(s.ID()))
	}
	_, err := pb.NewOperationsClient(cell.Internal().Leader()).MayStop(t.Context(), request)
	return err
}

func restartLeader(t *testing.T, c *Cell) {
	t.Helper()
	if err := c.Metas[0].Stop(); err != nil {
		t.Fatal(err)
	}
	c.Metas[0].Start()
}

// shardDamages are the ways in which a server can come back without a shard. Each kills the server.
var shardDamages = map[string]func(t *testing.T, c *Cell, seg *pb.Segment, shard int){
	"removed": func(t *testing.T, c *Cell, seg *pb.Segment, shard int) {
		s, path := placed(c, seg, shard)
		s.Kill()
		if err := s.Disk.Remove(path); err != nil {
			t.Fatal(err)
		}
	},
	"truncated": func(t *testing.T, c *Cell, seg *pb.Segment, shard int) {
		s, path := placed(c, seg, shard)
		s.Kill()
		f, err := s.Disk.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(f.Truncate(4096), f.Close()); err != nil {
			t.Fatal(err)
		}
	},
	"not in the index": func(t *testing.T, c *Cell, seg *pb.Segment, shard int) {
		s, _ := placed(c, seg, shard)
		vanish(t, c, seg, shard)
		s.Kill()
	},
}

func TestARollingRestartWaitsForTheShardsThatServersHaveLost(t *testing.T) {
	for name, damage := range shardDamages {
		for _, isOpen := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, open=%v", name, isOpen), func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					c := start(t, Options{})
					cell, v := volume(t, c, 4*mib, 4, 2)
					want := pattern(1, 4*mib)
					write(t, v, want, 0)
					flush(t, v)
					if !isOpen {
						closed(t, v)
						finalized(t, c, "v")
					}
					seg := segments(t, c, "v")[0]
					next := func(shard int) *Chunkd {
						s, _ := placed(c, seg, shard)
						c.Eventually("the server can stop", func() error { return mayStop(t, cell, false, s) })
						return s
					}
					for shard := range 2 {
						s := next(shard)
						damage(t, c, seg, shard)
						s.Restart()
					}
					next(2).Kill()
					holds(t, open(t, c.Dial(), "v", client.OpenOptions{}), want, 0)
				})
			})
		}
	}
}

// The segment stays open, so the replicated state cannot record the loss.
func TestANewLeaderKnowsTheLostShardsOfAnOpenSegment(t *testing.T) {
	for name, damage := range shardDamages {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				timing := quick()
				timing.SessionTTL = time.Hour // The writer renews too rarely to learn of the loss.
				c := start(t, Options{Timing: timing})
				cell, v := volume(t, c, 4*mib, 4, 2)
				write(t, v, pattern(1, 4*mib), 0)
				flush(t, v)
				seg := segments(t, c, "v")[0]
				damaged, _ := placed(c, seg, 0)
				other, _ := placed(c, seg, 1)
				damage(t, c, seg, 0)
				damaged.Restart()
				for range 2 {
					c.WaitUp(cell, 6)
					err := mayStop(t, cell, false, other)
					if !errors.Is(err, errs.Conflict) || strings.Contains(err.Error(), "does not count") {
						t.Fatalf("got %v, want a refusal because of the shard alone", err)
					}
					comesToLose(t, c, cell, "any 1 server", "")
					restartLeader(t, c)
				}
			})
		})
	}
}

func TestAServerCountsOnlyOnceItHasBeenReached(t *testing.T) {
	data, control := func(s *Chunkd) *gate { return s.data }, func(s *Chunkd) *gate { return s.control }
	for name, test := range map[string]struct {
		port        func(*Chunkd) *gate
		wrongServer bool
		reason      string
	}{
		"no answer at the data address":         {data, false, "data address"},
		"no answer at the control address":      {control, false, "control address"},
		"another server at the data address":    {data, true, "data address"},
		"another server at the control address": {control, true, "control address"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := start(t, Options{})
				cell, v := volume(t, c, mib, 4, 2)
				write(t, v, pattern(1, mib), 0)
				closed(t, v)
				finalized(t, c, "v")
				s, port := c.Chunkds[0], test.port(c.Chunkds[0])
				s.Kill()
				s.Restart()
				own := port.target
				port.close()
				leadTo := func(target string) {
					port.close()
					if err := port.open(); err != nil {
						t.Fatal(err)
					}
					port.setTarget(target)
				}
				if test.wrongServer {
					leadTo(test.port(c.Chunkds[5]).address)
				}
				for range 2 {
					c.WaitUp(cell, 6)
					if err := mayStop(t, cell, false, c.Chunkds[1]); !errors.Is(err, errs.Conflict) || !strings.Contains(err.Error(), test.reason) {
						t.Fatalf("got %v, want a refusal that names the %s", err, test.reason)
					}
					status, err := cell.Status(t.Context())
					if err != nil || status.CanLose["server"] != 1 || !strings.Contains(status.CanLoseText, test.reason) {
						t.Fatalf("the cell can lose %q (%v)", status.CanLoseText, err)
					}
					restartLeader(t, c)
				}
				c.Eventually("status names the address", func() error {
					status, err := cell.Status(t.Context())
					if !anyContains(status.Problems, port.address) {
						return fmt.Errorf("problems %q (%v)", status.Problems, err)
					}
					return nil
				})
				leadTo(own)
				c.Eventually("the server counts", func() error { return mayStop(t, cell, false, c.Chunkds[1]) })
				comesToLose(t, c, cell, "any 2 servers", "")
			})
		})
	}
}

func TestTheGateNeedsNoSecondTryAfterARestart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{TLS: true})
		cell, v := volume(t, c, mib, 4, 2)
		write(t, v, pattern(1, mib), 0)
		closed(t, v)
		finalized(t, c, "v")
		for i, s := range c.Chunkds {
			if err := mayStop(t, cell, false, s); err != nil {
				t.Fatalf("server %d: %v", i, err)
			}
			s.Kill()
			s.Restart()
		}
	})
}
