package compat

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"strake/ctl/bench/localcell"
	"strake/e2e/release"
	"strake/internal/skiptest"
)

// mount is a file system or a snapshot that a process of one build has mounted.
type mount struct {
	*cell
	dir     string
	process *localcell.Process
}

func (c *cell) mount(binary, name string) mount {
	c.t.Helper()
	if _, err := exec.LookPath("fusermount3"); err != nil || unix.Access("/dev/fuse", unix.W_OK) != nil {
		skiptest.Missing(c.t, "mounting needs /dev/fuse and fusermount3")
	}
	dir := c.t.TempDir()
	process, err := c.Spawn("mount-"+filepath.Base(dir), localcell.Program{Binary: binary,
		Args: []string{"mount", name, dir, "--foreground", "--direct", "--cell", c.Cell}})
	must(c.t, err)
	process.MayExit()
	c.t.Cleanup(func() { _ = exec.Command("fusermount3", "-uz", dir).Run() }) // It fails if the test has unmounted.
	c.eventually(func() bool { return !process.Running() || strings.Contains(process.Tail(20), "mounted "+name+" on ") })
	if !process.Running() {
		c.t.Fatalf("%s could not mount %s:\n%s", filepath.Base(binary), name, process.Tail(20))
	}
	return mount{c, dir, process}
}

// unmount ends the mount with a signal, on which it commits its files.
func (m mount) unmount() {
	m.t.Helper()
	must(m.t, m.process.Stop())
}

func (m mount) path(name string) string { return filepath.Join(m.dir, name) }

// fileTree has a description of each name in a directory tree.
type fileTree map[string]string

// describeTree lists the modes of all names, the times and contents of files, and the targets of links.
func describeTree(t *testing.T, dir string) fileTree {
	t.Helper()
	tree := fileTree{}
	root := os.DirFS(dir)
	must(t, fs.WalkDir(root, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		info, err := fs.Lstat(root, name)
		if err != nil {
			return err
		}
		tree[name] = info.Mode().String()
		switch {
		case info.Mode().IsRegular():
			content, err := fs.ReadFile(root, name)
			tree[name] += fmt.Sprintf(" %d %s", info.ModTime().Unix(), content)
			return err
		case info.Mode()&fs.ModeSymlink != 0:
			target, err := fs.ReadLink(root, name)
			tree[name] += " " + target
			return err
		}
		return nil
	}))
	return tree
}

// expect checks that the mount shows exactly the given tree.
func (m mount) expect(want fileTree) {
	m.t.Helper()
	got := describeTree(m.t, m.dir)
	if gotNames, wantNames := slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(want)); !slices.Equal(gotNames, wantNames) {
		m.t.Fatalf("%s has the names %q, want %q", m.process.Name, gotNames, wantNames)
	}
	for name := range want {
		if got[name] != want[name] {
			m.t.Errorf("%s shows %s as %.40q in %d bytes, want %.40q in %d", m.process.Name, name, got[name], len(got[name]), want[name], len(want[name]))
		}
	}
}

// addFiles makes one of each kind of change in a new directory of the mount. It makes the same
// changes in a local directory, which is then the reference.
func (m mount) addFiles(local, dir string) {
	m.t.Helper()
	data := make([]byte, mib+1)
	m.random.Read(data)
	for _, root := range []string{filepath.Join(local, dir), m.path(dir)} {
		at := func(name string) string { return filepath.Join(root, name) }
		must(m.t, os.MkdirAll(at("tmp/empty"), 0o750))
		for name, size := range map[string]int{"tmp/größe": 5000, "large": len(data), "empty": 0, "sparse": 100, "removed": 8192} {
			must(m.t, os.WriteFile(at(name), data[:size], 0o640))
		}
		must(m.t, os.Truncate(at("sparse"), 2*mib))
		sparse, err := os.OpenFile(at("sparse"), os.O_WRONLY, 0)
		must(m.t, err)
		_, err = sparse.WriteAt(data[:7000], mib+3)
		must(m.t, err)
		must(m.t, sparse.Close())
		must(m.t, os.Rename(at("tmp"), at("renamed")))
		must(m.t, os.Remove(at("removed")))
		must(m.t, os.Symlink("renamed/größe", at("link")))
		must(m.t, os.Chmod(at("large"), 0o755))
		for _, name := range []string{"renamed/größe", "large", "empty", "sparse"} {
			must(m.t, os.Chtimes(at(name), time.Time{}, time.Unix(1_700_000_000, 0)))
		}
	}
}

