package filesystems

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/posixtest"
	"golang.org/x/sys/unix"

	"strake/client"
	"strake/client/filesys"
	"strake/e2e/inprocess"
	"strake/internal/skiptest"
)

// mounts returns a directory with two mounts of one file system, a and b.
func mounts(t *testing.T) string { return mountsOf(t, client.FileSystemOptions{Size: 1 << 30}) }

func needFUSE(t *testing.T) {
	if _, err := exec.LookPath("fusermount3"); err != nil && os.Getuid() != 0 || unix.Access("/dev/fuse", unix.W_OK) != nil {
		skiptest.Missing(t, "it needs /dev/fuse, and root or fusermount3")
	}
}

func mountsOf(t *testing.T, o client.FileSystemOptions) string { return mountsCaching(t, o, 0) }

// mountsCaching is mountsOf with mounts that cache names for some time.
func mountsCaching(t *testing.T, o client.FileSystemOptions, names time.Duration) string {
	needFUSE(t)
	c, dir := inprocess.Start(t, inprocess.Options{Chunkds: 3, Direct: true}), t.TempDir()
	_, err := c.Dial().CreateFileSystem(t.Context(), "fs", o)
	must(t, err)
	mountTwice(t, c, dir, names)
	return dir
}

// mountTwice mounts the file system "fs" on a and b in a directory, until the test ends.
func mountTwice(t *testing.T, c *inprocess.Cell, dir string, names time.Duration) {
	for _, name := range []string{"a", "b"} {
		problems := slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}) // They explain an EIO.
		fs, err := filesys.Open(t.Context(), c.Dial(), "fs", filesys.Options{Logger: slog.New(problems).With("test", t.Name(), "mount", name)})
		must(t, err)
		m, err := fs.Mount(filepath.Join(dir, name), filesys.MountOptions{AllowOther: os.Getuid() == 0, CacheNames: names})
		must(t, err)
		t.Cleanup(func() {
			must(t, m.Unmount())
			<-m.Done()
			must(t, fs.Close(context.Background()))
		})
	}
}

// notOffered lists the tests of go-fuse that need what a file system does not have.
var notOffered = map[string]string{
	"Tmpfile":             "O_TMPFILE",
	"FcntlFlockLocksFile": "a process that conflicts with its own POSIX lock, which it does not on ext4 either",
}

func TestPOSIX(t *testing.T) { testPOSIX(t, mounts(t)) }

func TestPOSIXWithCachedNames(t *testing.T) {
	testPOSIX(t, mountsCaching(t, client.FileSystemOptions{Size: 1 << 30}, time.Hour))
}

func testPOSIX(t *testing.T, dir string) {
	for _, name := range slices.Sorted(maps.Keys(posixtest.All)) {
		if notOffered[name] == "" {
			t.Run(name, func(t *testing.T) {
				if name == "OpenSymlinkRace" {
					skiptest.Long(t, "it repeats a race many times")
				}
				must(t, os.Mkdir(filepath.Join(dir, "a", name), 0o777))
				posixtest.All[name](t, filepath.Join(dir, "a", name))
			})
		}
	}
}

