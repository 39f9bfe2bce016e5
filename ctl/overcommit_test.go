package ctl

import (
	"os"
	"strings"
	"testing"
)

func TestOvercommitAllowsASizeBeyondTheCell(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cell := devTest(t, 2)
		for _, line := range []string{"volume create v --size 100PiB", "volume resize v --size 200PiB"} {
			refusedAll(t, cell, []refusal{{line, "no-space", "--overcommit"}})
			out, bad, code := run(append(strings.Fields(line), "--overcommit", "--cell", cell)...)
			if code != 0 || !strings.Contains(out, "00.0 PiB") {
				t.Fatalf("%s --overcommit: exit %d, %s%s", line, code, out, bad)
			}
		}
	})
}

func TestAnImportWithoutSpaceGivesNoAdviceForFileSystems(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, file := newUpkeepCell(t, 3), t.TempDir()+"/in"
		must(t, os.WriteFile(file, []byte(strings.Repeat("x", 32<<20)), 0o644))
		c.says("tenant create lab --quota-stored 8MiB", 0)
		c.says("volume import lab/v "+file+" --create", 1, "--quota-stored", "!--emergency-reserve")
	})
}

func TestOvercommitIsNotAdvisedWhereItCannotHelp(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newUpkeepCell(t, 3)
		c.says("tenant create small --quota-bytes 1GiB", 0)
		c.says("volume create small/v --size 2GiB", 1, "--quota-bytes", "!--overcommit")
		c.says("fs create small/fs --size 2GiB", 1, "--quota-bytes", "!--overcommit")
		c.says("tenant create stored --quota-stored 8MiB", 0)
		c.says("volume create stored/v --size 64MiB --reserve-space", 1, "--quota-stored", "!--overcommit")
		c.says("volume create reserved --size 1MiB --reserve-space", 0)
		c.says("volume resize reserved --size 100PiB --overcommit", 1, "--reserve-space=false", "!--overcommit")
	})
}