// storeFileSystems stores a file system with a snapshot and an encrypted archive, and a cache.
// The last node to write is killed, so its session and its data volume are left open.
func storeFileSystems(c *cell) func() {
	local := c.t.TempDir()
	store := c.startStore() + " " + c.newArchiveKey()
	c.run(c.old, "fs create files --size 1GiB")
	m := c.mount(c.old, "files")
	m.addFiles(local, "first")
	m.unmount()
	c.run(c.old, "snapshot create files@first")
	c.run(c.old, "archive create files@first %s", store)
	snapshot := describeTree(c.t, local)

	c.run(c.old, "fs create cache --size 1GiB --cache")
	m = c.mount(c.old, "cache")
	source := filepath.Join(c.t.TempDir(), "object")
	object := c.randomFile(source, 300_000)
	// Other processes open the files of the release's cache. If this one did, a child that a parallel test starts could
	// inherit the descriptor, and the release's mount deadlocks when exec closes it.
	run(c.t, "", "cp", source, m.path("object"))
	// The release publishes a cache's file only after close has returned, and drops it if the mount ends first.
	reader := c.mount(c.old, "cache")
	c.eventually(func() bool {
		got, err := runIn("", "cat", reader.path("object"))
		return err == nil && got == object
	})
	reader.unmount()
	m.unmount()

	m = c.mount(c.old, "files")
	m.addFiles(local, "second")
	must(c.t, m.process.Kill())

	return func() {
		c.run(c.current, "archive restore files@first %s --as restored-files", store)
		for _, name := range []string{"files@first", "restored-files"} {
			m := c.mount(c.current, name)
			m.expect(snapshot)
			m.unmount()
		}
		m := c.mount(c.current, "cache")
		if got, err := os.ReadFile(m.path("object")); err != nil || string(got) != object {
			c.t.Errorf("read %d bytes from the cache that differ from the %d stored: %v", len(got), len(object), err)
		}
		m.unmount()

		m = c.mount(c.current, "files")
		m.expect(describeTree(c.t, local))
		m.addFiles(local, "third")
		m.unmount()
		if c.baseline.release == release.Third {
			c.checkUpgradeOfTheFormat(local)
		}
		for _, binary := range c.clients() {
			m = c.mount(binary, "files")
			m.expect(describeTree(c.t, local))
			m.unmount()
		}
		c.run(c.current, "fs check files --data")
	}
}

// checkUpgradeOfTheFormat checks that a file system of release 0.3.0 takes hard links once it is upgraded.
func (c *cell) checkUpgradeOfTheFormat(local string) {
	const file, link = "first/large", "hard-link"
	m := c.mount(c.current, "files")
	if err := os.Link(m.path(file), m.path(link)); !errors.Is(err, unix.EPERM) {
		c.t.Errorf("a hard link before the upgrade: %v", err)
	}
	c.fails("invalid-argument", c.current, "fs upgrade files")
	c.run(c.current, "fs upgrade files --yes")
	c.run(c.current, "snapshot create files@upgraded")
	must(c.t, os.Link(m.path(file), m.path(link)))
	must(c.t, os.Link(filepath.Join(local, file), filepath.Join(local, link)))
	m.unmount()
}

// TestAMountOfTheReleaseWorksThroughAnUpgrade keeps the release's mount while every server is
// replaced. It then shares the file system with a mount of the working tree.
func TestAMountOfTheReleaseWorksThroughAnUpgrade(t *testing.T) {
	eachRelease(t, release.OldestPeer, func(t *testing.T, old baseline, current build) {
		c, local := startOldCell(t, old, current), t.TempDir()
		c.run(c.old, "fs create files --size 1GiB")
		oldMount := c.mount(c.old, "files")
		oldMount.addFiles(local, "before")

		// Clients are upgraded last, but one that comes early must work too.
		early := c.mount(c.current, "files")
		early.addFiles(local, "early")
		early.expect(describeTree(t, local))
		checkCachedNames(t, oldMount, early)
		early.unmount()

		for _, p := range slices.Concat(c.Metas, c.Chunkds) {
			c.replace(c.current, p)
			oldMount.addFiles(local, "after-"+p.Name)
		}

		newMount := c.mount(c.current, "files")
		newMount.addFiles(local, "new")
		oldMount.expect(describeTree(t, local))
		newMount.expect(describeTree(t, local))
		takeTurnsAppending(t, "log", oldMount, newMount)
		checkCachedNames(t, oldMount, newMount)
		for _, binary := range []string{c.current, c.old} {
			c.run(binary, "fs check files --data")
		}
		c.finalize("")
		takeTurnsAppending(t, "finalized", oldMount, newMount)
		oldMount.unmount()
		newMount.unmount()
	})
}

