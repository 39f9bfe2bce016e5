package inprocess

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/internal/errs"
)

// A stripe of the cleaner lies in a segment that the backup does not know, and later ones in
// a segment that it knows: they call flushed what no shard that is asked has ever had.
func TestAVolumeWhoseShardsContradictEachOtherIsToldAsUndecided(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 3, Client: client.Config{Internal: client.InternalConfig{CleanEvery: -1}}})
		first, v := volume(t, c, 16*mib, 2, 1)
		written := func(times, bytes int) {
			for range times {
				write(t, v, pattern(1, bytes), 0)
				flush(t, v)
			}
		}
		write(t, v, pattern(2, 64<<10), 4*mib)
		written(6, mib)
		closed(t, v)
		v = open(t, first, "v", writing)
		written(1, mib)
		restore := backUp(t, c)
		if _, err := v.Clean(t.Context()); err != nil {
			t.Fatal(err)
		}
		written(3, 4096)
		first.Abandon()
		restore()
		cell := c.Dial()
		_, refused := cell.RecoverVolume(t.Context(), "v", client.RecoverOptions{})
		if info, err := cell.Volume(t.Context(), "v"); err != nil || errors.Is(refused, errs.Corrupt) && info.Undecided == "" {
			t.Errorf("after %q it is %s: %v", refused, info.State, err)
		}
	})
}

// leftOpen is volume v with a root that names a stripe of its open segment, after its writer
// and so many of the three servers are gone. Nobody holds its lease.
func leftOpen(t *testing.T, content []byte, gone int) (*Cell, *client.Cell) {
	timing := quick()
	timing.RecoverAfter = time.Hour
	c := start(t, Options{Chunkds: 3, Timing: timing, Client: client.Config{Internal: client.InternalConfig{MapHeaders: 1, CleanEvery: -1}}})
	first, v := volume(t, c, mib, 2, 1)
	rooted(t, c, v, content)
	first.Abandon()
	KillAll(c.Chunkds[:gone]...)
	cell := c.Dial()
	_, err := cell.Open(t.Context(), "v", forced) // it lets the lease go
	fails(t, "a take-over", err, client.ErrUnavailable)
	return c, cell
}

// salvages wants each byte of volume v's beginning to be right, or listed.
func salvages(t *testing.T, cell *client.Cell, want []byte) {
	t.Helper()
	s, err := cell.Salvage(t.Context(), "v", "")
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	got := make([]byte, len(want))
	lost, err := s.Read(t.Context(), got, 0)
	for _, span := range lost {
		clear(want[span.Offset:][:span.Bytes])
	}
	if err != nil || !bytes.Equal(got, want) {
		t.Errorf("got %v, without %v; want all other bytes", err, lost)
	}
}

// The log can't end before what the root names, with whatever loss.
func TestAVolumeWhoseLogCannotBeEndedIsSalvaged(t *testing.T) {
	bubble(t, func(t *testing.T) {
		want := pattern(1, 64<<10)
		_, cell := leftOpen(t, want, 2)
		_, err := cell.RecoverVolume(t.Context(), "v", client.RecoverOptions{AcceptLoss: true})
		if err != nil && !strings.Contains(errs.HintOf(err), "--salvage") {
			t.Errorf("got %v, with the advice %q", err, errs.HintOf(err))
		}
		salvages(t, cell, want)
	})
}

// No shard shows what the open segment holds. Sealed empty it would be deleted, and the
// servers' return would not help.
func TestNoLossIsAcceptedThatTakesAlongWhatTheRootNames(t *testing.T) {
	bubble(t, func(t *testing.T) {
		want := pattern(1, 64<<10)
		c, cell := leftOpen(t, want, 3)
		_, err := cell.RecoverVolume(t.Context(), "v", client.RecoverOptions{AcceptLoss: true, LossAfter: 1, Commit: true})
		fails(t, "a loss after seq 1", err, client.ErrUndecided)
		for _, server := range c.Chunkds {
			server.Restart()
		}
		c.Eventually("the volume is recovered", func() error {
			_, err := cell.RecoverVolume(t.Context(), "v", client.RecoverOptions{})
			return err
		})
		holds(t, open(t, cell, "v", client.OpenOptions{}), want, 0)
	})
}
