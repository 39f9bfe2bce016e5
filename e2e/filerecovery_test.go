package e2e

import (
	"bytes"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/ctl/bench/localcell"
	"strake/internal/skiptest"
)

// manualBlocks returns the shell blocks of a section of the guide to salvaging.
func manualBlocks(t *testing.T, heading string, want int) (blocks []string) {
	page, err := os.ReadFile("../docs/guides/salvage.md")
	check(t, err)
	_, section, _ := strings.Cut(string(page), "## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, m := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, m[1])
	}
	if len(blocks) != want {
		t.Fatalf("the manual has %d blocks of commands under %q, and the test knows %d", len(blocks), heading, want)
	}
	return blocks
}

// corruptAll damages every copy of some bytes in the shards of a cell whose volumes are mirrored.
func corruptAll(t *testing.T, c *localcell.Cluster, what []byte) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(c.Dir(), "chunkd-*", "shards", "*"))
	check(t, err)
	copies := 0
	for _, path := range paths {
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		if os.IsNotExist(err) { // garbage collection has just deleted it
			continue
		}
		check(t, err)
		content := make([]byte, 4<<20)
		n, _ := f.ReadAt(content, 0) // most shards are shorter
		for at := bytes.Index(content[:n], what); at >= 0; at = bytes.Index(content[:n], what) {
			content[at]++
			_, err = f.WriteAt(content[at:at+1], int64(at))
			check(t, err)
			copies++
		}
		check(t, f.Close())
	}
	if copies < 2 {
		t.Fatalf("the shards have %d copies of %q", copies, what)
	}
}

// An administrator types the manual's commands. Its directory stands in for /mnt.
type administrator struct {
	t    *testing.T
	cell *localcell.Cluster
	dir  string
}

// shell runs a script, and checks its exit code and that its output has some words and names no hidden volume.
func (admin administrator) shell(code int, says, script string) {
	t, dir := admin.t, admin.dir
	t.Helper()
	script = strings.NewReplacer("/mnt/", dir+"/", "50TiB", "64MiB").Replace(script)
	cmd := exec.CommandContext(t.Context(), "bash", "-euc", `strake() { "$0" "$@"; }`+"\n"+script, binary(t))
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "STRAKE_CELL="+admin.cell.Cell, "XDG_CACHE_HOME="+dir)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), says) || strings.Contains(string(out), "fs-data") {
		t.Fatalf("%s\n%v, want exit %d and %q:\n%s", script, err, code, says, out)
	}
}

// awaitUnmounted waits until no node has a file system mounted.
func (admin administrator) awaitUnmounted(name string) {
	eventually(admin.t, "the mounts have ended", time.Minute, func() bool {
		r, err := admin.cell.Run(admin.t.Context(), "fs", "show", name, "-o", "json")
		return err == nil && strings.Contains(r.Stdout, `"node_list": []`)
	})
}

