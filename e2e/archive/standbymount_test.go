package archive

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"strake/ctl/bench/localcell"
	"strake/internal/skiptest"
)

// mount mounts a file system until the test ends, and returns the directory and the ID of the mount's process.
func (s *site) mount(name string) (dir string, pid int) {
	s.Helper()
	dir = s.TempDir()
	var result struct{ PID int }
	s.must(json.Unmarshal([]byte(s.run("mount "+name+" "+dir+" -o json", "XDG_CACHE_HOME="+s.TempDir())), &result))
	s.Cleanup(func() { s.must(exec.Command("umount", "--lazy", dir).Run()) })
	return dir, result.PID
}

func TestAMountOfAReplicaKeepsItsStepThroughRestartsAndCrashes(t *testing.T) {
	if _, err := os.Stat("/dev/fuse"); err != nil || os.Geteuid() != 0 {
		skiptest.Missing(t, "mounting needs root and /dev/fuse")
	}
	first := start(t)
	second := first.newNeighbor(localcell.Options{Chunkds: 3})
	first.run("fs create runs --size 64MiB")
	source, _ := first.mount("runs")
	events := []string{"remount", "crash", "promotion"} // Each has a file, which the kernel has not cached before.
	step := func(n string) {
		for _, name := range events {
			first.must(os.WriteFile(filepath.Join(source, name), []byte(n), 0o644))
		}
		first.run("snapshot create runs@" + n)
		first.run("archive create runs@" + n + " " + store)
		second.run("standby create runs --keep 1 --from " + store + " --s3-credentials " + second.credentials)
		second.awaitStep("runs", contains(n))
	}
	step("1")
	dir, pid := second.mount("runs")
	step("2")
	step("3")

	for _, event := range events {
		switch event {
		case "crash":
			second.must(syscall.Kill(pid, syscall.SIGKILL))
		case "promotion":
			second.run("standby promote runs")
			fallthrough
		default:
			second.eventually(fmt.Sprint("remount ", dir), contains("restarted"))
		}
		if got := string(second.readFile(filepath.Join(dir, event))); got != "1" {
			t.Errorf("after the %s, the mount shows step %s", event, got)
		}
	}
}
