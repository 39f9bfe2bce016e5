package main

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"strake/e2e/mountmodel/linux"
	"strake/files"
	"strake/files/filestest"
	"strake/files/node"
	"strake/files/server"
	"strake/internal/errs"
	"strake/proto/filespb"
)

// watchedDir is a directory that changes once, in one of several ways, while programs poll it. Each is new
// to the name server, which would otherwise back off after the last change and grant no leases for caching
// it.
type watchedDir struct {
	outside   *node.FS
	path      string
	dir, file files.Inode
	// change makes the change through the given node, and isNew reports whether a thread sees it.
	change func(*node.FS) error
	isNew  func(linux.Thread) (bool, error)
	// known says that the change has returned, or that a program has seen it.
	known bool
}

// playLeases has programs on two machines keep looking up names that their nodes may cache, while those
// names change. Meanwhile a mount pauses, the mounts are cut off, the log stalls, the name server is
// replaced, or the replies to watches or to lookups come late.
func playLeases(w *world) {
	w.delays.longest, w.namesChange = min(w.delays.longest, 30*time.Millisecond), true
	var dirs []*watchedDir
	for i := range 6 {
		dirs = append(dirs, w.newWatchedDir(fmt.Sprint("d", i)))
	}
	net := w.leaseNetwork()
	paused := w.bootFaulty()
	machines := []*linux.Kernel{paused.kernel, w.boot(1, setup{})[0]}
	changers := []*node.FS{w.outside, w.outside, w.nodes[1]}
	current, done := dirs[0], false
	for _, k := range machines {
		w.start(k, func(t linux.Thread) {
			for !done {
				w.checkWatchedDir(t, current)
				w.sleep(w.upTo(60 * time.Millisecond))
			}
		})
	}
	for _, current = range dirs {
		w.sleep(pick(w, 0, w.upTo(time.Second), w.upTo(time.Second)))
		pause := func() { paused.pause(w.upTo(2 * time.Second)) }
		fault, over := pick(w, func() {}, pause, net.cutOff, net.stallLog, net.replaceServer, net.delayWatches, net.delayLookups), make(chan struct{})
		w.rt.Go(func() {
			fault()
			close(over)
		})
		w.sleep(w.upTo(pick(w, 5*time.Millisecond, 100*time.Millisecond)))
		must(current.change(pick(w, changers...)))
		w.trace("%s has changed", current.path)
		current.known = true
		must(w.rt.Wait(context.Background(), over))
		w.sleep(w.upTo(2 * time.Second))
	}
	done = true
	w.wait()
}

func (w *world) checkWatchedDir(t linux.Thread, n *watchedDir) {
	wasKnown := n.known
	isNew, err := n.isNew(t)
	if !w.ok(err) {
		return
	}
	if wasKnown && !isNew {
		w.violate("names", "a program finds %s as it was before a change that was known", n.path)
	}
	n.known = n.known || isNew
}

func (w *world) newWatchedDir(path string) *watchedDir {
	ctx := context.Background()
	dir, err := w.outside.Mkdir(ctx, files.RootInode, path, 0o777, node.Creator{})
	must(err)
	n := &watchedDir{outside: w.outside, path: path, dir: dir.Inode, file: w.create(file, []byte{1})}
	must(w.outside.Rename(ctx, files.RootInode, file, n.dir, file, false))
	w.create("next", []byte{1, 2})
	must(w.outside.Rename(ctx, files.RootInode, "next", n.dir, "next", false))
	pick(w, n.byReplacement, n.byAppend, n.byNewName, n.byRemoval, n.byMove)()
	return n
}

func (n *watchedDir) byReplacement() {
	n.change = func(fs *node.FS) error { return fs.Rename(context.Background(), n.dir, "next", n.dir, file, false) }
	n.isNew = func(t linux.Thread) (bool, error) {
		size, err := t.Stat(n.path + "/" + file)
		return size == 2, err
	}
}

// byAppend changes a file by an append, which an open detects. Another node makes the append, because a
// mount's own writes come through its kernel.
func (n *watchedDir) byAppend() {
	n.change = func(*node.FS) error {
		ctx := context.Background()
		h, err := n.outside.Open(ctx, n.file, true)
		must(err)
		_, err = h.Append(ctx, []byte{2})
		must(err)
		return h.Close(ctx)
	}
	n.isNew = func(t linux.Thread) (bool, error) {
		f, err := t.Open(n.path+"/"+file, syscall.O_RDONLY)
		if err != nil {
			return false, err
		}
		content, err := f.Read(0, 2)
		must(f.Close())
		return len(content) == 2, err
	}
}

