package inprocess

import (
	"errors"
	"testing"

	"strake/client"
	"strake/internal/errs"
)

// A stripe of the cleaner lies in a segment that the backup does not know, and later ones in
// a segment that it knows: they call flushed what no shard that is asked has ever had.
func TestAVolumeWhoseShardsContradictEachOtherIsToldAsUndecided(t *testing.T) {
	c := Start(t, Options{Chunkds: 3, Client: client.Config{Tuning: client.Tuning{CleanEvery: -1}}})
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
}
