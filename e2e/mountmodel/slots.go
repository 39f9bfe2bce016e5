package main

import (
	"bytes"
	"slices"
	"syscall"

	"strake/e2e/mountmodel/linux"
)

// slot is a range of the file that only one program changes, always to a greater value.
type slot struct {
	offset, length int
	// attempted is the last value that the program has tried to write, written the last one for
	// which that has succeeded, and synced the last one that a sync or a close has acknowledged.
	attempted, written, synced byte
}

// check verifies that each byte of a slot has a value between least and the last attempted value.
func (s *slot) check(w *world, guarantee string, got []byte, least byte) {
	if least > 0 && len(got) < s.length || len(got) > 0 && (slices.Min(got) < least || slices.Max(got) > s.attempted) {
		w.violate(guarantee, "%d+%d has %s, want %d to %d", s.offset, s.length, runs(got), least, s.attempted)
	}
}

func (s *slot) checkFile(w *world, content []byte) {
	s.check(w, "bytes", content[min(s.offset, len(content)):min(s.offset+s.length, len(content))], s.synced)
}

func (s *slot) change(w *world, write func([]byte, int) error) {
	s.attempted++
	err := write(filled(s.attempted, s.length), s.offset)
	if w.ok(err) {
		s.written = s.attempted
	}
}

// playSlots has programs write their own parts of shared pages, by any means and without locks.
func playSlots(w *world) {
	inode := w.create(file, make([]byte, 3*w.pageSize))
	// Some kernels delay write-backs where the mount cannot see them (linux.Config.HoldsWriteBacks). A
	// write call that races with such a write-back is a known limit, so programs on those kernels only
	// store through mappings.
	onlyStores := w.chance(20)
	machines := w.boot(pick(w, 1, 2, 2), setup{holdsWriteBacks: onlyStores})
	page := w.pageSize
	slots := []*slot{{offset: 0, length: 16}, {offset: 64, length: 16}, {offset: page - 64, length: 16}, {offset: 2*page + 64, length: 16}}
	if !onlyStores {
		slots = append(slots, &slot{offset: page - 16, length: page + 32})
	}
	if w.chance(25) { // An appender gives the later descriptors direct I/O.
		_, err := machines[0].Thread(-1).Open(file, syscall.O_WRONLY|syscall.O_APPEND)
		w.ok(err)
	}
	for _, s := range slots {
		w.repeat(pick(w, machines...), 2, func(t linux.Thread) {
			s.written = s.synced // The last close may have reported a loss.
			closed := w.with(t, file, syscall.O_RDWR, func(f *linux.File) {
				for range 8 {
					w.delay(thinking)
					s.use(w, f, onlyStores)
				}
			})
			if closed {
				s.synced = s.written
			}
		})
	}
	w.disturb(machines)
	w.wait()
	content := w.committed(inode)
	for _, s := range slots {
		s.checkFile(w, content)
	}
}

// use makes one call for a slot.
func (s *slot) use(w *world, f *linux.File, onlyStores bool) {
	inOnePage := s.length < w.pageSize
	switch n := w.random.IntN(10); {
	case n < 3 && inOnePage || n < 6 && onlyStores:
		s.change(w, f.Store)
	case n < 6:
		s.change(w, f.Write)
	case n < 9:
		got, err := f.Read(s.offset, s.length)
		if !w.ok(err) || bytes.Equal(got, filled(s.written, s.length)) {
			return
		}
		err = f.Sync() // The bytes may be missing only if the program gets an error.
		if w.ok(err) {
			s.check(w, "view", got, s.written)
		}
	default:
		err := f.Sync()
		if w.ok(err) {
			s.synced = s.written
		}
	}
}

// playGrowth has programs write at increasing offsets of a file, so that each write may extend it.
func playGrowth(w *world) {
	inode := w.create(file, nil)
	machines := w.boot(2, setup{})
	var slots []*slot
	end := 0
	for i := range 3 {
		w.start(machines[i%2], func(t linux.Thread) {
			var own []*slot
			closed := w.with(t, file, syscall.O_WRONLY, func(f *linux.File) {
				for range 8 {
					w.delay(thinking)
					if w.chance(30) { // Other nodes see the growth.
						w.ok(f.Sync())
					}
					s := &slot{offset: end, length: pick(w, 16, 16, 100, w.pageSize/3)}
					end += s.length
					own = append(own, s)
					s.change(w, f.Write)
				}
			})
			if closed {
				slots = append(slots, own...)
			}
		})
	}
	w.disturb(machines)
	w.wait()
	content := w.committed(inode)
	for _, s := range slots {
		s.synced = s.written
		s.checkFile(w, content)
	}
}
