package inprocess

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"strake/client"
)

func flushedAt(t *testing.T, v *client.Volume) client.Position {
	t.Helper()
	at := v.Position()
	flush(t, v)
	return at
}

func catchUp(t *testing.T, v *client.Volume, to client.Position) {
	t.Helper()
	if err := v.CatchUp(t.Context(), to); err != nil {
		t.Fatal(err)
	}
}

func TestCatchingUpCostsWhatIsNew(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Direct: true, ShardLength: 64 * mib})
		_, w := volume(t, c, 1<<30, 4, 2)
		cell, err := client.Dial(t.Context(), c.Config(client.Config{}))
		if err != nil {
			t.Fatal(err)
		}
		defer cell.Close()
		traffic := cell.Internal().Traffic
		for i := range 500 {
			write(t, w, pattern(uint64(i), block), int64(i)*block)
		}
		r := open(t, cell, "v", client.OpenOptions{})
		catchUp(t, r, flushedAt(t, w))
		for name, update := range map[string]func(client.Position) error{
			"CatchUp": func(to client.Position) error { return r.CatchUp(t.Context(), to) },
			"Refresh": func(client.Position) error { return r.Refresh(t.Context()) },
		} {
			data := pattern(uint64(name[0]), block)
			write(t, w, data, 0)
			to, before := flushedAt(t, w), traffic().BytesReceived
			if err := update(to); err != nil {
				t.Fatal(err)
			}
			if n := traffic().BytesReceived - before; n > 8<<10 {
				t.Errorf("%s received %d bytes for one new stripe", name, n)
			}
			holds(t, r, data, 0)
		}
	})
}

func TestAReaderCatchesUpThroughFailoversWritersAndCleaning(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 7})
		cell, w := volume(t, c, 8*mib, 4, 2)
		r, model := open(t, c.Dial(), "v", client.OpenOptions{}), make([]byte, 8*mib)
		for i := range 42 {
			at, n := i*37%7*mib+i*block, (1+i%3*100)*block
			copy(model[at:], pattern(uint64(i), n))
			write(t, w, model[at:][:n], int64(at))
			to := flushedAt(t, w)
			switch server := c.Chunkds[i/6]; i % 6 {
			case 0: // no later stripe says that this one was flushed
				server.Kill()
			case 2:
				server.Restart()
			case 3:
				write(t, w, model[:block], 0) // the next writer may cut it off, and use its seq again
				w = open(t, c.Dial(), "v", client.OpenOptions{Write: true, Force: true})
			case 5:
				collect(t, w)
			}
			catchUp(t, r, to)
			holds(t, r, model, 0)
		}
		create(t, cell, "other", mib, 4, 2)
		if err := r.CatchUp(t.Context(), open(t, cell, "other", writing).Position()); !errors.Is(err, client.ErrInvalidArgument) {
			t.Errorf("another volume's position: %v", err)
		}
		beyond := w.Position()
		if beyond.Seq += 5; !errors.Is(r.CatchUp(t.Context(), beyond), client.ErrCorrupt) {
			t.Error("a position beyond the log was reached")
		}
		catchUp(t, r, flushedAt(t, w))
	})
}

// In a rolling restart, a client may still be backing off from one server when the next goes down.
func TestARefreshAsksAServerThatHasJustComeBack(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 2})
		_, w := volume(t, c, mib, 1, 1)
		write(t, w, pattern(1, block), 0)
		flush(t, w)
		r := open(t, c.Dial(), "v", client.OpenOptions{})
		refresh := func() {
			t.Helper()
			if err := r.Refresh(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		c.Chunkds[0].Kill()
		for pause := 50 * time.Millisecond; pause < time.Second; pause *= 2 {
			refresh()
			time.Sleep(pause)
		}
		refresh()
		c.Chunkds[0].Restart()
		c.Chunkds[1].Kill()
		refresh()
		holds(t, r, pattern(1, block), 0)
	})
}

func BenchmarkCatchUp(b *testing.B) {
	for _, stripes := range []int{10, 16000} {
		b.Run(fmt.Sprint("stripes=", stripes), func(b *testing.B) {
			c, data := Start(b, Options{Direct: true, ShardLength: 64 * mib}), make([]byte, block)
			check := func(_ any, err error) {
				if err != nil {
					b.Fatal(err)
				}
			}
			check(c.Dial().CreateVolume(b.Context(), "v", client.VolumeOptions{Size: 1 << 30}))
			w, err := c.Dial().Open(b.Context(), "v", writing)
			check(nil, err)
			for i := range stripes {
				check(w.WriteAt(data, int64(i)*block))
			}
			r, err := c.Dial().Open(b.Context(), "v", client.OpenOptions{})
			check(nil, err)
			for b.Loop() {
				b.StopTimer()
				check(w.WriteDurable(b.Context(), data, 0))
				b.StartTimer()
				check(nil, r.CatchUp(b.Context(), w.Position()))
			}
		})
	}
}
