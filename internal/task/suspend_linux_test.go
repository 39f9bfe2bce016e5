package task_test

import (
	"os"
	"os/exec"
	"testing"
	"time"

	"strake/internal/skiptest"
	"strake/internal/task"
)

// A time namespace whose boot clock is ahead looks like a machine that has been suspended.
func TestTheLeaseClockCountsASuspension(t *testing.T) {
	if os.Getenv("STRAKE_TEST_SUSPENDED") != "" {
		before := task.Real.Now()
		if ahead := task.Real.LeaseNow().Sub(before); ahead < 23*time.Hour {
			t.Fatalf("after a suspension of a day, the lease clock is %v ahead", ahead)
		}
		return
	}
	suspended := []string{"--user", "--map-root-user", "--time", "--boottime", "86400", "--fork"}
	if out, err := exec.Command("unshare", append(suspended, "true")...).CombinedOutput(); err != nil {
		skiptest.Unsupported(t, skiptest.Kernel, "time namespaces: %v: %s", err, out)
	}
	child := exec.Command("unshare", append(suspended, os.Args[0], "-test.run=^"+t.Name()+"$")...)
	child.Env = append(os.Environ(), "STRAKE_TEST_SUSPENDED=1")
	if out, err := child.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}