func TestRealProgramsWriteOnOneNodeAndReadOnAnother(t *testing.T) {
	dir := mounts(t)
	source, err := filepath.Abs("../../docs")
	must(t, err)
	for name, script := range map[string]string{
		"tar":   `mkdir a/t; tar c -C $S . | tar x -C a/t; diff -r $S b/t; test $(stat -c %Y $S/guides/qos.md) = $(stat -c %Y b/t/guides/qos.md)`,
		"rsync": `rsync -a $S/ a/r; echo x >> b/r/guides/qos.md; rsync -a --inplace $S/ a/r; diff -r $S b/r; test -z "$(rsync -ai $S/ b/r)"`,
		"git": `export GIT_CONFIG_GLOBAL=/dev/null; git init -q a/g; cp $S/guides/a*.md a/g; git -C a/g add .; git -C b/g -c user.name=n -c user.email=e commit -qm m
			git -C a/g gc -q; git -C b/g fsck; test -z "$(git -C a/g status --porcelain)"`,
		"no cached absence":      `test ! -e b/new; echo 1 > a/new; test $(cat b/new) = 1; echo 2 > a/new; test $(cat b/new) = 2; rm a/new; test ! -e b/new`,
		"a renamed directory":    `mkdir a/c a/tmp; echo 1 > a/c/f; echo 2 > a/tmp/f; cat b/c/f; mv a/c a/old; mv a/tmp a/c; test $(cat b/c/f) = 2`,
		"appends":                `for i in 1 2 3; do echo a$i >> a/log; echo b$i >> b/log; done; test "$(xargs < a/log)" = "a1 b1 a2 b2 a3 b3"`,
		"the same size and time": `echo 1 > a/same; touch -d @5 a/same; cat b/same; echo 2 > a/same; touch -d @5 a/same; test $(cat b/same) = 2`,
		"direct and sparse": `head -c 9M /dev/urandom > src; dd if=src of=a/big bs=1M seek=100 oflag=direct; dd if=b/big bs=1M skip=100 iflag=direct | cmp - src
			test $(du -m b/big | cut -f1) = 9; cmp -n 100M b/big /dev/zero; cmp -i 100M:0 b/big src`,
		"maps": `python3 -c 'import mmap, os
f = os.open("a/map", os.O_RDWR | os.O_CREAT); os.ftruncate(f, 1 << 20); m = mmap.mmap(f, 0); m[5000:5002] = b"ok"; m.flush()
m = mmap.mmap(os.open("b/map", os.O_RDONLY), 0, access=mmap.ACCESS_COPY); assert m[4999:5003] == b"\0ok\0"'`,
		"two removals of one tree":    `mkdir -p a/tree/{1..20}/d; rm -rf a/tree & rm -rf b/tree; wait $!; test ! -e a/tree`,
		"a removed working directory": `mkdir a/cwd; cd b/cwd; rmdir "$0/a/cwd"; test $(stat --cached=never -c %h .) = 0; test -z "$(ls)"`,
		"no inherited device":         `ls -l /proc/$$/fd > fds; if grep /dev/fuse fds; then exit 1; fi`,
		"a pipe":                      `mkfifo a/pipe; test -p b/pipe; echo through > a/pipe & test $(cat a/pipe) = through`,
		"not offered":                 `if mknod a/null c 1 3; then exit 1; fi`,
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := exec.LookPath("rsync"); err != nil && name == "rsync" {
				skiptest.Missing(t, "it needs rsync")
			}
			cmd := exec.Command("bash", "-c", `set -euxo pipefail; cd "$0"; S=$1; `+script, dir, source) // a fork may not touch this process's mount
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
		})
	}
}

func TestAFileThatIsReplacedByRenamesCanAlwaysBeRead(t *testing.T) {
	dir := mounts(t)
	replace := func(i int) {
		if err := os.WriteFile(dir+"/a/tmp", pattern(uint64(i), 10), 0o644); err != nil || os.Rename(dir+"/a/tmp", dir+"/a/latest") != nil {
			t.Error(err)
		}
	}
	replace(0)
	var writer sync.WaitGroup
	defer writer.Wait()
	writer.Go(func() {
		for i := range 100 {
			replace(i)
		}
	})
	for range 300 {
		if data, err := os.ReadFile(dir + "/b/latest"); err != nil || len(data) != 10 {
			t.Fatal(data, err)
		}
	}
}

func TestNodesThatCreateOneFileAtOnceAllSucceed(t *testing.T) {
	dir := mounts(t)
	for _, name := range []string{"1", "2", "3", "4", "5"} {
		var nodes sync.WaitGroup
		for _, node := range []string{"/a/", "/b/"} {
			nodes.Go(func() {
				if err := os.MkdirAll(dir+node+name, 0o755); err != nil {
					t.Error(err)
				}
				if err := os.WriteFile(dir+node+name+"/config", []byte(node), 0o644); err != nil && err.(*os.PathError).Err != syscall.EBUSY {
					t.Error(err)
				}
			})
		}
		nodes.Wait()
		if data, err := os.ReadFile(dir + "/a/" + name + "/config"); err != nil || string(data) != "/a/" && string(data) != "/b/" {
			t.Fatalf("%q, %v", data, err)
		}
	}
}

