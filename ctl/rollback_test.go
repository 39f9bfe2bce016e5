package ctl

import (
	"bytes"
	"strings"
	"testing"

	"strake/client"
	"strake/ctl/activity"
)

// TestAVolumeThatWasRolledBackIsOneUnderItsName: what it held lies under its former id,
// what is written now under a new one.
func TestAVolumeThatWasRolledBackIsOneUnderItsName(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ctx, address := t.Context(), devTest(t, 2)
		cell, err := client.Dial(ctx, client.Config{Network: testNet, Addresses: address})
		must(t, err)
		defer cell.Close()
		write := func() {
			vol, err := cell.Open(ctx, "v", client.OpenOptions{Write: true})
			must(t, err)
			_, err = vol.WriteAt(bytes.Repeat([]byte{1}, 4096), 0)
			must(t, err)
			must(t, vol.Close())
		}
		before, err := activity.TakeSample(ctx, cell)
		must(t, err)
		asked(t, address, new(any), "volume", "create", "v", "--size", "1MiB")
		write()
		asked(t, address, new(any), "snapshot", "create", "v@a")
		v, _, err := cell.RollbackVolume(ctx, "v@a", false)
		must(t, err)
		write()
		now, err := activity.TakeSample(ctx, cell)
		must(t, err)
		if got := now.Since(before).Volumes; len(got) != 1 || got[0].Name != "v" || got[0].Volume != v.ID {
			t.Errorf("top shows %+v, want volume %d (v) alone", got, v.ID)
		}
		if out, _, _ := run("events", "--cell", address); !strings.Contains(out, "volume 2 (v), old 1 (v)") {
			t.Errorf("the events do not name both:\n%s", out)
		}
	})
}
