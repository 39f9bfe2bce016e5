package daemoncmd

import (
	"time"

	"github.com/spf13/pflag"

	"strake/chunkd"
	"strake/ctl/cli"
	"strake/internal/errs"
)

// maintenanceFlags holds the flags that pace a chunk server's rebuilds and scrubs.
type maintenanceFlags struct {
	rebuildRate, scrubRate cli.Size // bytes per second
	scrubCycle             time.Duration
}

func newMaintenanceFlags() *maintenanceFlags {
	return &maintenanceFlags{scrubRate: chunkd.DefaultScrubRate, scrubCycle: chunkd.DefaultScrubCycle}
}

func (u *maintenanceFlags) add(f *pflag.FlagSet) {
	f.Var(&u.rebuildRate, "rebuild-rate", "maximum rebuild writes per second on this server; 0: spare device capacity. Data without redundancy is exempt")
	f.Var(&u.scrubRate, "scrub-rate", "bytes per second that 'strake scrub start' reads from each device; does not limit periodic scrubs")
	f.DurationVar(&u.scrubCycle, "scrub-cycle", u.scrubCycle, "period in which each device is scrubbed once; 0: only on 'strake scrub start'")
}

// into copies the flags' values into to. It returns InvalidArgument if they are out of range.
func (u *maintenanceFlags) into(to *chunkd.Upkeep) error {
	if u.scrubRate == 0 || u.scrubCycle < 0 || u.scrubCycle > 0 && u.scrubCycle < time.Minute {
		return errs.New(errs.InvalidArgument, "serve chunks", "a scrub of %s a second in %v", u.scrubRate.String(), u.scrubCycle).
			WithHint("give --scrub-rate at least 1, and --scrub-cycle at least 1m, or 0 for none")
	}
	to.RebuildRate, to.ScrubRate, to.ScrubCycle = int64(u.rebuildRate), int64(u.scrubRate), u.scrubCycle
	if u.scrubCycle == 0 {
		to.ScrubCycle = -1 // never
	}
	return nil
}
