package mount

import (
	"slices"
	"syscall"
	"testing"
	"time"

	"strake/files"
	"strake/files/coherence"
	"strake/files/node"
	"strake/internal/task"
)

func TestAnOpenThroughACachedNameReachesTheFileThatItsPathNames(t *testing.T) {
	runScripts(t, map[string]string{
		"the old file was read under its new name": `
write("a/ckpt", "old"); cache("b/ckpt")
os.rename("a/ckpt", "a/prev"); read("b/prev")
write("b/ckpt", "new")
check((read("a/ckpt"), read("a/prev")), ("new", "old"))`,

		"the old file was listed under its new name": `
write("a/ckpt", "old"); cache("b/ckpt")
os.rename("a/ckpt", "a/prev"); os.listdir("b"); os.stat("b/prev")
write("b/ckpt", "new")
check((read("a/ckpt"), read("a/prev")), ("new", "old"))`,

		"one of many hard links is replaced": `
write("a/step", "old")
for i in range(12): os.link("a/step", f"a/{i}"); cache(f"b/{i}", "b/step")
for i in range(12):
    write("a/new", "new"); os.rename("a/new", f"a/{i}")
    check((read("b/step"), read(f"b/{i}")), ("old", "new"))`,

		"the mount itself has renamed a hard link": `
write("a/f", "old"); os.link("a/f", "a/g"); cache("b/g", "b/f")
os.rename("b/g", "b/h"); os.link("a/f", "a/g")
write("a/new", "new"); os.rename("a/new", "a/h")
check(read("b/h"), "new")`,

		"two cached files swap their names": `
write("a/f", "1"); write("a/g", "2"); cache("b/f", "b/g")
os.rename("a/f", "a/t"); os.rename("a/g", "a/f"); os.rename("a/t", "a/g")
check((read("b/f"), read("b/g"), read("b/f")), ("2", "1", "2"))`,

		"the name has become a symbolic link": `
write("a/f", "1"); write("a/g", "2"); cache("b/f", "b/g")
os.rename("a/g", "a/h"); os.remove("a/f"); os.symlink("h", "a/f")
check(read("b/f"), "2")`,

		"the thread's last open has found its file gone": `
for d in "xy": os.mkdir("a/" + d); write(f"a/{d}/f", "old"); cache(f"b/{d}/f")
os.remove("a/x/f"); os.rename("a/y/f", "a/y/prev"); write("a/y/f", "new")
check((read("b/x/f"), read("b/y/f")), (None, "new"))`,
	})
}

func TestAnOpenThroughACachedDirectoryReachesTheFileThatItsPathNames(t *testing.T) {
	runScripts(t, map[string]string{
		"a directory above the file is replaced": `
os.makedirs("a/out/d"); write("a/out/d/f", "old"); cache("b/out/d/f")
os.rename("a/out", "a/prev"); os.makedirs("a/out/d")
write("b/out/d/f", "new")
check((read("a/out/d/f"), read("a/prev/d/f")), ("new", "old"))`,

		"a link leads out of a directory that is replaced": `
write("a/1", "old"); write("a/2", "next")
for d, target in ("run", "../1"), ("next", "../2"): os.mkdir("a/" + d); os.symlink(target, f"a/{d}/ckpt")
cache("b/run/ckpt"); os.rename("a/run", "a/prev"); os.rename("a/next", "a/run")
write("b/run/ckpt", "new")
check((read("a/run/ckpt"), read("a/prev/ckpt")), ("new", "old"))`,

		"such a link leads through another to the directory of a new file": `
for d, target in ("run", "1"), ("next", "2"):
    os.mkdir("a/" + target); os.symlink(target, "a/to" + target)
    os.makedirs(f"a/{d}/d"); os.symlink("../../to" + target, f"a/{d}/d/latest")
os.stat("b/run/d/latest"); os.rename("a/run", "a/prev"); os.rename("a/next", "a/run")
write("b/run/d/latest/f", "new")
check((read("a/1/f"), read("a/2/f")), (None, "new"))`,

		"the directory of a new file is replaced": `
os.mkdir("a/out"); os.stat("b/out")
os.rename("a/out", "a/prev"); os.mkdir("a/out")
write("b/out/f", "new")
check((read("a/out/f"), read("a/prev/f")), ("new", None))`,

		"the working directory is moved": `
os.mkdir("a/out"); write("a/out/f", "old"); a = os.path.abspath("a")
os.chdir("b/out"); cache("f"); os.rename(a + "/out", a + "/prev")
for name in "fgfg": write(name, "new"); check((read(name), read(f"{a}/prev/{name}")), ("new", "new"))`,
	})
}

func TestTheNameOfADirectoryIsCachedForASecondAtMost(t *testing.T) {
	c := newInodes(task.Real, &coherence.Policy{}, Options{}.top(), nil, time.Hour)
	name, dir := entryName{files.RootInode, "d"}, node.Attr{Inode: 2, Mode: syscall.S_IFDIR}
	if got := c.found(name, dir).name; got != time.Second {
		t.Errorf("a lookup gives the lifetime %v", got)
	}
	for age, want := range map[time.Duration]time.Duration{0: time.Second, time.Second / 2: time.Second / 2, time.Minute: 0} {
		if got, _ := c.listed(name, dir, time.Hour-age); got.name != want {
			t.Errorf("a listing that is %v old gives the lifetime %v, want %v", age, got.name, want)
		}
	}
}

func TestTheNextProcessKnowsTheCachedNames(t *testing.T) {
	file := node.Attr{Inode: 2, Mode: syscall.S_IFREG}
	before := &fileSystem{ids: newNodeIDs(files.RootInode, 0), inodes: newInodes(task.Real, &coherence.Policy{}, Options{}.top(), nil, time.Hour)}
	var want []lookup
	for _, name := range []entryName{{files.RootInode, "f"}, {files.RootInode, "g"}} {
		before.inodes.listed(name, file, time.Hour)
		want = append(want, lookup{name, file.Inode})
	}
	state, _ := before.describeState(nil)

	next := newInodes(task.Real, &coherence.Policy{}, Options{}.top(), nil, time.Hour)
	next.resume(&state)
	if got := next.skippedLookups(file.Inode, 0); !slices.Equal(got, want) || next.unknownNames {
		t.Errorf("the next process would check %v, want %v, and restart all opens: %v", got, want, next.unknownNames)
	}
}
