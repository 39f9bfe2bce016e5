package filework

import (
	"context"
	"log/slog"
	"slices"
	"strconv"
	"syscall"
	"time"

	"strake/client/simclient"
	"strake/files"
	"strake/files/fsck"
	"strake/files/locks"
	"strake/files/node"
	"strake/internal/errs"
	"strake/internal/layout"
)

const (
	// Name is the file system's name.
	Name = "files"
	// maxFile bounds the size of a file, in bytes.
	maxFile = 128 << 10
	// expiryMargin is how long a session's end may take to become durable.
	expiryMargin = 30 * time.Second
	// unsharedNodes is how many nodes of 1000 do not share their locks.
	unsharedNodes = 100
)

var background = context.Background()

// program is one incarnation of a node. Like a mount's calls, its calls have no deadline.
type program struct {
	*Model
	cell     *simclient.Client
	link     *link
	fs       *node.FS
	writing  map[files.Inode]bool // the inodes that one of its tasks writes
	drafts   []*draft
	renaming int // calls in flight

	fillingSlots bool // one of its tasks writes the slots
}

func (m *Model) open(cell *simclient.Client, snapshot string, frozen bool) (*node.FS, error) {
	return node.Open(background, nodeConfig(cell, cell.FileBackend(), snapshot, frozen))
}

func nodeConfig(cell *simclient.Client, backend files.Cell, snapshot string, frozen bool) node.Config {
	return node.Config{RT: cell.Runtime, Log: slog.New(slog.DiscardHandler), Cell: backend,
		Name: layout.VolumeName{Volume: Name, Snapshot: snapshot}, Owner: "a node", Frozen: frozen}
}

func (m *Model) start(cell *simclient.Client) *program { return m.startWith(cell, nil) }

// startWith starts a node that continues the job j, unless j is nil. The job waits for the next process
// if this one does not share its locks.
func (m *Model) startWith(cell *simclient.Client, j *job) *program {
	p := &program{Model: m, cell: cell, writing: map[files.Inode]bool{}}
	p.link = &link{Cell: cell.FileBackend(), unshared: !m.Resting && m.Chance(unsharedNodes)}
	hasJob := j != nil && !p.link.unshared && !m.Cache
	for p.fs == nil {
		p.pause(200 * time.Millisecond)
		cfg := nodeConfig(cell, p.link, "", false)
		if hasJob {
			p.inherit(j, &cfg)
		}
		p.fs, _ = node.Open(background, cfg) // the cell may be down
	}
	if hasJob {
		h := p.adopt(j)
		cell.Go(func() { p.runJob(j, h) })
	}
	return p
}

// Run does random operations in several tasks, until the process is killed or Resting is set.
func (m *Model) Run(machine int, cell *simclient.Client) {
	p := m.startWith(cell, m.jobOn(machine))
	if !m.Cache {
		cell.Go(p.share)
		cell.Go(p.share)
		cell.Go(p.changeWatchedDirs)
		cell.Go(p.pollWatchedDirs)
	}
	if m.Teams {
		cell.Go(p.useTeam)
	}
	cell.Go(p.work)
	p.work()
}

func (p *program) pause(most time.Duration) { _ = p.cell.Sleep(background, p.Between(0, most)) }

func (p *program) work() {
	for !p.Resting {
		p.pause(300 * time.Millisecond)
		p.Ops++
		switch n, name, to := p.Rand.IntN(100), p.Rand.IntN(nameCount), p.Rand.IntN(nameCount); {
		case n < 35:
			_ = p.write(name) // errors are expected under faults
		case n < 75:
			p.read(name)
		case n < 85:
			p.rename(name, to)
		case n < 93:
			p.remove(name)
		case !p.Cache:
			p.useSnapshots()
		}
	}
}

func (p *program) rename(name, to int) {
	for _, d := range p.drafts {
		p.expose(d)
	}
	p.renaming++
	end := p.begin(nameCall{rename, name, to})
	end(0, p.fs.Rename(background, files.RootInode, strconv.Itoa(name), files.RootInode, strconv.Itoa(to), false))
	p.renaming--
}

// draft is a file that a task is writing.
type draft struct {
	inode   files.Inode
	content []byte
	// exposed says that the node has renamed a file meanwhile. If it was this one, a cache shows it before its close.
	exposed bool
}

// expose makes the present content of a draft in a cache, and each later one, a version that a reader may get.
func (p *program) expose(d *draft) {
	if p.Cache && !d.exposed {
		d.exposed = true
		p.wrote(d.inode, d.content)
	}
}

func (p *program) remove(name int) {
	end := p.begin(nameCall{op: remove, name: name})
	end(0, p.fs.Remove(background, files.RootInode, strconv.Itoa(name), false))
}

func (p *program) lookup(name int) (files.Inode, error) {
	end := p.begin(nameCall{op: lookup, name: name})
	a, err := p.fs.Lookup(background, files.RootInode, strconv.Itoa(name))
	end(a.Inode, err)
	return a.Inode, err
}

// read reads a file, and sometimes keeps it open while others change or remove it.
func (p *program) read(name int) {
	since, began := p.tick(), p.Now
	inode, err := p.lookup(name)
	if err != nil {
		return
	}
	h, err := p.fs.Open(background, inode, false)
	if err != nil {
		return // it was removed meanwhile
	}
	if p.Chance(150) && !p.Done {
		p.pause(4 * time.Second)
	}
	content, err := readAll(h)
	p.Note("read", uint64(inode), uint64(len(content)), uint64(errs.KindOf(err)))
	switch expired := p.expired != 0 && p.expired > began-expiryMargin; {
	case err == nil:
		p.checkContent("F-content", inode, since, content)
	case p.Done:
		p.Fail("F-end: inode %d cannot be read: %v", inode, err)
	case err == syscall.ESTALE && !expired && !p.Cache:
		p.Fail("F-open: the data of inode %d was freed while it was open", inode)
	}
	_ = h.Close(background) // it was only read
}