// TestAMountOfTheReleaseIsTakenOverAndHandedBack keeps a file open and locked meanwhile.
func TestAMountOfTheReleaseIsTakenOverAndHandedBack(t *testing.T) {
	eachRelease(t, release.OldestPeer, func(t *testing.T, old baseline, current build) {
		c, local := startOldCellOf(t, old, current, 1, 3), t.TempDir()
		c.run(c.old, "fs create files --size 1GiB --k 2 --m 1")
		m := c.mount(c.old, "files")
		m.addFiles(local, "before")
		c.replace(c.current, c.Servers()...)
		log, err := os.Create(m.path("log"))
		must(t, err)
		defer log.Close()
		must(t, unix.Flock(int(log.Fd()), unix.LOCK_EX))
		want := ""
		for _, binary := range []string{c.current, c.old} {
			name := filepath.Base(binary)
			_, err := log.WriteString(name)
			must(t, err)
			want += name
			run(t, "", binary, "remount", m.dir)
			m.addFiles(local, name)
			if locks := c.run(c.current, "fs locks files"); !strings.Contains(locks, "/log") {
				t.Errorf("after a takeover by %s, the locks are:\n%s", name, locks)
			}
		}
		must(t, log.Close())
		if got, err := os.ReadFile(m.path("log")); err != nil || string(got) != want {
			t.Errorf("the file that stayed open has %q, %v; want %q", got, err, want)
		}
		must(t, os.Remove(m.path("log")))
		m.expect(describeTree(t, local))
		m.unmount()
		c.run(c.current, "fs check files --data")
	})
}

// checkCachedNames checks that each mount sees the other's change of a directory that it has just read.
func checkCachedNames(t *testing.T, first, second mount) {
	changes := []func(dir string) error{
		func(dir string) error { return os.WriteFile(dir+"/sub/new", nil, 0o644) },
		func(dir string) error { return os.WriteFile(dir+"/sub/file", []byte("longer"), 0o644) },
		func(dir string) error { return os.Rename(dir+"/sub", dir+"/moved") },
		func(dir string) error { return os.Chmod(dir+"/sub", 0o700) },
	}
	for range 2 {
		for _, change := range changes {
			must(t, os.MkdirAll(first.path("cached/sub"), 0o755))
			must(t, os.WriteFile(first.path("cached/sub/file"), []byte("old"), 0o644))
			for began := time.Now(); time.Since(began) < 2*time.Second; { // Only a quiet directory is cached.
				describeTree(t, second.path("cached"))
			}
			must(t, change(first.path("cached")))
			if got, want := describeTree(t, second.path("cached")), describeTree(t, first.path("cached")); !maps.Equal(got, want) {
				t.Errorf("%s shows %v after a change, want %v", second.process.Name, got, want)
			}
			must(t, os.RemoveAll(first.path("cached")))
		}
		first, second = second, first
	}
}

// takeTurnsAppending checks that each mount sees what the other has closed, and can continue the file.
func takeTurnsAppending(t *testing.T, name string, first, second mount) {
	want := ""
	for i := range 4 {
		line := fmt.Sprintln("line", i)
		log, err := os.OpenFile(first.path(name), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
		must(t, err)
		_, err = log.WriteString(line)
		must(t, err)
		must(t, log.Close())
		want += line
		if got, err := os.ReadFile(second.path(name)); err != nil || string(got) != want {
			t.Fatalf("%s reads %q, %v; want %q", second.process.Name, got, err, want)
		}
		first, second = second, first
	}
}
