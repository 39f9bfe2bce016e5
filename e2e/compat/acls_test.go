package compat

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"strake/e2e/release"
	"strake/files/acl"
)

func (m mount) setACL(name string) error {
	list := acl.New(acl.Entry{Tag: acl.Owner, Rights: 6}, acl.Entry{Tag: acl.NamedUser, ID: 1001, Rights: 4},
		acl.Entry{Tag: acl.OwningGroup}, acl.Entry{Tag: acl.Mask, Rights: 4}, acl.Entry{Tag: acl.Others})
	return unix.Setxattr(m.path(name), acl.AccessName, []byte(list), 0)
}

// keepSaving saves numbered files through a mount until stop is called, which returns their number.
func (m mount) keepSaving(dir string) (stop func() int) {
	must(m.t, os.Mkdir(m.path(dir), 0o755))
	stopped, saved := make(chan struct{}), make(chan int)
	go func() {
		for n := 0; ; n++ {
			select {
			case <-stopped:
				saved <- n
				return
			default:
			}
			// Another process has the descriptor, so no child of this one inherits it.
			if _, err := runIn("", "sh", "-c", `echo $1 >"$0.new" && mv "$0.new" "$0"`, m.path(fmt.Sprint(dir, "/", n)), fmt.Sprint(n)); err != nil {
				m.t.Errorf("save file %d: %v", n, err)
			}
		}
	}()
	return func() int {
		close(stopped)
		return <-saved
	}
}

func TestAFileSystemOfTheReleaseGetsACLsAndQuotasWhileItIsInUse(t *testing.T) {
	eachRelease(t, release.OldestPeer, func(t *testing.T, old baseline, current build) {
		c := startOldCellOf(t, old, current, 1, 3)
		c.run(c.old, "fs create files --size 1GiB --k 2 --m 1")
		oldMount, newMount := c.mount(c.old, "files"), c.mount(c.current, "files")
		must(t, os.WriteFile(newMount.path("file"), nil, 0o600))
		refusesACL := func(when string) {
			t.Helper()
			if err := newMount.setACL("file"); !errors.Is(err, unix.EOPNOTSUPP) {
				t.Fatalf("%s, an ACL gets %v", when, err)
			}
		}
		refusesQuota := func(text string) {
			t.Helper()
			if r := c.try(c.current, "fs quota set files --dir old --names 1M"); !strings.Contains(r.Stderr, text) {
				t.Fatalf("a quota gets %+v, which lacks %q", r, text)
			}
		}
		stopOld, stopNew := oldMount.keepSaving("old"), newMount.keepSaving("new")
		refusesACL("with the release's servers")
		refusesQuota("cell finalize")
		c.replace(c.current, slices.Concat(c.Metas, c.Chunkds)...)
		c.run(c.current, "fs upgrade files --yes")
		refusesACL("before the cell is finalized")
		c.finalize("")
		refusesQuota("fs upgrade")
		c.run(c.current, "fs upgrade files --yes")
		c.run(c.current, "snapshot create files@upgraded")
		c.mount(c.old, "files@upgraded").unmount()

		namesOldMount := fmt.Sprint("pid ", oldMount.process.Pid())
		refusesACL("beside the release's mount")
		refusesQuota(namesOldMount)
		run(t, "", c.current, "remount", oldMount.dir)
		c.run(c.current, "fs quota set files --dir old --names 1M")
		if _, err := runIn("", c.old, "remount", oldMount.dir); err == nil {
			t.Fatal("the release has taken over a mount that the name server will refuse")
		}
		refusesACL("beside a mount whose kernel has no ACLs")
		if shown := c.run(c.current, "fs show files"); strings.Count(shown, "without ACLs") != 1 {
			t.Errorf("the nodes are shown as:\n%s", shown)
		}
		saved := stopOld()
		oldMount.unmount()
		must(t, newMount.setACL("file"))

		if _, err := runIn("", c.old, "remount", newMount.dir); err == nil {
			t.Error("the release has taken over a mount with ACLs")
		}
		if r := c.try(c.old, "mount files "+t.TempDir()+" --direct --foreground"); !strings.Contains(r.Stderr, "has ACLs and quotas on directories") {
			t.Errorf("the release's mount gets %+v", r)
		}
		for dir, count := range map[string]int{"old": saved, "new": stopNew()} {
			if tree := describeTree(t, newMount.path(dir)); len(tree) != count || !strings.HasSuffix(tree[fmt.Sprint(count-1)], fmt.Sprintln("", count-1)) {
				t.Errorf("%s has %d of %d files", dir, len(tree), count)
			}
		}
		if listed := c.run(c.current, "fs quota ls files -o json"); !strings.Contains(listed, fmt.Sprintf(`"names": %d,`, saved)) {
			t.Errorf("%d files were saved, and the quotas are %s", saved, listed)
		}
		newMount.unmount()
		c.run(c.current, "fs check files --data")
	})
}
