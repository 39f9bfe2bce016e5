package ctl

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTheTenantFlagChoosesWhoseNameIsMeant(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, dir := newUpkeepCell(t, 2), t.TempDir()
		must(t, os.WriteFile(filepath.Join(dir, "f"), []byte("data"), 0o644))
		c.says("volume create v --size 1MiB", 0)
		c.says("snapshot create v@s", 0)
		for _, step := range []struct {
			line string
			code int
			want string
		}{
			{"volume create v --size 1MiB", 0, "lab/v"},
			{"volume set v --emergency-reserve 1h", 0, "lab/v"},
			{"volume resize v --size 4KiB", 1, "resize volume lab/v"},
			{"snapshot create v@s", 0, "lab/v@s"},
			{"snapshot rollback v@s", 1, "lab/v@s"},
			{"volume clone v@s w", 0, "lab/w"},
			{"dataset import d@1 " + dir, 0, "lab/d@1"},
			{"dataset rm d@1 --yes", 0, "lab/d@1"},
			{"checkpoint rm run", 1, "lab/run"},
			{"snapshot rm v@s --yes", 0, "removed lab/v@s"},
			{"volume rm v", 1, "remove volume lab/v"},
			{"volume rm v --yes", 0, "removed lab/v"},
		} {
			c.says(step.line+" --tenant lab", step.code, step.want)
		}
		c.says("volume rm v --yes --tenant=", 2, "tenant name is empty")
		c.says("volume show v@s", 0)
		c.says("--tenant lab volume ls", 0, "lab/w", "!\nv ")
	})
}

func TestABrokenConfigurationDoesNotStopADetach(t *testing.T) {
	file := filepath.Join(t.TempDir(), "strake.toml")
	must(t, os.WriteFile(file, []byte("cell = "), 0o644))
	if _, bad, _ := run("detach", "never-attached", "--tenant", "lab", "--config", file); !strings.Contains(bad, "lab/never-attached") {
		t.Errorf("got %s", bad)
	}
}
