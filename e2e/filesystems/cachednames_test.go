package filesystems

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"strake/client"
	"strake/client/filesys"
	"strake/e2e/inprocess"
	"strake/files/mount"
	"strake/internal/skiptest"
	"strake/proto/filespb"
)

// shell runs a script in a directory. The script changes to it, because a fork may not touch this process's mount.
func shell(t *testing.T, dir, script string) {
	t.Helper()
	if out, err := exec.Command("bash", "-c", `set -euxo pipefail; cd "$0"; `+script, dir).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// count counts the mount's calls from now on, of those that match.
func (r *rig) count(match func(*filespb.Request) bool) *atomic.Int64 {
	calls := new(atomic.Int64)
	r.beforeEachCall(func(request *filespb.Request) error {
		if match(request) {
			calls.Add(1)
		}
		return nil
	})
	return calls
}

func TestAnOpenSeesClosedFilesThroughCachedNames(t *testing.T) {
	dir := mountsCaching(t, client.FileSystemOptions{Size: 1 << 30}, time.Hour)
	const cache = `echo first > a/f; ls -l b/; cat b/f b/f; `
	for name, script := range map[string]string{
		"longer":                 `echo much longer > a/f; test "$(cat b/f)" = "much longer"`,
		"shorter":                `echo 2 > a/f; test $(cat b/f) = 2; test $(stat -c %s b/f) = 2`,
		"the same size and time": `touch -r a/f time; echo other > a/f; touch -r time a/f; test $(cat b/f) = other`,
		"replaced":               `echo next > a/new; mv a/new a/f; test $(cat b/f) = next`,
		"rotated":                `mv a/f a/f.1; echo next > a/f; test $(cat b/f) = next`,
		"removed":                `rm a/f; if cat b/f; then exit 1; fi; test ! -e b/f`,
		"removed and created":    `rm a/f; echo mine >> b/f; test $(cat a/f) = mine`,
		"appended in turn":       `for i in 1 2; do echo a$i >> a/f; echo b$i >> b/f; done; test "$(xargs < a/f)" = "first a1 b1 a2 b2"`,
		"under another name":     `ln a/f a/g; cat b/g b/g b/f; echo much longer > a/f; test "$(cat b/g)" = "much longer"`,
		"through a descriptor":   `exec 3< b/f; mv a/f a/g; echo more >> a/g; test "$(xargs < /proc/self/fd/3)" = "first more"`,
		"no cached absence":      `test ! -e b/new; test ! -e b/new; touch a/new; test -e b/new`,
		"a new link":             `echo next > a/g; ln -s f a/latest; ls -l b/; cat b/latest b/latest; ln -sfn g a/latest; test $(cat b/latest) = next`,
		"an extended attribute":  `python3 -c 'import os; os.setxattr("a/f", "user.a", b"1"); assert os.listxattr(os.open("b/f", os.O_RDONLY)) == ["user.a"]'`,
		"a mapped file": `head -c 9000 /dev/zero >> a/f; python3 -c 'import mmap
f = open("b/f"); assert len(mmap.mmap(f.fileno(), 0, access=mmap.ACCESS_READ)[:]) == 9006'`,
	} {
		t.Run(name, func(t *testing.T) {
			own := t.TempDir()
			for _, node := range []string{"a", "b"} {
				must(t, os.Symlink(filepath.Join(dir, node, name), filepath.Join(own, node)))
			}
			must(t, os.Mkdir(filepath.Join(dir, "a", name), 0o777))
			shell(t, own, cache+script)
		})
	}
}

func TestAnOpenSeesEachCloseWhileOtherProgramsCacheTheName(t *testing.T) {
	dir := mountsCaching(t, client.FileSystemOptions{Size: 1 << 30}, time.Hour)
	written, read := filepath.Join(dir, "a", "f"), filepath.Join(dir, "b", "f")
	must(t, os.WriteFile(written, nil, 0o644))
	var done atomic.Bool
	var others sync.WaitGroup
	defer others.Wait()
	defer done.Store(true)
	for _, look := range []func() error{
		func() error { _, err := os.ReadFile(read); return err },
		func() error { _, err := os.ReadDir(filepath.Dir(read)); return err },
		func() error { _, err := os.Stat(read); return err },
	} {
		others.Go(func() {
			for !done.Load() {
				if err := look(); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for round := range 100 {
		want, name := pattern(uint64(round), 1+round*7919%20_000), written
		if round%3 == 0 {
			name += ".new"
		}
		must(t, os.WriteFile(name, want, 0o644))
		if name != written {
			must(t, os.Rename(name, written))
		}
		if got, err := os.ReadFile(read); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("round %d: read %d bytes instead of the %d that were written: %v", round, len(got), len(want), err)
		}
	}
}

func TestAListingWithCachedNamesLooksItsEntriesUp(t *testing.T) {
	const names = 300
	r := rigWith(t, mount.Options{CacheNames: time.Hour}, true, func(r *rig) { // A mount does not cache what has just changed.
		for i := range names {
			h, err := r.other.Open(t.Context(), fmt.Sprint(i), os.O_WRONLY|os.O_CREATE, 0o644)
			must(t, err)
			must(t, h.Close(t.Context()))
		}
	})
	calls := r.count(func(request *filespb.Request) bool { return request.GetLookup() != nil || request.GetGetAttr() != nil })
	shell(t, r.dir, fmt.Sprintf(`test $(ls -l | grep -c ^-rw-r--r--) = %d`, names))
	if calls.Load() > names/10 {
		t.Errorf("listing %d names took %d lookups", names, calls.Load())
	}
}

func TestAListingDoesNotBringBackWhatItsOwnNodeHasChanged(t *testing.T) {
	dir := filepath.Join(mountsCaching(t, client.FileSystemOptions{Size: 1 << 30}, time.Hour), "a")
	// The names are long, so that the kernel needs several requests for them.
	shell(t, dir, `long=$(printf 'x%.0s' {1..200}); for i in {100..299}; do mkdir $i$long; done; touch z1 z2 z3`)
	listing, err := os.Open(dir)
	must(t, err)
	defer listing.Close()
	first, err := listing.ReadDir(1)
	must(t, err)
	_, err = first[0].Info()
	must(t, err)

	must(t, os.Remove(filepath.Join(dir, "z1")))
	must(t, os.Chmod(filepath.Join(dir, "z2"), 0o600))
	written, err := os.OpenFile(filepath.Join(dir, "z3"), os.O_WRONLY, 0)
	must(t, err)
	defer written.Close()
	_, err = written.WriteString("grown")
	must(t, err)
	for err == nil { // Each stat makes the kernel ask for the attributes of the next entries.
		var next []os.DirEntry
		if next, err = listing.ReadDir(1); err == nil {
			_, _ = next[0].Info()
		}
	}
	shell(t, dir, `test ! -e z1; test $(stat -c %a z2) = 600; test $(stat -c %s z3) = 5`)
}

func TestUnpackingTakesTwoChangesOfTheIndexForEachFile(t *testing.T) {
	r, source := newRig(t, 0), t.TempDir()
	const count = 20
	shell(t, source, fmt.Sprintf(`for i in $(seq %d); do echo $i > $i; chmod 644 $i; touch -d @1000 $i; done; tar cf all.tar [0-9]*`, count))
	changes := r.count(func(request *filespb.Request) bool { return request.Number != 0 && request.GetGrant() == nil })
	shell(t, r.dir, `tar xpf `+source+`/all.tar`)
	if changes.Load() != 2*count {
		t.Errorf("%d files took %d changes", count, changes.Load())
	}
	a, err := r.other.Stat(t.Context(), "1", false)
	if err != nil || a.Mode&0o777 != 0o644 || a.Mtime != int64(1000*time.Second) {
		t.Errorf("another node sees %+v, %v", a, err)
	}
}

func TestTheKernelKeepsAllOfASnapshot(t *testing.T) {
	skiptest.Long(t, "it copies a tree of over a thousand files")
	needFUSE(t)
	c, dir := inprocess.Start(t, inprocess.Options{Chunkds: 3, Direct: true}), t.TempDir()
	cell := c.Dial()
	_, err := cell.CreateFileSystem(t.Context(), "fs", client.FileSystemOptions{Size: 1 << 30})
	must(t, err)
	mountAs := func(name string) {
		fs, err := filesys.Open(t.Context(), cell, name, filesys.Options{})
		must(t, err)
		m, err := fs.Mount(filepath.Join(dir, name), filesys.MountOptions{Timeout: 5 * time.Second})
		must(t, err)
		t.Cleanup(func() {
			must(t, m.Unmount())
			<-m.Done()
			_ = fs.Close(context.Background()) // The cell may be down.
		})
	}
	mountAs("fs")
	large := pattern(1, 5*mib+1)
	must(t, os.WriteFile(filepath.Join(dir, "large"), large, 0o644))
	shell(t, dir, `mkdir -p tree/d/e; cp large tree; echo small > tree/d/f; ln tree/d/f tree/link; ln -s d/f tree/symbolic; mkfifo tree/pipe
		touch tree/d/e/{1..1100}; cp -a tree fs; python3 -c 'import os; os.setxattr("fs/tree/large", "user.a", b"b")'`)
	_, err = cell.CreateSnapshots(t.Context(), "fs@s")
	must(t, err)
	shell(t, dir, `echo later > fs/tree/d/f`)
	mountAs("fs@s")

	const list = `find . -printf '%p %y %m %l %T@\n' -type f -printf '%s %n\n' | sort`
	shell(t, dir, `diff <(cd tree; `+list+`) <(cd fs@s/tree; `+list+`); cd fs@s/tree; test $(cat symbolic) = small; test ! -e absent
		python3 -c 'import os; assert os.getxattr("large", "user.a") == b"b"'; dd if=large bs=1M iflag=direct | cmp - ../../large
		if touch new; then exit 1; fi; cmp large ../../large`)
	for _, server := range c.Chunkds {
		server.Pause()
		defer server.Resume()
	}
	got, err := os.ReadFile(filepath.Join(dir, "fs@s/tree/large"))
	_, absent := os.Stat(filepath.Join(dir, "fs@s/tree/absent"))
	if err != nil || !bytes.Equal(got, large) || !errors.Is(absent, os.ErrNotExist) {
		t.Errorf("without the cell: %v, %v", err, absent)
	}
}
