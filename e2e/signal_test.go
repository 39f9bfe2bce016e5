package e2e

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"strake/ctl/bench/localcell"
	"strake/internal/skiptest"
)

// blockedIn reports whether a thread of the process waits in a kernel function of that name.
func blockedIn(p *localcell.Process, function string) bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/wchan", p.Pid()))
	for _, path := range threads {
		if b, _ := os.ReadFile(path); strings.Contains(string(b), function) {
			return true
		}
	}
	return false
}

// TestASignalStopsACommandThatIsBlockedInTheKernel covers calls that no context interrupts.
func TestASignalStopsACommandThatIsBlockedInTheKernel(t *testing.T) {
	if _, err := os.Stat("/proc/self/wchan"); err != nil {
		skiptest.Missing(t, "%v", err)
	}
	c := start(t, localcell.Options{Chunkds: 2})
	dir := t.TempDir()
	file, fifo := filepath.Join(dir, "file"), filepath.Join(dir, "fifo")
	content := make([]byte, 1<<20)
	rand.Read(content)
	check(t, os.WriteFile(file, content, 0o644))
	check(t, unix.Mkfifo(fifo, 0o600))
	strake(t, c, 0, "volume", "import", "v", file, "--create")
	for i, line := range []string{
		"volume import v " + fifo, "volume export v " + fifo, "meta backup " + fifo, "volume ls --config " + fifo,
		"meta restore " + fifo + " --advertise 127.0.0.1:1 --dir " + filepath.Join(dir, "meta"),
	} {
		p, err := c.Spawn(fmt.Sprint("blocked", i), localcell.Program{Args: strings.Fields(line)})
		check(t, err)
		eventually(t, line+" waits for the FIFO's other end", 60*time.Second, func() bool {
			return blockedIn(p, "wait_for_partner") || blockedIn(p, "fifo_open")
		})
		if code, err := p.Interrupt(60 * time.Second); err != nil || code != 1 {
			t.Errorf("%s: exit %d, %v\n%s", line, code, err, p.Tail(5))
		}
	}
}
