package mount

import (
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"strake/files"
	"strake/files/filestest"
	"strake/files/fusemount"
	"strake/internal/errs"
	"strake/internal/skiptest"
	"strake/proto/filespb"
)

func TestADirectoryShowsAnotherNodesChangeAtOnce(t *testing.T) {
	if _, err := exec.LookPath("python3"); err != nil {
		skiptest.Missing(t, "%v", err)
	}
	// Each script changes a directory on mount a, of which b has just cached the attributes.
	for name, script := range map[string]string{
		"its time by its path": `
for i in range(3):
    os.stat(f"b/d{i}"), os.stat(f"b/d{i}")
    write(f"a/d{i}/new", "")
    check(os.stat(f"b/d{i}").st_mtime_ns, os.stat(f"a/d{i}").st_mtime_ns)`,
		"its time by a descriptor": `
fd = os.open("b/d0", os.O_RDONLY)
for i in range(3):
    os.fstat(fd)
    write(f"a/d0/new{i}", "")
    check(os.fstat(fd).st_mtime_ns, os.stat("a/d0").st_mtime_ns)`,
		"its mode as the working directory": `
top = os.getcwd()
for i in range(3):
    os.chdir(f"{top}/b/d{i}"); os.stat(".")
    os.chmod(f"{top}/a/d{i}", 0o700)
    check(os.stat(".").st_mode & 0o777, 0o700)`,
		"the mode of the top directory": `
os.stat("b")
os.chmod("a", 0o700)
check(os.stat("b").st_mode & 0o777, 0o700)`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir, cell := t.TempDir(), filestest.New(t, 64<<20)
			defer mountOn(t, cell, dir+"/a", 0)()
			defer mountOn(t, cell, dir+"/b", 0)()
			for _, name := range []string{"d0", "d1", "d2"} {
				must(t, os.Mkdir(dir+"/b/"+name, 0o755)) // A node gets leases on what only it has changed.
			}
			if out, err := exec.Command("python3", "-c", prelude+script, dir).CombinedOutput(); err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
		})
	}
}

func TestRightsThatWereRememberedDuringAnOutageOpenNothing(t *testing.T) {
	for name, script := range map[string]string{"a file": "read line </proc/self/fd/3/secret", "the listing": "exec </proc/self/fd/3"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir, cell := t.TempDir(), filestest.New(t, 64<<20)
			defer mountWith(t, cell, dir, Options{Options: fusemount.Options{AllowOther: true}})()
			must(t, os.WriteFile(dir+"/secret", nil, 0o644))
			top, err := os.Open(dir)
			must(t, err)
			defer top.Close()
			other := openNode(t, cell)
			defer other.Close(t.Context())
			_, err = other.SetAttr(t.Context(), &filespb.SetAttr{Inode: files.RootInode, Mode: new(uint32(0o700))})
			must(t, err)

			// The name server answers again only after the mount has given up its first request for the attributes.
			var first atomic.Pointer[time.Time]
			cell.SetFaults(filestest.Faults{Call: func(r *filespb.Request, deliver func() (*filespb.Reply, error)) (*filespb.Reply, error) {
				if r.GetGetAttr() != nil {
					first.CompareAndSwap(nil, new(time.Now()))
					if time.Since(*first.Load()) < statTimeout {
						return nil, errs.New(errs.Unavailable, "", "the node is cut off")
					}
				}
				return deliver()
			}})
			user := exec.Command("/bin/sh", "-c", script)
			user.ExtraFiles, user.Dir = []*os.File{top}, "/"
			user.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 61001, Gid: 61001}}
			user.Env = []string{"LC_ALL=C"}
			if out, _ := user.CombinedOutput(); !strings.Contains(string(out), "Permission denied") {
				t.Errorf("another user has got %q", out)
			}
		})
	}
}
