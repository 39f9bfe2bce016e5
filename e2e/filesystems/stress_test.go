package filesystems

import (
	"flag"
	"os"
	"testing"

	"strake/e2e/internal/filestress"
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

func TestStressOnALocalDirectory(t *testing.T) {
	dir := t.TempDir()
	must(t, filestress.Run(filestress.Options{Dirs: []string{dir, dir}, Processes: 3, Seed: *stressSeed, Rounds: 3}))
}

func TestStressOnTwoMounts(t *testing.T) {
	dir := mounts(t)
	must(t, filestress.Run(filestress.Options{
		Dirs: []string{dir + "/a", dir + "/b"}, Processes: 3, Seed: *stressSeed, Rounds: 3, Duration: *stressDuration, Only: *stressOnly,
		Progress: func(rounds, calls int) {
			if rounds%30 == 0 {
				t.Logf("%d rounds and %d calls without a fault", rounds, calls)
			}
		},
	}))
}
