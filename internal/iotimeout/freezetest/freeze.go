// Package freezetest pauses a test's own process, which fake time cannot model.
package freezetest

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"
)

// Freeze stops the whole process for at least d. The test must not be parallel.
func Freeze(t testing.TB, d time.Duration) {
	t.Helper()
	// The second sleep lets the overdue timers fire before the caller goes on.
	script := fmt.Sprintf("kill -STOP %d; sleep %f; kill -CONT %[1]d; sleep 0.02", os.Getpid(), d.Seconds())
	if out, err := exec.Command("sh", "-c", script).CombinedOutput(); err != nil {
		t.Fatalf("pause the process: %v: %s", err, out)
	}
}
