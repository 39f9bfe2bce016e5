package inprocess

import (
	"errors"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/client"
	"strake/internal/layout"
)

// limit gives the class training a limit, and waits until each device has its part.
func limit(t *testing.T, c *Cell, cell *client.Cell, to client.Rate) {
	t.Helper()
	class, err := cell.Class(t.Context(), "training")
	if err != nil {
		t.Fatal(err)
	}
	class.Limit = to
	if _, err := cell.SetClass(t.Context(), class); err != nil {
		t.Fatal(err)
	}
	create(t, cell, "first", mib, 1, 1)
	v := open(t, cell, "first", writing)
	defer closed(t, v)
	c.Eventually("a chunk server holds the class to its limit", func() error {
		write(t, v, pattern(1, block), 0)
		list, err := cell.Figures(t.Context())
		for _, s := range list {
			for _, f := range s.Classes {
				if f.Class == uint32(layout.ClassTraining) && f.Limit != (client.Rate{}) {
					return nil
				}
			}
		}
		return errors.Join(err, errors.New("none does"))
	})
}

// TestALimitMakesAClassSlowAndNothingElse: who waits for the class's limit takes no
// server for dead or slow, so nothing is written twice and nearly nothing read twice.
func TestALimitMakesAClassSlowAndNothingElse(t *testing.T) {
	t.Parallel()
	long(t)
	for _, test := range []struct {
		name  string
		limit client.Rate
		bytes int
		piece int
		depth int
	}{
		{"bytes", client.Rate{Bytes: 8 * mib}, 24 * mib, 24 * mib, 1},
		{"less in a second than a unit has", client.Rate{Bytes: 1 * mib}, 6 * mib, 2 * mib, 3},
		{"operations", client.Rate{Ops: 60}, 60 * block, block, 1},
	} {
		t.Run(test.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := start(t, Options{Direct: true})
				cell := c.Dial()
				limit(t, c, cell, test.limit)
				create(t, cell, "v", 64*mib, 4, 2)
				v := open(t, cell, "v", writing)
				data := pattern(1, test.bytes)
				each := func(do func(p []byte, off int64)) {
					var group errgroup.Group
					group.SetLimit(test.depth)
					for at := 0; at < len(data); at += test.piece {
						group.Go(func() error { do(data[at:at+test.piece], int64(at)); return nil })
					}
					group.Wait()
				}
				begun := time.Now()
				each(func(p []byte, off int64) {
					if n, err := v.WriteAt(p, off); n != len(p) || err != nil {
						t.Errorf("wrote %d bytes at %d: %v", n, off, err)
					}
				})
				flush(t, v)
				took := time.Since(begun)
				each(func(p []byte, off int64) {
					if err := reads(t.Context(), v, p, off); err != nil {
						t.Error(err)
					}
				})
				s := v.Stats()
				t.Logf("written in %v, read in %v: %+v", took, time.Since(begun)-took, s)
				if s.Moves != 0 {
					t.Errorf("%d stripes were written again elsewhere", s.Moves)
				}
				if s.ExtraRequests > 4 {
					t.Errorf("%d of %d requests of reads were for what others should have given", s.ExtraRequests, s.ShardRequests)
				}
				closed(t, v)
			})
		})
	}
}

// TestALimitExcusesNoServerThatIsGone: one that stands still is left, though its
// silence might be the limit's.
func TestALimitExcusesNoServerThatIsGone(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 5})
		cell := c.Dial()
		limit(t, c, cell, client.Rate{Bytes: 16 * mib})
		create(t, cell, "v", 64*mib, 2, 1)
		v := open(t, cell, "v", writing)
		data := pattern(1, 4*mib)
		write(t, v, data, 0)
		flush(t, v)
		gone := segments(t, c, "v")[0].Placements[0].Server
		for _, s := range c.Chunkds {
			if uint64(s.ID()) == gone {
				s.data.pause()
				defer s.data.resume()
			}
		}
		write(t, v, data, 4*mib)
		flush(t, v)
		if v.Stats().Moves == 0 {
			t.Error("the server that stands still was waited for")
		}
		holds(t, v, data, 0)
		holds(t, v, data, 4*mib)
		closed(t, v)
	})
}
