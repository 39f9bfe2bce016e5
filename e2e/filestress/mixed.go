package filestress

import (
	"fmt"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// This file has the workload of the mixed scenes, in which the processes apply all kinds of calls to a few
// shared names. Sizes are counted in cells, the 1 KiB units that history.go describes.

const (
	// sharedNames is even, because renames go between the two names of a pair.
	sharedNames = 4
	// mixedSteps keeps a history short enough for the check of names, and for a person to read.
	mixedSteps = 30
)

// mixture says how the processes of a scene mix all operations on a few names.
type mixture struct {
	// oneWriter lets only one node open each name for writing. Most appends then have a known place.
	oneWriter bool
	// locking is the percentage of descriptors that take a flock.
	locking int
	// churn is the percentage of steps that remove or replace a name.
	churn int
}

// mix returns the work of a scene with a mixture. Any three rounds in a row have all degrees of churn.
func mix(m mixture) func(*worker) {
	return func(w *worker) {
		w.mixture = m
		w.churn = []int{0, 10, 40}[(w.Seed+w.Round)%3]
		for range mixedSteps {
			w.step()
		}
	}
}

func checkMixed(h *history, _ []string, excused excuses) []string {
	if h.CachedStats > 0 {
		excused[cachedStat] += h.CachedStats
	}
	return append(checkContent(h.Sessions, excused), checkNames(h.Names, excused)...)
}

func (w *worker) step() {
	name := w.rand.IntN(sharedNames)
	if w.churn == 0 {
		name %= 2 // more processes contend for each file
	}
	if w.rand.IntN(100) >= w.churn {
		w.oneOf(name, w.stat, w.openAndUse, w.openAndUse, w.openAndUse, w.openAndUse)
		return
	}
	w.oneOf(name, w.remove, w.remove, w.rename, w.replace, w.link, w.changeMode, w.changeTree)
}

func (w *worker) oneOf(name int, steps ...func(name int)) { steps[w.rand.IntN(len(steps))](name) }

func (w *worker) path(name int) string { return w.Dir + "/" + strconv.Itoa(name) }

func (w *worker) recordName(op nameOp, name int, at span, inode uint64, errno unix.Errno) {
	w.Names = append(w.Names, nameCall{w.Worker, w.Node, op, name, at, inode, errno, w.CachesNames})
}

func (w *worker) stat(name int) {
	var st unix.Stat_t
	at, errno := timed(func() error { return unix.Stat(w.path(name), &st) })
	if !w.expect("stat", errno, unix.ENOENT) {
		return
	}
	if w.CachesNames { // The stat may return a stale result, but it makes the kernel cache the name.
		w.CachedStats++
		return
	}
	w.recordName(findName, name, at, st.Ino, errno)
	if errno == 0 {
		size := access{Kind: fstatSize, Time: at, Cell: w.cellsIn(st.Size)}
		w.Sessions = append(w.Sessions, session{Worker: w.Worker, Node: w.Node, Inode: st.Ino, Open: at, Accesses: []access{size}})
	}
}

func (w *worker) cellsIn(bytes int64) int {
	if bytes%cellBytes != 0 {
		w.fault("a size or an offset is %d bytes, which no write can have caused", bytes)
	}
	return int(bytes / cellBytes)
}

func (w *worker) remove(name int) {
	at, errno := timed(func() error { return unix.Unlink(w.path(name)) })
	if w.expect("unlink", errno, unix.ENOENT) {
		w.recordName(removeName, name, at, 0, errno)
	}
}

func (w *worker) rename(name int) {
	at, errno := timed(func() error { return unix.Rename(w.path(name), w.path(name^1)) })
	if w.expect("rename", errno, unix.ENOENT) {
		w.recordName(renameToOther, name, at, 0, errno)
	}
}

func (w *worker) changeMode(name int) {
	_, errno := timed(func() error { return unix.Chmod(w.path(name), 0o600|uint32(w.rand.IntN(8))) })
	w.expect("chmod", errno, unix.ENOENT)
}

// writeTemporary creates the process's own file and writes to it. The descriptor is nil after a fault.
func (w *worker) writeTemporary() (path string, _ *descriptor) {
	path = fmt.Sprintf("%s/tmp%d", w.Dir, w.Worker)
	d, errno := w.open(path, unix.O_RDWR|unix.O_CREAT|unix.O_EXCL)
	if !w.expect("the creation of a temporary file", errno) {
		return path, nil
	}
	d.write()
	return path, d
}

// replace writes a temporary file, and renames it onto a shared name before it closes it.
func (w *worker) replace(name int) {
	temporary, d := w.writeTemporary()
	if d == nil {
		return
	}
	at, errno := timed(func() error { return unix.Rename(temporary, w.path(name)) })
	if w.expect("the rename of a temporary file", errno) {
		w.recordName(replaceName, name, at, d.Inode, 0)
		d.record(access{Kind: syncWrites, Time: at})
	}
	d.useAndClose()
}

// link writes a temporary file, and gives it a shared name too. It then uses the file under its first name once more.
func (w *worker) link(name int) {
	temporary, d := w.writeTemporary()
	if d == nil {
		return
	}
	at, errno := timed(func() error { return unix.Link(temporary, w.path(name)) })
	if w.expect("link", errno, unix.EEXIST) {
		w.recordName(createNew, name, at, d.Inode, errno)
	}
	if errno == 0 {
		d.record(access{Kind: syncWrites, Time: at})
	}
	d.useAndClose()
	if again, errno := w.open(temporary, unix.O_RDWR); w.expect("the open of a file's first name", errno) {
		again.useAndClose()
	}
	w.must("the removal of a file's first name", func() error { return unix.Unlink(temporary) })
}

func (w *worker) openAndUse(name int) {
	flags, op := w.randomFlags(!w.oneWriter || name%w.Nodes == w.Node)
	d, errno := w.open(w.path(name), flags)
	refusals := map[nameOp][]unix.Errno{findName: {unix.ENOENT}, createNew: {unix.EEXIST}}
	if !w.expect(fmt.Sprintf("open with flags %#o", flags), errno, refusals[op]...) {
		return
	}
	w.recordName(op, name, d.Open, d.Inode, errno)
	if errno == 0 {
		d.useAndClose()
	}
}

func (w *worker) randomFlags(mayWrite bool) (flags int, op nameOp) {
	if mayWrite {
		flags = []int{unix.O_RDONLY, unix.O_RDONLY, unix.O_WRONLY, unix.O_RDWR, unix.O_RDWR}[w.rand.IntN(5)]
	}
	if flags != unix.O_RDONLY {
		flags |= []int{0, 0, 0, unix.O_APPEND, unix.O_APPEND, unix.O_TRUNC, unix.O_DSYNC}[w.rand.IntN(7)]
	}
	switch w.rand.IntN(8) {
	case 0:
		return flags | unix.O_CREAT | unix.O_EXCL, createNew
	case 1, 2, 3:
		return flags | unix.O_CREAT, findOrCreate
	}
	return flags, findName
}

// changeTree builds, lists or removes a small tree that the other processes use too. Only the errors are checked.
func (w *worker) changeTree(int) {
	top, inner := w.Dir+"/tree", w.Dir+"/tree/inner"
	file := fmt.Sprintf("%s/%d", inner, w.Worker)
	try := func(what string, call func() error, allowed ...unix.Errno) {
		_, errno := timed(call)
		w.expect(what+" in a tree", errno, append(allowed, unix.ENOENT)...)
	}
	try("mkdir", func() error { return unix.Mkdir(top, 0o755) }, unix.EEXIST)
	try("mkdir", func() error { return unix.Mkdir(inner, 0o755) }, unix.EEXIST)
	try("symlink", func() error { return unix.Symlink("..", file) }, unix.EEXIST)
	var names []string
	try("a listing", func() (err error) {
		names, err = list(inner)
		return err
	})
	for _, name := range names {
		try("stat", func() error { return unix.Stat(inner+"/"+name, new(unix.Stat_t)) })
		try("unlink", func() error { return unix.Unlink(inner + "/" + name) })
	}
	try("rmdir", func() error { return unix.Rmdir(inner) }, unix.ENOTEMPTY)
	try("rmdir", func() error { return unix.Rmdir(top) }, unix.ENOTEMPTY)
}

// list returns the names in a directory. Its error is a bare error number.
func list(dir string) (names []string, err error) {
	f, err := os.Open(dir)
	if err == nil {
		defer f.Close()
		names, err = f.Readdirnames(0)
	}
	if wrapped, ok := err.(*os.PathError); ok {
		err = wrapped.Err
	}
	return names, err
}
