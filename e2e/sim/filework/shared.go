package filework

import (
	"strconv"
	"syscall"
	"time"

	"strake/client/simclient"
	"strake/files"
	"strake/files/locks"
	"strake/files/node"
)

// sharedFile is a file that several nodes have open for writing at once. It is created at its first use, and keeps its name.
type sharedFile int

const (
	logFile     sharedFile = iota // gets appends
	slotFile                      // gets writes to bytes that no other task writes
	flockFile                     // is locked as a whole
	rangeFile                     // is locked in ranges
	guardedFile                   // is written under the locks of flockFile and rangeFile
	sharedFiles
)

func (f sharedFile) name() string { return "shared" + strconv.Itoa(int(f)) }

// share uses the shared files.
func (p *program) share() {
	for !p.Resting {
		p.pause(time.Second)
		switch n := p.Rand.IntN(100); {
		case n < 15:
			p.appendRecords()
		case n < 30:
			p.fillSlots()
		case n < 40:
			_ = p.readRecords(sharedFile(p.Rand.IntN(2))) // errors are expected under faults
		case p.fs.SharesLocks():
			p.useLock()
		}
	}
}

// maybeInjectFault lets the simulator aim a fault at this node or its name server now, while the node holds a
// lock or a write lease. See Model.Exposed.
func (p *program) maybeInjectFault() {
	session := p.link.sessions[len(p.link.sessions)-1]
	p.Exposed(p.cell, func() bool { return p.endedAt[session] != 0 })
}

func (p *program) openShared(f sharedFile, write bool) (*node.Handle, error) {
	return p.openOrCreate(f.name(), write)
}

// openOrCreate looks a file up and opens it. It creates the file for writing if there is none.
func (p *program) openOrCreate(name string, write bool) (*node.Handle, error) {
	found, err := p.fs.Lookup(background, files.RootInode, name)
	if err == syscall.ENOENT && write {
		return p.fs.CreateFile(background, files.RootInode, name, 0o644, node.Creator{})
	}
	if err != nil {
		return nil, err
	}
	return p.fs.OpenFound(background, found, write)
}

// TakeOver takes the locks and the write lease of each shared file. It never returns if an idle node has
// kept a lock or a write lease.
func (m *Model) TakeOver(cell *simclient.Client) {
	if m.Cache {
		return
	}
	p := m.start(cell)
	for f := range sharedFiles {
		h, err := p.openShared(f, true)
		if err != nil { // An idle node may have created it just now.
			continue
		}
		_ = h.Extend(background, 0) // Only a hang counts as a failure, because the faults have only just ended.
		_ = h.Lock(background, locks.Whole(locks.Flock, p.newOwner(), true), nil, node.WaitInQueue)
		_ = h.Lock(background, locks.Whole(locks.Range, p.newOwner(), true), nil, node.WaitInQueue)
		_ = h.Close(background)
	}
	_ = p.fs.Close(background)
}

// checkShared checks the shared files in a healed cell, where the locks of all other nodes must end.
func (p *program) checkShared() {
	for _, f := range []sharedFile{logFile, slotFile} {
		if err := p.readRecords(f); err != nil {
			p.Fail("F-end: %s cannot be read: %v", f.name(), err)
		}
	}
	for _, f := range []sharedFile{flockFile, rangeFile} {
		if err := p.readLastRevisions(f); err != nil {
			p.Fail("F-end: %s cannot be locked and read: %v", f.name(), err)
		}
	}
}

func (p *program) removeShared() {
	for f := range sharedFiles {
		if err := p.fs.Remove(background, files.RootInode, f.name(), false); err != nil && err != syscall.ENOENT {
			p.Fail("F-end: %s cannot be removed: %v", f.name(), err)
		}
	}
}
