package filestress

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// sharedNames is even, because renames go between the two names of a pair.
	sharedNames = 4
	// writerWait is how long an open waits for another node's writer before it may fail with EBUSY.
	writerWait = 2 * time.Second
)

// task tells a process what to do in one round.
type task struct {
	Worker, Node int
	Dir          string
	Seed, Round  uint64
	Steps        int
}

// worker does one task.
type worker struct {
	task
	history
	rand    *rand.Rand
	written uint64 // counts the stamps
	// churn is how many of 100 steps remove or replace a name. All processes of a round have the same.
	churn int
}

func work(t task) history {
	w := &worker{task: t, rand: rand.New(rand.NewPCG(t.Seed, t.Round<<16|uint64(t.Worker)))}
	w.churn = []int{0, 10, 40}[(t.Seed+t.Round)%3]
	for range t.Steps {
		w.step()
	}
	return w.history
}

func (w *worker) step() {
	name := w.rand.IntN(sharedNames)
	if w.churn == 0 {
		name %= 2 // more processes meet at each file
	}
	if w.rand.IntN(100) >= w.churn {
		w.oneOf(name, w.stat, w.openAndUse, w.openAndUse, w.openAndUse, w.openAndUse)
		return
	}
	w.oneOf(name, w.remove, w.remove, w.rename, w.replace, w.changeMode, w.changeTree)
}

func (w *worker) oneOf(name int, steps ...func(name int)) { steps[w.rand.IntN(len(steps))](name) }

func (w *worker) path(name int) string { return w.Dir + "/" + strconv.Itoa(name) }

// timed runs a call, and returns when it ran and its error number.
func timed(call func() error) (span, unix.Errno) {
	start := now()
	errno, _ := call().(unix.Errno)
	return span{start, now()}, errno
}

// expect records a fault unless a call succeeded or failed in one of the given ways. It reports which it was.
func (w *worker) expect(what string, errno unix.Errno, allowed ...unix.Errno) (succeededOrAllowed bool) {
	if errno == 0 || slices.Contains(allowed, errno) {
		return true
	}
	w.fault("%s failed with %s", what, unix.ErrnoName(errno))
	return false
}

func (w *worker) fault(format string, args ...any) {
	w.Faults = append(w.Faults, fmt.Sprintf("process %d on node %d: ", w.Worker, w.Node)+fmt.Sprintf(format, args...))
}

func (w *worker) recordName(op nameOp, name int, at span, inode uint64, errno unix.Errno) {
	w.Names = append(w.Names, nameCall{w.Worker, w.Node, op, name, at, inode, errno})
}

func (w *worker) stat(name int) {
	var st unix.Stat_t
	at, errno := timed(func() error { return unix.Stat(w.path(name), &st) })
	if !w.expect("stat", errno, unix.ENOENT) {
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

// replace writes a temporary file, and renames it onto a shared name before it closes it.
func (w *worker) replace(name int) {
	temporary := fmt.Sprintf("%s/tmp%d", w.Dir, w.Worker)
	d, errno := w.open(temporary, unix.O_RDWR|unix.O_CREAT|unix.O_EXCL)
	if !w.expect("the creation of a temporary file", errno) {
		return
	}
	d.write()
	at, errno := timed(func() error { return unix.Rename(temporary, w.path(name)) })
	if w.expect("the rename of a temporary file", errno) {
		w.recordName(replaceName, name, at, d.Inode, 0)
		d.record(access{Kind: syncWrites, Time: at})
	}
	d.useAndClose()
}

func (w *worker) openAndUse(name int) {
	flags, op := w.randomFlags()
	d, errno := w.open(w.path(name), flags)
	waited := time.Duration(d.Open.End-d.Open.Start) >= writerWait
	if errno == unix.EBUSY && waited {
		return
	}
	refusals := map[nameOp][]unix.Errno{findName: {unix.ENOENT}, createNew: {unix.EEXIST}}
	if !w.expect(fmt.Sprintf("open with flags %#o", flags), errno, refusals[op]...) {
		return
	}
	w.recordName(op, name, d.Open, d.Inode, errno)
	if errno == 0 {
		d.useAndClose()
	}
}

func (w *worker) randomFlags() (flags int, op nameOp) {
	flags = []int{unix.O_RDONLY, unix.O_RDONLY, unix.O_WRONLY, unix.O_RDWR, unix.O_RDWR}[w.rand.IntN(5)]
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
