package filesystems

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"strake/ctl/bench/localcell"
	"strake/e2e/testcell"
	"strake/internal/skiptest"
)

var troubleBinary = flag.String("stress.strake", "", "the command whose mounts the stress test kills and pauses")

// mountProcesses implements filestress.Mounts.
type mountProcesses struct {
	dirs []string
	pids []int
}

func (m *mountProcesses) Kill(node int) error {
	children, err := exec.Command("pgrep", "-P", strconv.Itoa(m.pids[node])).Output()
	if err != nil {
		return fmt.Errorf("find the standby: %w", err)
	}
	standby, err := strconv.Atoi(strings.TrimSpace(string(children)))
	if err != nil {
		return err
	}
	if err := unix.Kill(m.pids[node], unix.SIGKILL); err != nil {
		return err
	}
	m.pids[node] = standby
	if err := unix.Access(m.dirs[node]+"/missing", unix.F_OK); err != unix.ENOENT {
		return fmt.Errorf("the first lookup after a kill returns %v", err)
	}
	return nil
}

func (m *mountProcesses) Pause(node int, d time.Duration) error {
	if err := unix.Kill(m.pids[node], unix.SIGSTOP); err != nil {
		return err
	}
	time.Sleep(d)
	return unix.Kill(m.pids[node], unix.SIGCONT)
}

func (m *mountProcesses) mount(t *testing.T, c *localcell.Cluster, flags ...string) {
	dir := t.TempDir()
	var mounted struct{ PID int }
	must(t, json.Unmarshal(runStrake(t, c, append([]string{"mount", "fs", dir, "--direct", "-o", "json"}, flags...)...), &mounted))
	node := len(m.dirs)
	m.dirs, m.pids = append(m.dirs, dir), append(m.pids, mounted.PID)
	t.Cleanup(func() {
		defer unix.Unmount(dir, unix.MNT_DETACH) // Its processes may both have ended.
		process, err := unix.PidfdOpen(m.pids[node], 0)
		must(t, err)
		defer unix.Close(process)
		must(t, unix.Kill(m.pids[node], unix.SIGTERM))
		for err = unix.EINTR; err == unix.EINTR; {
			_, err = unix.Poll([]unix.PollFd{{Fd: int32(process), Events: unix.POLLIN}}, -1)
		}
	})
}

func runStrake(t *testing.T, c *localcell.Cluster, args ...string) []byte {
	result, err := c.Run(t.Context(), args...)
	if err != nil || result.Code != 0 {
		t.Fatalf("strake %v: %v\n%s", args, err, result.Stderr)
	}
	return []byte(result.Stdout)
}

// showLogsOnFailure must precede the mounts.
func showLogsOnFailure(t *testing.T) {
	cache := t.TempDir()
	t.Setenv("XDG_CACHE_HOME", cache)
	t.Cleanup(func() {
		_ = filepath.WalkDir(cache, func(path string, _ os.DirEntry, _ error) error {
			if log, err := os.ReadFile(path); err == nil && t.Failed() {
				t.Logf("%s ends with:\n%s", path, log[max(0, len(log)-4096):])
			}
			return nil
		})
	})
}

func TestTroublesUnderStress(t *testing.T) {
	if *troubleBinary == "" {
		skiptest.RunBy(t, "stress-mounts")
	}
	needFUSE(t)
	c := testcell.New(t, localcell.Options{Binary: *troubleBinary, Chunkds: 3})
	runStrake(t, c, "fs", "create", "fs", "--size", "1GiB", "--k", "2", "--m", "1")
	showLogsOnFailure(t)
	m := &mountProcesses{}
	m.mount(t, c)
	m.mount(t, c, "--cache-names", "1m")
	o := stressOptions(t, m.dirs...)
	o.CachingNames, o.Mounts = []int{1}, m
	stress(t, o)
}
