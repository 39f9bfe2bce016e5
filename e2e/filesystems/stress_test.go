package filesystems

import (
	"flag"
	"os"
	"testing"

	"strake/e2e/filestress"
)

var (
	stressSeed     = flag.Uint64("stress.seed", 1, "the seed of the stress test")
	stressDuration = flag.Duration("stress.duration", 0, "how long the stress test runs on mounts; by default, three rounds")
	stressOnly     = flag.String("stress.only", "", "run only the scenes of the stress test whose names contain this")
)

func TestMain(m *testing.M) {
	if !filestress.WorkIfAsked() {
		os.Exit(m.Run())
	}
}

func stress(t *testing.T, o filestress.Options) {
	totals, err := filestress.Run(o)
	t.Log(totals)
	must(t, err)
}

func TestStressOnALocalDirectory(t *testing.T) {
	dir := t.TempDir()
	stress(t, filestress.Options{Dirs: []string{dir, dir}, Processes: 3, Seed: *stressSeed, Rounds: 3})
}

func TestStressOnTwoMounts(t *testing.T) {
	dir := mounts(t)
	stress(t, stressOptions(t, dir+"/a", dir+"/b"))
}

// stressOptions returns those that the flags ask for.
func stressOptions(t *testing.T, dirs ...string) filestress.Options {
	return filestress.Options{
		Dirs: dirs, Processes: 3, Seed: *stressSeed, Rounds: 3, Duration: *stressDuration, Only: *stressOnly,
		Progress: func(totals filestress.Totals) {
			if totals.Rounds%30 == 0 {
				t.Log(totals)
			}
		},
	}
}