// TestTheManualRecoversAFileSystem runs the commands of docs/guides/salvage.md after a metadata restore and a lost file,
// and then after the loss of a block of the index.
func TestTheManualRecoversAFileSystem(t *testing.T) {
	if _, err := os.Stat("/dev/fuse"); err != nil || os.Geteuid() != 0 {
		skiptest.Missing(t, "it needs /dev/fuse and root")
	}
	c, dir := start(t, localcell.Options{Chunkds: 2}), t.TempDir()
	t.Cleanup(func() {
		for _, name := range []string{"runs", "kv", "old", "rescued"} {
			_ = exec.Command("umount", "-l", filepath.Join(dir, name)).Run() // most are not mounted
		}
	})
	admin := administrator{t, c, dir}
	checkpoint := make([]byte, 1<<20)
	rand.NewChaCha8([32]byte{1}).Read(checkpoint)
	check(t, os.WriteFile(filepath.Join(dir, "checkpoint"), checkpoint, 0o644))
	admin.shell(0, "/llama/log", `strake fs create runs --size 64MiB --k 1 --m 1; strake mount runs /mnt/runs; mkdir /mnt/runs/llama
		cp checkpoint /mnt/runs/llama/step-100.pt; seq 100000 > kept; cp kept /mnt/runs/llama/kept
		strake fs show runs 3> /mnt/runs/llama/log; umount /mnt/runs`)
	admin.shell(0, "", "strake fs create kv --cache --size 64MiB --k 1 --m 1; strake mount kv /mnt/kv; cp checkpoint /mnt/kv/object; umount /mnt/kv")
	admin.awaitUnmounted("runs")
	admin.awaitUnmounted("kv")
	admin.shell(0, "(data of runs)", "strake events") // A restore forgets these events.

	m := c.Metas[0]
	admin.shell(0, "wrote", "strake meta backup cell.meta")
	check(t, m.Kill())
	check(t, os.RemoveAll(filepath.Join(c.Dir(), m.Name)))
	admin.shell(0, "restored cell", "strake meta restore cell.meta --yes --advertise "+m.Addr+" --dir "+filepath.Join(c.Dir(), m.Name))
	corruptAll(t, c, checkpoint[500_000:500_032])
	check(t, m.Restart())
	check(t, c.WaitStatus(t.Context(), "joined by all", func(s client.CellStatus) bool { return s.ServersUp == 2 }))
	steps := manualBlocks(t, "Check a file system", 3)
	admin.shell(1, `"/llama/step-100.pt"`, "strake fs check runs --data")
	eventually(t, "the status names the file system", time.Minute, func() bool {
		r, err := c.Run(t.Context(), "status")
		return err == nil && strings.Contains(r.Stdout, "strake fs check runs")
	})
	const unchecked = "file system runs may have lost files, and has passed no check"
	admin.shell(1, `"/llama/step-100.pt"`, steps[0])
	admin.shell(0, unchecked, "strake status || true")
	admin.shell(0, unchecked, "strake explain volume runs || true")
	admin.shell(0, "", steps[1])
	admin.shell(0, "0 problems", steps[2])
	admin.shell(1, "", "strake status | grep '"+unchecked+"'")

	admin.shell(1, `"/object"`, "strake fs check kv --data")
	eventually(t, "a repair evicts the cache's lost file", time.Minute, func() bool {
		r, err := c.Run(t.Context(), "fs", "repair", "kv")
		return err == nil && strings.Contains(r.Stdout, "evicted 1 lost file")
	})
	admin.shell(0, "0 problems", "strake fs check kv --data")
	admin.shell(0, "a cache has no snapshots", "strake snapshot ls kv")
	admin.shell(0, "a file system has no tags", "strake tag ls runs")
	admin.shell(1, "the name belongs to a file system", "strake volume create runs --size 1MiB")
	admin.shell(1, "no recovery of its index is blocked", "strake volume recover runs --accept-loss-after 0")
	admin.shell(1, "it is a file system", "strake volume export runs copy.img --salvage")
	admin.shell(0, "shard-lost", "strake events")
	admin.shell(0, "", "strake fs rm kv --now --force --yes")

	admin.loseAnIndexBlockAndSalvage()
}

// loseAnIndexBlockAndSalvage damages the index of the mounted file system "runs", and runs the manual's steps for that.
func (admin administrator) loseAnIndexBlockAndSalvage() {
	t, c := admin.t, admin.cell
	admin.shell(0, "wrote", `ln -s the-lost-target /mnt/runs/link; cp kept /mnt/runs/later; umount /mnt/runs
		strake meta backup cell.meta --force # which moves the index's blocks into the shards' files`)
	admin.awaitUnmounted("runs")
	for _, s := range c.Chunkds {
		check(t, s.Kill())
	}
	corruptAll(t, c, []byte("the-lost-target"))
	for _, s := range c.Chunkds {
		check(t, s.Restart())
	}
	admin.shell(1, "runs DIR --salvage", "strake mount runs /mnt/runs")
	admin.shell(1, "1 block of the index cannot be read", "strake fs check runs")
	salvage := manualBlocks(t, "Salvage a file system", 1)[0]
	// A mount ends its session just after umount returns, which a person who types does not notice.
	admin.shell(0, "", strings.Replace(salvage, "strake volume rename", `until strake fs show rescued -o json | grep -q 'node_list": \[\]'; do sleep 0.1; done; strake volume rename`, 1))
	admin.shell(0, "", "strake mount runs /mnt/runs; cmp kept /mnt/runs/llama/kept; cmp kept /mnt/runs/later; umount /mnt/runs")
}