func readAll(h *node.Handle) ([]byte, error) {
	content := make([]byte, maxFile)
	n, err := h.ReadAt(background, content, 0)
	return content[:n], err
}

// openForWriting creates a file or opens the one that has the name, unless the node's other task is writing
// that file.
func (p *program) openForWriting(name int) (h *node.Handle, inode files.Inode, err error) {
	end := p.begin(nameCall{op: create, name: name})
	if h, err = p.fs.CreateFile(background, files.RootInode, strconv.Itoa(name), 0o644, node.Creator{}); err == nil {
		a, _ := h.Attr()
		end(a.Inode, nil)
		if p.writing[a.Inode] { // the other task has found it before this one has run
			return nil, 0, h.Close(background)
		}
		p.writing[a.Inode] = true
		return h, a.Inode, nil
	}
	end(0, err)
	if inode, err = p.lookup(name); err != nil || p.writing[inode] || p.Cache {
		return nil, 0, err
	}
	p.writing[inode] = true
	if h, err = p.fs.Open(background, inode, true); err != nil {
		delete(p.writing, inode)
	}
	return h, inode, err
}

// write changes a file a few times, as its only writer. On a node that uses write leases, that needs an
// advisory lock.
func (p *program) write(name int) error {
	since := p.tick()
	h, inode, err := p.openForWriting(name)
	if h == nil {
		return err
	}
	defer delete(p.writing, inode)
	var content []byte
	if p.fs.UsesLeases() {
		if err = h.Lock(background, locks.Whole(locks.Flock, p.newOwner(), true), nil, node.WaitBriefly); err == nil {
			err = h.CatchUp(background)
		}
	}
	if err == nil && !p.Cache {
		if content, err = readAll(h); err == nil {
			p.checkContent("F-content", inode, since, content)
		}
	}
	if err != nil {
		_ = h.Close(background) // nothing was written
		return err
	}
	return p.changeAndClose(h, inode, content)
}

func (p *program) changeAndClose(h *node.Handle, inode files.Inode, content []byte) (err error) {
	version := 0
	d := &draft{inode: inode, content: content}
	p.drafts = append(p.drafts, d)
	defer func() { p.drafts = slices.DeleteFunc(p.drafts, func(other *draft) bool { return other == d }) }()
	if p.renaming > 0 {
		p.expose(d)
	}
	for range 1 + p.Rand.IntN(4) {
		content, err = p.change(h, content)
		d.content = slices.Clone(content)
		if !p.Cache || d.exposed {
			version = p.wrote(inode, content)
		}
		if err == nil && p.Chance(250) {
			if err = h.Sync(background); err == nil {
				p.acknowledged(inode, version)
			}
		}
		if err != nil {
			p.Rare("a writer of a file is told of a failure")
			_ = h.Abandon(background)
			return err
		}
		if p.Chance(60) && !p.Done {
			p.pause(8 * time.Second)
		}
	}
	if p.Cache {
		version = p.wrote(inode, content)
	}
	if err = h.Close(background); err == nil {
		p.acknowledged(inode, version)
	}
	p.Note("closed", uint64(inode), uint64(version), uint64(errs.KindOf(err)))
	return err
}

// change truncates or writes, and returns the new content.
func (p *program) change(h *node.Handle, content []byte) (_ []byte, err error) {
	resize := func(n int) { content = append(content[:min(n, len(content))], make([]byte, max(0, n-len(content)))...) }
	off := p.Rand.IntN(maxFile / 2)
	if p.Chance(150) {
		if err = h.Truncate(background, uint64(off)); err == nil {
			resize(off)
		}
		return content, err
	}
	data, mark := make([]byte, 1+p.Rand.IntN(maxFile/2)), p.Rand.Uint64()
	for i := range data {
		data[i] = byte(mark>>(i%8*8)) + byte(i>>12)
	}
	n, err := h.WriteAt(background, data, uint64(off))
	if n > 0 {
		resize(max(len(content), off+n))
		copy(content[off:], data[:n])
	}
	return content, err
}

// Finish checks a healed cell, and removes all files and snapshots. With write, it first writes one more file.
func (m *Model) Finish(cell *simclient.Client, write bool) {
	p := m.start(cell)
	for name := range nameCount {
		p.read(name)
	}
	if !p.Cache {
		p.checkShared()
	}
	p.checkIndex()
	p.checkJobs()
	if p.Teams {
		p.checkTeam()
	}
	for _, s := range p.snapshots {
		p.readSnapshot(s)
		if err := cell.RemoveSnapshot(Name, s.name); err != nil && errs.KindOf(err) != errs.NotFound {
			p.Fail("F-end: remove snapshot %s: %v", s.name, err)
		}
	}
	for name := range nameCount {
		p.remove(name)
	}
	p.removeShared()
	if write {
		if err := p.write(0); err != nil {
			p.Fail("F-end: a file cannot be written: %v", err)
		}
		p.read(0)
		p.remove(0)
	}
	_ = p.fs.Close(background) // no file is open
}

func (p *program) checkIndex() {
	fs, err := p.open(p.cell, "", true)
	var report fsck.Report
	if err == nil {
		report, err = fs.Check(background, true, func(int64) {})
		_ = fs.Close(background) // it was only read
	}
	if err != nil || len(report.Problems) > 0 {
		p.Fail("F-end: the check finds %v, %v", report.Problems, err)
	}
}
