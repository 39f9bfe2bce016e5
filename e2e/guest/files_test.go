package guest_test

import (
	"flag"
	"testing"
	"time"

	"strake/e2e/guest"
)

var stressDuration = flag.Duration("stress.duration", 0, "how long TestMounts runs the stress test, up to 14 minutes; by default, three rounds")

// TestMounts runs the tests of both kinds of mount on the guest's kernel, whose FUSE may be much older than the host's.
func TestMounts(t *testing.T) {
	cell, dir := newCell(t), t.TempDir()
	withTests, err := image.With(t.Context(), dir,
		build(t, dir, "filestress", "build", "strake/e2e/filestress/run"),
		build(t, dir, "filesystems.test", "test", "-c", "strake/e2e/filesystems"),
		build(t, dir, "mount.test", "test", "-c", "strake/files/mount"),
		build(t, dir, "dataset.test", "test", "-c", "strake/node/datasetmount"))
	must(t, err)
	strake(t, cell, "fs", "create", "files", "--size", "1GiB")
	m := bootAll(t, cell, guest.Options{Image: withTests})[0]
	t.Log("Linux", m.sh(t, `modprobe fuse; uname -r`))
	m.set("STRAKE_TEST_NO_SKIP", "1")
	m.set("DURATION", min(*stressDuration, scriptTimeout-time.Minute).String())
	m.sh(t, `for node in a b; do strake mount files /mnt/$node --direct; grep -q " /mnt/$node fuse" /proc/mounts; done`)

	t.Run("the stress test", func(t *testing.T) { t.Log(m.sh(t, `filestress -duration $DURATION /mnt/a /mnt/b`)) })
	// LMDB writes its meta page through a descriptor of its own, and reads it through a map. mdb_load commits every 100 records.
	t.Run("LMDB keeps its commits", m.script(`
		mkdir /mnt/a/db
		seq 800 | mdb_load -T /mnt/a/db
		for node in a b; do expect "entries on $node" "$(mdb_stat /mnt/$node/db | sed -n 's/ *Entries: //p')" 400; done`))
	t.Run("maps, appends and restarted opens", m.script(`
		go_test filesystems.test -test.run 'TestAMapOf|AsynchronousAppend|AWriterThatWaited|RewrittenFile|MountedCache|AnotherNodeHasMoved|EarlierReader'
		go_test mount.test`))
	t.Run("locks and turns", m.script(`go_test filesystems.test -test.run 'AcrossMounts|TwoMountsTakeTurns'`))
	t.Run("signals and outages", m.script(`
		go_test filesystems.test -test.run 'CanBeTerminated|ThreadedProgram|NestedMount'`))
	t.Run("the mount of a dataset", m.script(`go_test dataset.test`))
	t.Run("takeovers", m.takeovers)
}
