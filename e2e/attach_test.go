package e2e

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"strake/client"
	"strake/ctl/bench/localcell"
	"strake/internal/skiptest"
	"strake/node/export/attach"
)

// needLoopDriver skips a test that this process can't attach a loop device for.
func needLoopDriver(t testing.TB) {
	t.Helper()
	if _, err := attach.Local(nil).Driver("loop"); err != nil {
		skiptest.Missing(t, "%v", err)
	}
}

// attached creates a volume with a name that no other test on this machine has, and attaches it.
func attached(t testing.TB, c *localcell.Cluster, size string) (at attach.Attachment) {
	t.Helper()
	name := "test-" + strings.ToLower(rand.Text()[:8])
	strakeExits(t, c, 0, "volume", "create", name, "--size", size)
	t.Cleanup(func() { attach.Local(nil).Detach(context.Background(), name, true) })
	r, err := c.Run(t.Context(), "attach", name, "--driver", "loop", "-o", "json")
	if err != nil || json.Unmarshal([]byte(r.Stdout), &at) != nil {
		t.Fatalf("attach: %v\n%s%s", err, r.Stdout, r.Stderr)
	}
	return at
}

// awaitAttachment waits until an attachment is as wanted.
func awaitAttachment(t *testing.T, c *localcell.Cluster, name, what string, ok func(attach.Attachment) bool) {
	t.Helper()
	if err := c.WaitStatus(t.Context(), what, func(client.CellStatus) bool {
		at, err := attach.Local(nil).Find(name)
		return err == nil && ok(at)
	}); err != nil {
		t.Fatal(err)
	}
}

func mounted(t testing.TB, device string) string {
	t.Helper()
	dir := t.TempDir()
	tool(t, "mount", device, dir)
	t.Cleanup(func() { syscall.Unmount(dir, syscall.MNT_DETACH) })
	return dir
}

func TestFileSystemsOnTheLoopDriverSurviveTwoKilledServers(t *testing.T) {
	needLoopDriver(t)
	needTools(t, "mkfs.ext4", "mkfs.xfs", "mount")
	c := start(t, localcell.Options{Chunkds: 8})
	checks := map[string]string{"ext4": "e2fsck -fn", "xfs": "xfs_repair -n"}
	disks, dirs := map[string]attach.Attachment{}, map[string]string{}
	for kind := range checks {
		disks[kind] = attached(t, c, "320MiB")
		tool(t, "mkfs."+kind, "-q", disks[kind].Link)
		dirs[kind] = mounted(t, disks[kind].Link)
	}
	content := make([]byte, 300_000)
	rand.Read(content)
	const files = 20
	for i := range files {
		if i == 5 || i == 10 {
			if err := c.Chunkds[i/5].Kill(); err != nil {
				t.Fatal(err)
			}
		}
		for _, dir := range dirs {
			f, err := os.OpenFile(filepath.Join(dir, fmt.Sprint(i)), os.O_CREATE|os.O_WRONLY|os.O_SYNC, 0o600)
			if err == nil {
				_, err = f.Write(content[i:])
				f.Close()
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	for kind, at := range disks {
		if out := strakeExits(t, c, 1, "detach", at.Name); !strings.Contains(out, "mounted at "+dirs[kind]) {
			t.Errorf("detach of a mounted device: %s", out)
		}
		tool(t, "umount", dirs[kind])
		strakeExits(t, c, 0, "detach", at.Name)
		strakeExits(t, c, 0, "attach", at.Name, "--driver", "loop")
		tool(t, "sh", "-c", checks[kind]+` "$0"`, at.Link)
		dir := mounted(t, at.Link)
		for i := range files {
			if got, err := os.ReadFile(filepath.Join(dir, fmt.Sprint(i))); err != nil || !bytes.Equal(got, content[i:]) {
				t.Errorf("%s: file %d differs (%v)", kind, i, err)
			}
		}
	}
}

func TestAnAttachedDeviceResizesDiscardsAndReportsADeadDaemon(t *testing.T) {
	needLoopDriver(t)
	needTools(t, "blockdev", "blkdiscard")
	c := start(t, localcell.Options{Chunkds: 2})
	at := attached(t, c, "8MiB")
	if out := strakeExits(t, c, 0, "attach", at.Name); !strings.Contains(out, at.Device) {
		t.Errorf("a repeated attach does not print %s: %s", at.Device, out)
	}
	strakeExits(t, c, 0, "volume", "resize", at.Name, "--size", "16MiB")
	awaitAttachment(t, c, at.Name, "the device has grown", func(a attach.Attachment) bool { return a.Size == 16<<20 })
	if size := tool(t, "blockdev", "--getsize64", at.Link); size != "16777216\n" {
		t.Errorf("the device has %s bytes", size)
	}
	if sectors, err := strconv.Atoi(strings.TrimSpace(tool(t, "blockdev", "--getra", at.Link))); err != nil || sectors < 2048 {
		t.Errorf("the device reads %d sectors ahead, want 1 MiB: %v", sectors, err)
	}
	tool(t, "dd", "if=/dev/urandom", "of="+at.Link, "bs=1M", "seek=12", "count=1", "oflag=direct", "conv=fsync")
	tool(t, "blkdiscard", "-f", at.Link)
	tool(t, "cmp", "-n", "16777216", at.Link, "/dev/zero")

	user, err := os.Open(at.Link)
	if err != nil {
		t.Fatal(err)
	}
	defer user.Close()
	if out := strakeExits(t, c, 1, "detach", at.Device); !strings.Contains(out, fmt.Sprint("process ", os.Getpid())) {
		t.Errorf("detach of an open device: %s", out)
	}
	if err := syscall.Kill(at.PID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	awaitAttachment(t, c, at.Name, "the device has failed", func(a attach.Attachment) bool { return a.State == attach.Failed })
	if exec.Command("dd", "if="+at.Link, "of=/dev/null", "count=1", "iflag=direct").Run() == nil {
		t.Error("a device without its daemon was read")
	}
	for range 2 { // the failure stays until it is acknowledged by a detach
		if out := strakeExits(t, c, 1, "attach", at.Name); !strings.Contains(out, "strake detach "+at.Name) {
			t.Errorf("attach over a failed device in use: %s", out)
		}
	}
	user.Close()
	strakeExits(t, c, 0, "detach", at.Name)
	strakeExits(t, c, 0, "attach", at.Name, "--driver", "loop")
	strakeExits(t, c, 0, "detach", at.Name)
	if _, err := os.Lstat(at.Link); err == nil {
		t.Errorf("%s is still there", at.Link)
	}
}
