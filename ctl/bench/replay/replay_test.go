package replay

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"strake/ctl/profile/iotrace"
	"strake/internal/errs"
)

const ms = time.Millisecond

// slowDisk notes each call and takes 10 ms for it.
type slowDisk struct {
	began time.Time
	err   error
	mu    sync.Mutex
	calls []string
}

func (d *slowDisk) call(what string, off, n int64) error {
	d.mu.Lock()
	d.calls = append(d.calls, fmt.Sprintf("%v %s %d+%d", time.Since(d.began), what, off, n))
	d.mu.Unlock()
	time.Sleep(10 * ms)
	return d.err
}

func (d *slowDisk) ReadAtContext(_ context.Context, p []byte, off int64) (int, error) {
	return len(p), d.call("read", off, int64(len(p)))
}

func (d *slowDisk) WriteAtContext(_ context.Context, p []byte, off int64) (int, error) {
	return len(p), d.call("write", off, int64(len(p)))
}

func (d *slowDisk) Discard(_ context.Context, off, n int64) error { return d.call("discard", off, n) }

func (d *slowDisk) Flush(context.Context) error { return d.call("flush", 0, 0) }

func planOf(t *testing.T, records ...iotrace.Record) (*Plan, []int64) {
	t.Helper()
	p, err := NewPlan(t.TempDir(), 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	for _, r := range records {
		err = errors.Join(err, p.Add(r))
	}
	bases, _, placeErr := p.placement()
	if err != nil || placeErr != nil {
		t.Fatal(err, placeErr)
	}
	return p, bases
}

func TestRequestsKeepTheirTimesWithinTheDepth(t *testing.T) {
	plan, bases := planOf(t, iotrace.Record{Offset: 100, Length: 6000}, iotrace.Record{Start: 2 * ms, Op: iotrace.OpWrite, File: 1, Length: 512},
		iotrace.Record{Start: 100 * ms, Op: iotrace.OpFlush}, iotrace.Record{Start: 200 * ms, Op: iotrace.OpDiscard, Length: 8192})
	for _, c := range []struct {
		speed float64
		depth int
		late  time.Duration
		want  []string
	}{
		{1, 2, 0, []string{"0s read 100+4096", "2ms write 4194304+512", "10ms read 4196+1904", "100ms flush 0+0", "200ms discard 0+8192"}},
		{2, 1, 19 * ms, []string{"0s read 100+4096", "10ms read 4196+1904", "20ms write 4194304+512", "50ms flush 0+0", "100ms discard 0+8192"}},
		{0, 1, 0, []string{"0s read 100+4096", "10ms read 4196+1904", "20ms write 4194304+512", "30ms flush 0+0", "40ms discard 0+8192"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := &slowDisk{began: time.Now()}
			p := &player{disk: d, speed: c.speed, depth: c.depth, data: make([]byte, 4096)}
			err := p.play(t.Context(), func(visit func(iotrace.Record) error) error { return plan.each(bases, visit) })
			if err != nil || !slices.Equal(d.calls, c.want) || p.ops[iotrace.OpRead].latency.Latency().Max != 20_000 {
				t.Errorf("speed %g, depth %d: %q, %v", c.speed, c.depth, d.calls, err)
			}
			if late := p.late.Latency(); (late == nil) != (c.speed == 0) || late != nil && late.Max != float64(c.late.Microseconds()) {
				t.Errorf("speed %g, depth %d: start delay %+v", c.speed, c.depth, late)
			}
		})
	}
}

func TestAFailedRequestEndsTheReplay(t *testing.T) {
	plan, bases := planOf(t, iotrace.Record{Length: 512}, iotrace.Record{Start: time.Hour, Length: 512})
	synctest.Test(t, func(t *testing.T) {
		d := &slowDisk{began: time.Now(), err: errs.NoSpace}
		p := &player{disk: d, speed: 1, depth: 4, data: make([]byte, 512)}
		err := p.play(t.Context(), func(visit func(iotrace.Record) error) error { return plan.each(bases, visit) })
		if !errors.Is(err, errs.NoSpace) || time.Since(d.began) != 10*ms {
			t.Errorf("%v after %v", err, time.Since(d.began))
		}
	})
}

func TestOnlyBlocksThatAreReadArePrepared(t *testing.T) {
	plan, bases := planOf(t, iotrace.Record{Offset: 1 << 40, Length: 1}, iotrace.Record{Offset: 4000, Length: 5 << 20},
		iotrace.Record{Op: iotrace.OpWrite, Offset: 1 << 30, Length: 4096}, iotrace.Record{File: 1, Offset: 4096, Length: 4096})
	want := map[int64]int64{0: 4 << 20, 4 << 20: 1<<20 + 4096, 1 << 40: 4096, 1<<40 + 4<<20 + 4096: 4096}
	if got := maps.Collect(plan.readRanges(bases)); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
