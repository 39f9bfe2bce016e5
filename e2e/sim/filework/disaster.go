package filework

import (
	"bytes"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"strake/client/simclient"
	"strake/files"
	"strake/files/fsck"
	"strake/files/node"
	"strake/internal/layout"
)

const (
	// keptFiles are written before a disaster, and never changed.
	keptFiles = 8
	// beforeDisaster is the snapshot that contains those files.
	beforeDisaster = "before"
)

// Disaster is the workload around a metadata restore or the loss of a block of the index. It begins with an empty
// file system in a healed cell. Each of its files is written once, under a name of its own.
type Disaster struct {
	*program
	content map[string][]byte      // by name, including files that were removed or never closed
	inodes  map[files.Inode]string // every inode that was handed out
	open    map[string]*node.Handle
}

// BeginDisaster writes the files that must outlive a disaster, and takes a snapshot of them. Its node keeps running.
func (m *Model) BeginDisaster(cell *simclient.Client) *Disaster {
	d := &Disaster{program: m.start(cell), content: map[string][]byte{}, inodes: map[files.Inode]string{}, open: map[string]*node.Handle{}}
	for i := range keptFiles {
		d.mustSave(d.fs, kept(i))
	}
	if !m.Cache {
		if err := cell.CreateSnapshot(Name, beforeDisaster); err != nil {
			m.Fail("F-disaster: create a snapshot: %v", err)
		}
	}
	d.pause(10 * time.Second) // garbage collection may or may not pack the files before the disaster
	return d
}

func kept(i int) string { return "kept" + strconv.Itoa(i) }

// save writes a new file with unique content.
func (d *Disaster) save(fs *node.FS, prefix string) (name string, err error) {
	name = prefix
	if d.content[name] != nil {
		name += "-" + strconv.Itoa(len(d.content))
	}
	data := make([]byte, 1+d.Rand.IntN(3*files.BlockSize))
	for i := range data {
		data[i] = byte(d.Rand.Uint32())
	}
	d.content[name] = data
	h, err := fs.CreateFile(background, files.RootInode, name, 0o644, node.Creator{})
	if err != nil {
		return name, err
	}
	a, _ := h.Attr()
	if other, used := d.inodes[a.Inode]; used {
		d.Fail("F-restore: %s gets inode %d, which %s had", name, a.Inode, other)
	}
	d.inodes[a.Inode] = name
	if _, err = h.WriteAt(background, data, 0); err != nil {
		_ = h.Abandon(background)
		return name, err
	}
	return name, h.Close(background)
}

// mustSave is save that tries again if the node had yet to learn that it lost its session or its volume.
func (d *Disaster) mustSave(fs *node.FS, prefix string) (name string) {
	var err error
	for range 3 {
		if name, err = d.save(fs, prefix); err == nil {
			return name
		}
		d.pause(5 * time.Second)
	}
	d.Fail("F-restore: %s cannot be written: %v", name, err)
	return name
}

// Churn creates and removes files, which rewrites the index. It keeps some open.
func (d *Disaster) Churn() {
	for range d.Rand.IntN(40) {
		name, err := d.save(d.fs, "churn")
		if err == nil && d.Chance(150) {
			if a, err := d.fs.Lookup(background, files.RootInode, name); err == nil {
				d.open[name], _ = d.fs.Open(background, a.Inode, false) // nil if it was evicted
			}
		} else if d.Chance(700) {
			_ = d.fs.Remove(background, files.RootInode, name, false) // it may not exist
		}
		d.pause(time.Second)
	}
	d.pause(20 * time.Second)
}

// load reads a file, and fails the run if its content is wrong. A file whose commit was lost is empty.
func (d *Disaster) load(fs *node.FS, name string) (whole bool, err error) {
	a, err := fs.Lookup(background, files.RootInode, name)
	if err != nil {
		return false, err
	}
	h, err := fs.Open(background, a.Inode, false)
	if err != nil {
		return false, err
	}
	defer func() { _ = h.Close(background) }() // it was only read
	return d.holds(h, name)
}

