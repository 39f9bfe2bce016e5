package main

import (
	"bytes"
	"context"
	"syscall"
	"time"

	"strake/e2e/mountmodel/linux"
	"strake/files"
)

// document is a file that programs edit one after another. Each must see the content that the previous
// editor left.
type document struct {
	*world
	inode files.Inode
	want  []byte
	value byte // the byte that the last edit wrote
	// unknown says that an edit has failed, so that the content can no longer be predicted.
	unknown     bool
	editing     bool
	neverStores bool // edits use no mapping
	shrinks     bool // edits may shorten the file
}

func newDocument(w *world) *document {
	d := &document{world: w, want: filled(1, w.pageSize+100), value: 1}
	d.inode = w.create(file, d.want)
	return d
}

// changed takes the result of a call that changes or commits the file.
func (d *document) changed(err error) {
	succeeded := d.ok(err)
	d.unknown = d.unknown || !succeeded
}

func (d *document) expect(guarantee string, got, want []byte) {
	if !d.unknown && !d.zeroedLate && !bytes.Equal(got, want) {
		d.violate(guarantee, "got %s, want %s", runs(got), runs(want))
	}
}

// read checks the file through a mapping, or through its descriptor.
func (d *document) read(f *linux.File) {
	read, length, want := f.Read, len(d.want)+1, d.want
	if d.chance(40) {
		read, length, want = f.Load, 8, d.want[:8]
	}
	got, err := read(0, length)
	if d.ok(err) {
		d.expect("view", got, want)
	}
}

func (d *document) edit(f *linux.File) {
	d.value++
	data := filled(d.value, 8)
	switch n := d.random.IntN(4); {
	case n == 0 && !d.neverStores:
		copy(d.want, data)
		d.changed(f.Store(data, 0))
	case n == 1:
		copy(d.want, data)
		d.changed(f.Write(data, 0))
	case n == 2 && d.shrinks:
		d.want = d.want[:d.pageSize]
		d.changed(f.Truncate(len(d.want)))
	default:
		end, err := f.End()
		if d.ok(err) {
			d.want = append(d.want, data...)
			d.changed(f.Write(data, end))
		}
	}
}

// work reads and edits the file, while no other program should.
func (d *document) work(f *linux.File) {
	if d.editing {
		d.violate("exclusion", "two programs hold the lock")
	}
	d.editing = true
	for range 3 {
		pick(d.world, d.read, d.edit)(f)
		d.delay(thinking)
	}
	d.editing = false
}

func (d *document) finish(machines []*linux.Kernel) {
	d.disturb(machines)
	d.wait()
	d.expect("bytes", d.committed(d.inode), d.want)
}

// playLocks has the editors take a lock, which they release by an unlock or by closing the file.
func playLocks(w *world) { newDocument(w).editUnderLocks(w.boot(2, setup{})) }

func (d *document) editUnderLocks(machines []*linux.Kernel) {
	w := d.world
	d.shrinks = w.chance(50)
	for i := range 3 {
		w.repeat(machines[i%2], 2, func(t linux.Thread) {
			f, err := t.Open(file, syscall.O_RDWR)
			if !w.ok(err) {
				return
			}
			for left := 2; left >= 0; left-- {
				err := f.Flock(syscall.F_WRLCK)
				if !w.ok(err) {
					break
				}
				d.work(f)
				if left > 0 {
					d.changed(f.Flock(syscall.F_UNLCK))
				}
			}
			d.changed(f.Close())
		})
	}
	d.finish(machines)
}

// playOpens has the editors rely on close-to-open consistency alone.
func playOpens(w *world) {
	w.oldServer = w.chance(30)
	d, machines := newDocument(w), w.boot(2, setup{cacheNames: pick(w, 0, 0, time.Second)})
	d.shrinks = w.chance(50)
	if !w.oldServer && w.chance(30) {
		_, err := machines[0].Thread(-1).Open(file, syscall.O_RDWR) // It stays open.
		w.ok(err)
	}
	lock, unlock := w.mutex()
	for i := range 3 {
		w.repeat(machines[i%2], 5, func(t linux.Thread) {
			lock()
			defer unlock()
			flags := pick(w, syscall.O_RDONLY, syscall.O_RDWR, syscall.O_RDWR, syscall.O_WRONLY|syscall.O_APPEND|syscall.O_DIRECT)
			f, err := t.Open(file, flags)
			switch {
			case !w.ok(err):
				return
			case flags == syscall.O_RDONLY:
				d.read(f)
			case flags == syscall.O_RDWR:
				d.work(f)
			default:
				d.want = append(d.want, 0xff)
				d.changed(f.Write([]byte{0xff}, 0))
			}
			d.changed(f.Close())
		})
	}
	d.finish(machines)
}

// playWatcher checks that a writer's mapping eventually shows another node's change without any call.
func playWatcher(w *world) {
	d := newDocument(w)
	w.with(w.boot(1, setup{})[0].Thread(0), file, syscall.O_RDWR, func(f *linux.File) {
		d.read(f)
		d.writeElsewhere(filled(2, 8), 0)
		d.changed(f.Write([]byte{3}, w.pageSize))
		w.sleep(2*time.Second + 5*w.delays.longest)
		got, err := f.Load(0, 8)
		if w.ok(err) {
			d.expect("view", got, filled(2, 8))
		}
	})
}

// playTruncation has a program shorten a file whose growth its mount has just seen. The file must then have
// the size to which the program truncated it.
func playTruncation(w *world) {
	d, machines := newDocument(w), w.boot(1, setup{})
	w.disturb(machines)
	w.with(machines[0].Thread(0), file, syscall.O_WRONLY, func(f *linux.File) {
		for range 4 {
			d.writeElsewhere([]byte{2}, 2*w.pageSize)
			w.delay(thinking)
			d.changed(f.Truncate(w.pageSize))
			for range 4 {
				w.delay(thinking)
				end, err := f.End()
				if w.ok(err) && !d.unknown && end != w.pageSize {
					w.violate("view", "the file ends at %d after a truncation to %d", end, w.pageSize)
				}
			}
		}
	})
}

func (d *document) writeElsewhere(data []byte, offset int) {
	ctx := context.Background()
	h, err := d.outside.Open(ctx, d.inode, true)
	must(err)
	_, err = h.WriteAt(ctx, data, uint64(offset))
	must(err)
	must(h.Close(ctx))
}

// playTail has programs read a file that another node keeps extending. Each must see all data whose writer
// closed the file before the program's open, however long that open takes.
func playTail(w *world) {
	d, machines := newDocument(w), w.boot(1, setup{cacheNames: pick(w, 0, 0, time.Second)})
	pause := min(w.delays.longest, 4*time.Second)
	w.repeat(machines[0], 20, func(linux.Thread) {
		w.sleep(w.upTo(pause))
		d.writeElsewhere([]byte{2}, len(d.want))
		d.want = append(d.want, 2)
		w.trace("the file has %d bytes", len(d.want))
	})
	for range 3 {
		w.repeat(machines[0], 8, func(t linux.Thread) {
			w.sleep(w.upTo(pause))
			want := d.want
			w.with(t, file, syscall.O_RDONLY, func(f *linux.File) {
				got, err := f.Read(0, len(want))
				if w.ok(err) {
					d.expect("view", got, want)
				}
			})
		})
	}
	d.finish(machines)
}
