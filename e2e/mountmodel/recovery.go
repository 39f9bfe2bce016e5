package main

import (
	"cmp"
	"slices"
	"syscall"

	"strake/e2e/mountmodel/linux"
	"strake/files"
)

// startJob starts a program that prints to its own file, and that no fault may affect. It holds a lock
// on another file meanwhile. The returned function checks its output.
func (m *faultyMachine) startJob(output, locked string, flags int, kind uint32) (check func()) {
	inode := m.create(output, nil)
	d := &document{world: m.world, inode: inode}
	m.start(m.kernel, func(t linux.Thread) {
		m.with(t, locked, flags, func(lock *linux.File) {
			m.ok(lock.Flock(kind))
			closed := m.with(t, output, syscall.O_APPEND|pick(m.world, syscall.O_WRONLY, syscall.O_RDWR), func(f *linux.File) {
				for line := range byte(12) {
					m.delay(thinking)
					d.want = append(d.want, filled(line, 10)...)
					d.changed(f.Write(filled(line, 10), 0))
				}
			})
			d.unknown = d.unknown || !closed
			_, err := lock.Read(0, 1)
			m.ok(err)
		})
	})
	return func() { d.expect("bytes", m.committed(inode), d.want) }
}

// playJobs has jobs hold locks that no other node takes from them, through faults of any length.
func playJobs(w *world) {
	w.create(file, []byte{1})
	w.create("own", []byte{1})
	m := w.bootFaulty()
	checkReader := m.startJob("first", file, syscall.O_RDONLY, syscall.F_RDLCK)
	checkWriter := m.startJob("second", "own", syscall.O_RDWR, syscall.F_WRLCK)
	w.repeat(w.boot(1, setup{})[0], 4, func(t linux.Thread) {
		w.with(t, file, syscall.O_RDONLY, func(f *linux.File) { w.ok(f.Flock(syscall.F_RDLCK)) })
		w.sleep(w.upTo(pastExpiry))
	})
	m.injectFaults(50)
	w.wait()
	checkReader()
	checkWriter()
}

// playTakeovers is playLocks with faults that end no session, so that all locks hold. Only the
// stores of mappings can be lost.
func playTakeovers(w *world) {
	d, m := newDocument(w), w.bootFaulty()
	w.mayLose = w.chance(30)
	d.neverStores = !w.mayLose
	m.injectFaults(0)
	d.editUnderLocks([]*linux.Kernel{m.kernel, w.boot(1, setup{})[0]})
}

// chain is a file to which each holder of a lock adds a byte, at the end that it has read.
type chain struct {
	*faultyMachine
	name         string
	last         byte
	acknowledged []byte
}

// playLosses has another node take over the lock of a node that is down or paused. The former holder must
// not overwrite the next holder's bytes, in the locked file or in another, and another job on its node must
// not be affected.
func playLosses(w *world) {
	inodes := map[string]files.Inode{}
	for _, name := range []string{file, "guarded", "own"} {
		inodes[name] = w.create(name, nil)
	}
	c := &chain{faultyMachine: w.bootFaulty(), name: pick(w, file, "guarded")}
	checkJob := c.startJob("output", "own", syscall.O_RDWR, syscall.F_WRLCK)
	for range 2 {
		w.repeat(c.kernel, 3, func(t linux.Thread) {
			err := c.extend(t)
			if c.sessionLosses > 0 && (err == syscall.EIO || err == syscall.ENOLCK) {
				w.failed++
				err = nil
			}
			w.ok(err)
		})
	}
	w.repeat(w.boot(1, setup{})[0], 6, func(t linux.Thread) { w.ok(c.extend(t)) })
	c.injectFaults(70)
	w.wait()
	checkJob()
	content := w.committed(inodes[c.name])
	for _, value := range c.acknowledged {
		if !slices.Contains(content, value) {
			w.violate("bytes", "%d is missing in %v", value, content)
		}
	}
}

func (c *chain) extend(t linux.Thread) (err error) {
	lock, err := t.Open(file, syscall.O_RDWR)
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, lock.Close()) }()
	if err := lock.Flock(syscall.F_WRLCK); err != nil {
		return err
	}
	c.ok(nil)
	f, err := t.Open(c.name, syscall.O_RDWR)
	if err != nil {
		return err
	}
	c.last++
	value := c.last
	content, err := f.Read(0, 256)
	if err == nil {
		c.ok(nil)
		c.delay(thinking)
		err = f.Write([]byte{value}, len(content))
	}
	err = cmp.Or(err, f.Close())
	if err == nil {
		c.acknowledged = append(c.acknowledged, value)
	}
	return err
}