func (n *watchedDir) byNewName() {
	n.change = func(fs *node.FS) error {
		_, err := fs.Link(context.Background(), n.file, n.dir, "new")
		return err
	}
	n.isNew = func(t linux.Thread) (bool, error) { return exists(t, n.path+"/new") }
}

func (n *watchedDir) byRemoval() {
	n.change = func(fs *node.FS) error { return fs.Remove(context.Background(), n.dir, file, false) }
	n.isNew = n.isGone
}

func (n *watchedDir) byMove() {
	n.change = func(fs *node.FS) error {
		return fs.Rename(context.Background(), files.RootInode, n.path, files.RootInode, "moved-"+n.path, false)
	}
	n.isNew = n.isGone
}

func (n *watchedDir) isGone(t linux.Thread) (bool, error) {
	found, err := exists(t, n.path+"/"+file)
	return !found, err
}

func exists(t linux.Thread, path string) (bool, error) {
	_, err := t.Stat(path)
	if err == syscall.ENOENT {
		return false, nil
	}
	return true, err
}

// leaseNetwork causes the faults of the scene leases. None of them affects the calls of the outsider node,
// world.outside, which has no mount.
type leaseNetwork struct {
	*world
	outsider     uint64 // the outsider node's session
	isCut        bool
	logStall     time.Duration
	isLate       func(*filespb.Request) bool // if not nil, it selects the requests whose replies are delayed
	formerServer *server.Server              // if not nil, the mounts still reach it, and no name server reaches the leader
}

// leaseNetwork must be called before the mounts are created.
func (w *world) leaseNetwork() *leaseNetwork {
	n := &leaseNetwork{world: w}
	w.cell.SetFaults(filestest.Faults{Call: n.carry, Write: n.write, Report: n.report})
	_, err := w.outside.Usage(context.Background())
	must(err)
	return n
}

func (n *leaseNetwork) carry(r *filespb.Request, deliver func() (*filespb.Reply, error)) (*filespb.Reply, error) {
	if n.outsider == 0 {
		n.outsider = r.Session
	}
	if r.Session == n.outsider {
		return n.world.carry(r, deliver)
	}
	if former := n.formerServer; former != nil {
		deliver = func() (*filespb.Reply, error) { return former.Call(context.Background(), r) }
	}
	if !n.isCut {
		if reply, err := n.world.carry(r, deliver); !n.isCut {
			if n.isLate != nil && n.isLate(r) {
				n.sleep(n.upTo(2 * files.NameLease))
			}
			return reply, err
		}
	}
	return nil, errs.New(errs.Unavailable, "", "the node is cut off")
}

func (n *leaseNetwork) write(volume string) error {
	if volume == filestest.Index && n.logStall > 0 {
		n.sleep(n.logStall)
	}
	return nil
}

func (n *leaseNetwork) report() error {
	if n.formerServer != nil {
		return errs.New(errs.Unavailable, "", "the leader is cut off")
	}
	return nil
}

func (n *leaseNetwork) cutOff() {
	n.trace("the mounts are cut off")
	n.isCut = true
	n.sleep(n.upTo(2 * time.Second))
	n.isCut = false
}

// delayWatches lets the replies to lookups overtake a recall.
func (n *leaseNetwork) delayWatches() {
	n.trace("watches are delayed")
	n.delayReplies(func(r *filespb.Request) bool { return r.GetWatch() != nil })
}

// delayLookups lets a recall overtake the replies to lookups.
func (n *leaseNetwork) delayLookups() {
	n.trace("lookups are delayed")
	n.delayReplies(func(r *filespb.Request) bool { return r.GetLookup() != nil && n.chance(50) })
}

func (n *leaseNetwork) delayReplies(isLate func(*filespb.Request) bool) {
	n.isLate = isLate
	n.sleep(n.upTo(2 * time.Second))
	n.isLate = nil
}

func (n *leaseNetwork) stallLog() {
	n.trace("the log stalls")
	n.logStall = n.upTo(1500 * time.Millisecond)
	n.sleep(10 * time.Millisecond)
	n.logStall = 0
}

func (n *leaseNetwork) replaceServer() {
	n.trace("the name server is replaced")
	former := n.cell.Server()
	n.cell.StartServer()
	n.sleep(time.Microsecond) // The new server makes its first report.
	n.formerServer = former
	n.sleep(2 * time.Second)
	n.formerServer = nil
}