func TestAnotherUsersWriteClearsTheSetUserIDBit(t *testing.T) {
	if os.Getuid() != 0 {
		skiptest.Missing(t, "it needs root")
	}
	dir := mountsOf(t, client.FileSystemOptions{Size: 1 << 30})
	must(t, errors.Join(os.Chmod(dir, 0o755), os.Chmod(filepath.Dir(dir), 0o755)))
	for name, script := range map[string]string{"appended": `echo >> "$0"`, "emptied": `: > "$0"`, "changed": `echo 1<> "$0"`} {
		path := dir + "/a/" + name
		must(t, errors.Join(os.WriteFile(path, []byte("program"), 0o777), unix.Chmod(path, 0o6777)))
		cmd := exec.Command("sh", "-c", script, path)
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 1002, Gid: 1002}}
		must(t, cmd.Run())
		var st unix.Stat_t
		if must(t, unix.Stat(dir+"/b/"+name, &st)); st.Mode&0o7777 != 0o777 {
			t.Errorf("the file that was %s has mode %o", name, st.Mode&0o7777)
		}
	}
}

func TestAMountedCacheNeverMixesTwoVersions(t *testing.T) {
	dir, old := mountsOf(t, client.FileSystemOptions{Size: 1 << 30, Cache: true}), pattern(1, 4*mib)
	for _, reader := range []string{"/a/", "/b/"} {
		must(t, os.WriteFile(dir+"/a/object", old, 0o600))
		f, err := os.Open(dir + reader + "object")
		must(t, err)
		head := make([]byte, mib)
		_, err = io.ReadFull(f, head)
		must(t, errors.Join(err, os.WriteFile(dir+"/a/object", pattern(2, 2*mib), 0o666)))
		now, err := os.ReadFile(dir + reader + "object")
		must(t, err)
		rest, err := io.ReadAll(f)
		must(t, errors.Join(err, f.Close()))
		if !bytes.Equal(append(head, rest...), old) || !bytes.Equal(now, pattern(2, 2*mib)) {
			t.Errorf("%s: the open file has %d bytes, and the new one %d, or they are mixed", reader, mib+len(rest), len(now))
		}
		if info, err := os.Stat(dir + "/b/object"); err != nil || info.Mode() != 0o600 {
			t.Error(info, err)
		}
	}
}

// The kernel closes the file while it holds a lock of the process, for which some files in /proc wait.
func TestAProcessCanExecWithAFileOpenForWriting(t *testing.T) {
	const script = `import os, sys
os.write(os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC), b"data")
os.execvp("true", ["true"])`
	python(t)
	for _, cache := range []bool{false, true} {
		dir := mountsOf(t, client.FileSystemOptions{Size: 1 << 30, Cache: cache})
		if out, err := exec.Command("python3", "-c", script, dir+"/a/file").CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		if got, err := os.ReadFile(dir + "/a/file"); string(got) != "data" {
			t.Errorf("cache %v: read %q, %v", cache, got, err)
		}
	}
}

func TestRealProgramsCopyLinksAndAttributes(t *testing.T) {
	skiptest.Long(t, "it starts many programs")
	const script = `
		set -euxo pipefail; cd "$0"
		describe() {
			(cd $1; find . ! -type d -printf '%p %y %n %m %s\n' | sort; find . -samefile file | sort
			python3 -c 'import os; print([(p, n, os.getxattr(p, n)) for p in ("dir", "file") for n in os.listxattr(p)])')
		}
		mkdir -p a/tree/dir; echo data > a/tree/file; ln a/tree/file a/tree/dir/link; ln b/tree/file b/tree/third; mkfifo a/tree/pipe
		python3 -c 'import os; os.setxattr("a/tree/file", "user.a", b"\0\1"); os.setxattr("b/tree/dir", "user.empty", b"")'
		want=$(describe a/tree)
		grep -q './file f 3 ' <<< "$want"; grep -q user.a <<< "$want"; grep -q user.empty <<< "$want"

		cp -a b/tree b/cp
		mkdir b/tar; tar c --xattrs -C a/tree . | tar x --xattrs -C b/tar
		rsync -aHX a/tree/ b/rsync
		for copy in cp tar rsync; do test "$(describe a/$copy)" = "$want"; done

		echo more >> b/tree/third; rm a/tree/file
		test "$(stat -c '%h %s' a/tree/dir/link)" = "2 10"

		export GIT_CONFIG_GLOBAL=/dev/null
		git init -q a/origin; git -C a/origin -c user.name=n -c user.email=e commit -q --allow-empty -m m
		git clone -q --local b/origin b/clone; git -C a/clone fsck
		test -z "$(find a/clone/.git/objects -type f -links 1)"`
	if _, err := exec.LookPath("rsync"); err != nil {
		skiptest.Missing(t, "it needs rsync")
	}
	python(t)
	if out, err := exec.Command("bash", "-c", script, mounts(t)).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