func (d *Disaster) holds(h *node.Handle, name string) (whole bool, err error) {
	got, err := readAll(h)
	if err == nil && len(got) > 0 && !bytes.Equal(got, d.content[name]) {
		d.Fail("F-disaster: %s reads as other bytes", name)
	}
	return err == nil && len(got) > 0, err
}

// frozen opens the file system or its snapshot as it is now, and checks it without reading all data.
func (d *Disaster) frozen(cell *simclient.Client, snapshot string, salvage bool) (fs *node.FS, report fsck.Report, err error) {
	fs, err = node.Open(background, node.Config{RT: cell.Runtime, Log: slog.New(slog.DiscardHandler), Cell: cell.FileBackend(),
		Name: layout.VolumeName{Volume: Name, Snapshot: snapshot}, Owner: "a check", Frozen: true, Salvage: salvage})
	if err == nil {
		report, err = fs.Check(background, false, func(int64) {})
	}
	return fs, report, err
}

// views returns the file system, as "", and its snapshot if it has one.
func (d *Disaster) views() []string {
	if d.Cache {
		return []string{""}
	}
	return []string{"", beforeDisaster}
}

// CheckRestored checks the file system after a metadata restore. If moved is false, all data that the
// backup refers to still exists.
func (d *Disaster) CheckRestored(moved bool) {
	for _, snapshot := range d.views() {
		fs, report, err := d.frozen(d.cell, snapshot, false)
		if err != nil || len(report.Problems) != len(report.Lost) {
			d.Fail("F-restore: the check of %q finds %q, %v", snapshot, report.Problems, err)
			return
		}
		for i := range keptFiles {
			switch whole, err := d.load(fs, kept(i)); {
			case whole:
				d.Rare("a file read after a restore")
			case d.Cache && (err == syscall.ENOENT || err == syscall.ESTALE):
			case (moved || d.Cache) && err != nil && slices.Contains(report.Lost, "/"+kept(i)):
				d.Rare("a file named as lost after a restore")
			default:
				d.Fail("F-restore: %s of %q is neither whole nor named as lost: %v", kept(i), snapshot, err)
			}
		}
		_ = fs.Close(background) // it was only read
	}
	nodes := []*node.FS{d.fs, d.start(d.cell).fs}
	for i := range 6 {
		name := d.mustSave(nodes[i%2], "new")
		if whole, err := d.load(nodes[1-i%2], name); !whole {
			d.Fail("F-restore: the new file %s cannot be read on the other node: %v", name, err)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(d.content)) {
		if h := d.open[name]; h != nil {
			_, _ = d.holds(h, name) // its commit may have been lost
		}
		for _, fs := range nodes {
			_, _ = d.load(fs, name) // likewise
		}
	}
}

// CheckSalvage checks what can be read after a block of the index was lost.
func (d *Disaster) CheckSalvage(cell *simclient.Client) {
	for _, snapshot := range d.views() {
		fs, report, err := d.frozen(cell, snapshot, true)
		if err != nil {
			d.Fail("F-salvage: %q cannot be salvaged: %v", snapshot, err)
			return
		}
		whole := 0
		for _, name := range slices.Sorted(maps.Keys(d.content)) {
			if ok, _ := d.load(fs, name); ok && strings.HasPrefix(name, "kept") {
				whole++
			}
		}
		switch damaged := fs.IndexDamage() != ""; {
		case !damaged && !d.Cache && (whole < keptFiles || len(report.Problems) > 0):
			d.Fail("F-salvage: %q has %d files and the problems %q, but no damage is reported", snapshot, whole, report.Problems)
		case damaged && whole > 0:
			d.Rare("files salvaged from a damaged index")
		}
		if _, err := fs.Mkdir(background, files.RootInode, "new", 0, node.Creator{}); err != syscall.EROFS {
			d.Fail("F-salvage: a change of %q gives %v", snapshot, err)
		}
		_ = fs.Close(background) // it was only read
	}
}
