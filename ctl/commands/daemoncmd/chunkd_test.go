package daemoncmd

import (
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"strake/chunkd"
)

// TestPacesOfUpkeepCanBeSet by flags, which the configuration file sets too.
func TestPacesOfUpkeepCanBeSet(t *testing.T) {
	for _, c := range []struct {
		args string
		want chunkd.Upkeep // the zero value: refused
	}{
		{"", chunkd.Upkeep{ScrubRate: 64 << 20, ScrubCycle: 7 * 24 * time.Hour}},
		{"--rebuild-rate 100MiB --scrub-rate 1GiB --scrub-cycle 48h", chunkd.Upkeep{RebuildRate: 100 << 20, ScrubRate: 1 << 30, ScrubCycle: 48 * time.Hour}},
		{"--scrub-cycle 0", chunkd.Upkeep{ScrubRate: 64 << 20, ScrubCycle: -1}},
		{"--scrub-cycle 1s", chunkd.Upkeep{}},
		{"--scrub-cycle -1h", chunkd.Upkeep{}},
		{"--scrub-rate 0", chunkd.Upkeep{}},
	} {
		u, f, got := newMaintenanceFlags(), pflag.NewFlagSet("", pflag.ContinueOnError), chunkd.Upkeep{}
		u.add(f)
		if err := f.Parse(strings.Fields(c.args)); err != nil {
			t.Errorf("%q: %v", c.args, err)
		}
		if err := u.into(&got); got != c.want || (err != nil) != (c.want == chunkd.Upkeep{}) {
			t.Errorf("%q: got %+v, %v; want %+v", c.args, got, err, c.want)
		}
	}
}
