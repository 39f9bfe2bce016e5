package filework

import (
	"cmp"
	"encoding/binary"
	"syscall"
	"time"

	"strake/files/node"
	"strake/internal/errs"
)

// Each lock guards a register in the locked file, and one in guardedFile. A holder reads a register and replaces its value.
// The registers of one file share a block.

const registerBytes = 8

// register is a place in a shared file that holds the number of a revision, or 0.
type register struct {
	file   sharedFile
	offset uint64
}

// revision is a value that a holder has tried to write. Its number is one more than its index in Model.revisions.
type revision struct {
	register
	parent uint64 // the number that the holder had read
	late   bool   // its lock had gone to another holder when the write began
	acked  bool   // it is known to be committed
}

// registers returns the registers that a lock guards in a file.
func (h *hold) registers(f sharedFile) (list []register) {
	if h.file == flockFile {
		return []register{{f, lockedBytes * registerBytes}}
	}
	for i := h.First; i <= h.Last; i++ {
		list = append(list, register{f, i * registerBytes})
	}
	return list
}

func (m *Model) acknowledge(revisions []uint64) {
	for _, number := range revisions {
		r := &m.revisions[number-1]
		r.acked = true
		if r.late {
			m.Fail("F-guarded: revision %d of %s is committed, though another had been granted its lock before the write", number, r.file.name())
		}
	}
}

// useGuarded reads what a lock guards, and updates it if the lock is exclusive. It returns its revisions in the locked file.
func (p *program) useGuarded(locked *node.Handle, held *hold) (written []uint64) {
	if locked.CatchUp(background) != nil {
		return nil
	}
	if p.Chance(600) {
		written, _ = p.update(locked, held, held.file) // A program may ignore an error, which must not corrupt the registers.
	}
	if p.Chance(600) {
		p.updateGuardedFile(held)
	}
	return written
}

func (p *program) updateGuardedFile(held *hold) {
	h, err := p.openShared(guardedFile, true)
	if err != nil {
		return
	}
	written, err := p.update(h, held, guardedFile)
	if errs.KindOf(err) == errs.LeaseLost && held.mayBeLost() {
		p.Rare("a change refused after a lost lock")
	}
	if h.Close(background) == nil {
		p.acknowledge(written)
	}
}

// update reads the registers that a lock guards in a file. If the lock is exclusive, it then gives them new revisions.
func (p *program) update(h *node.Handle, held *hold, f sharedFile) (written []uint64, _ error) {
	for _, r := range held.registers(f) {
		parent, err := p.readRegister(h, held, r)
		if err != nil {
			return written, err
		}
		if held.Exclusive || p.Chance(200) {
			p.maybeInjectFault()
		}
		p.pause(100 * time.Millisecond)
		if !held.Exclusive {
			continue
		}
		p.revisions = append(p.revisions, revision{register: r, parent: parent, late: p.superseded(held)})
		number := uint64(len(p.revisions))
		_, err = h.WriteAt(held.context(), binary.BigEndian.AppendUint64(nil, number), r.offset)
		p.Note("revision", number, parent, held.Owner, uint64(errs.KindOf(err)))
		if err != nil {
			return written, err
		}
		written = append(written, number)
	}
	return written, nil
}

// readRegister returns the number in a register. That revision must descend from all revisions that have
// been acknowledged.
func (p *program) readRegister(h *node.Handle, held *hold, r register) (number uint64, _ error) {
	value := make([]byte, registerBytes)
	if _, err := h.ReadAt(background, value, r.offset); err != nil {
		return 0, err
	}
	number = binary.BigEndian.Uint64(value)
	if number > uint64(len(p.revisions)) || number != 0 && p.revisions[number-1].register != r {
		p.Fail("F-guarded: %s has %d at %d, which nobody wrote there", r.file.name(), number, r.offset)
		return 0, syscall.EIO
	}
	ancestor := number
	for i := uint64(len(p.revisions)); i > 0 && !held.mayBeLost(); i-- {
		switch revision := p.revisions[i-1]; {
		case i == ancestor:
			ancestor = revision.parent
		case revision.register == r && revision.acked:
			p.Fail("F-guarded: owner %d reads revision %d of %s, which does not descend from revision %d", held.Owner, number, r.file.name(), i)
		}
	}
	return number, nil
}

// readLastRevisions locks a file exclusively, and checks all registers that the lock guards.
func (p *program) readLastRevisions(f sharedFile) error {
	locked, err := p.openShared(f, false)
	if err != nil {
		return ignoreMissing(err)
	}
	held := p.wholeLock(f, true)
	if err := p.lock(background, locked, held, node.WaitInQueue); err != nil {
		return err
	}
	return cmp.Or(p.readRegisters(held, f), p.readRegisters(held, guardedFile), p.unlockAndClose(locked, held))
}

func (p *program) readRegisters(held *hold, f sharedFile) error {
	h, err := p.openShared(f, false)
	if err != nil {
		return ignoreMissing(err)
	}
	for _, r := range held.registers(f) {
		_, readErr := p.readRegister(h, held, r)
		err = cmp.Or(err, readErr)
	}
	return cmp.Or(err, h.Close(background))
}

// ignoreMissing drops the error for a shared file that no node has created yet.
func ignoreMissing(err error) error {
	if err == syscall.ENOENT {
		return nil
	}
	return err
}
