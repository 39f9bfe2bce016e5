package ctl

import (
	"strings"
	"testing"

	"strake/ctl/cli"
)

func TestQoSCommandsWarnOfLikelyMistakes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cell := devTest(t, 2) // in fake time it has no capacity to reserve
		runOK(t, "volume create v --size 1MiB --cell "+cell)
		runOK(t, "tenant create lab --cell "+cell)
		for _, c := range []struct {
			args, warning string
			code          int
		}{
			{"reserve create a --bandwidth 1KiB --tenant lba", "there is no tenant lba", cli.ExitFailed},
			{"reserve create b --bandwidth 1KiB --tenant lab", "", cli.ExitFailed},
			{"reserve create c --bandwidth 1KiB --tenant default", "", cli.ExitFailed},
			{"reserve create d --bandwidth 400", "--bandwidth 400 means 400 bytes a second", cli.ExitFailed},
			{"reserve create e --bandwidth 400B --checkpoint-bandwidth 8", "--checkpoint-bandwidth 8 means 8 bytes a second", cli.ExitFailed},
			{"class set training --reserve 400", "--reserve 400 means 400 bytes a second", cli.ExitFailed},
			{"class set training --limit 400", "--limit 400 means 400 bytes a second", cli.ExitFailed},
			{"class set training --limit 0 --reserve 0", "", 0},
			{"volume set v --limit 400", "--limit 400 means 400 bytes a second", cli.ExitFailed},
			{"volume set v --limit 400000000", "", 0},
			{"class set background --slo 1s --enforce", "no class has a lower weight than background", 0},
			{"class set background --enforce=false", "", 0},
			{"class set checkpoint --slo 1s --enforce", "", 0},
			{"class set inference --slo-size 64", "covers only requests of up to 64 bytes", 0},
			{"class add tiny --slo 1s --slo-size 64", "covers only requests of up to 64 bytes", 0},
			{"class set inference --slo-size 4KiB", "", 0},
			{"class set inference --slo 0", "strake class set inference --slo 5ms --slo-size 4096 --enforce", 0},
			{"class set checkpoint --slo 0 --enforce=false", "", 0},
			{"class set background --slo 0", "", 0},
			{"slo --tenant lba", "tenant lba does not exist or has no volumes", 0},
			{"slo --tenant default", "", 0},
			{"class add idle --weight 1 --slo 1s --enforce", "no class has a lower weight than idle", 0},
		} {
			args := strings.Fields(c.args + " --cell " + cell)
			_, bad, code := run(args...)
			if n := strings.Count(bad, "warning: "); code != c.code || n != min(len(c.warning), 1) || !strings.Contains(bad, c.warning) {
				t.Errorf("%s: exit %d, stderr %q; want exit %d, warning %q", c.args, code, bad, c.code, c.warning)
			}
			if out, bad, _ := run(append(args, "-o", "json")...); strings.Contains(out+bad, "warning: ") {
				t.Errorf("%s: a warning beside JSON: %s%s", c.args, out, bad)
			}
		}
	})
}
