package main

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"strake/e2e/mountmodel/linux"
	"strake/files"
	"strake/files/node"
)

// playRotation has another node keep replacing a file. An open must succeed, and reach a file that
// had the name during the call.
func playRotation(w *world) {
	ctx, keepsOld := context.Background(), w.chance(70)
	inode, newest := w.create(file, []byte{0}), byte(0)
	w.oldServer, w.namesChange = w.chance(30), true
	k := w.boot(1, setup{cacheNames: pick(w, 0, time.Second, time.Second)})[0]
	w.repeat(k, 10, func(linux.Thread) {
		w.sleep(pick(w, 0, w.delays.longest/4))
		if keepsOld {
			_, err := w.outside.Link(ctx, inode, files.RootInode, fmt.Sprint("old", newest))
			must(err)
		}
		inode = w.create("new", []byte{newest + 1})
		must(w.outside.Rename(ctx, files.RootInode, "new", files.RootInode, file, false))
		newest++
		w.trace("version %d has the name", newest)
	})
	for range 2 {
		w.repeat(k, 12, func(t linux.Thread) {
			if w.chance(40) {
				_, err := t.Stat(file)
				w.ok(err)
				return
			}
			least := newest
			w.with(t, file, pick(w, syscall.O_RDONLY, syscall.O_RDWR), func(f *linux.File) {
				got, err := f.Read(0, 1)
				if w.ok(err) && (len(got) != 1 || got[0] < least) {
					w.violate("names", "an open has reached version %v after version %d had the name", got, least)
				}
			})
		})
	}
	w.wait()
}

// playStatus has programs repeatedly stat a file whose name is cached for an hour, while another node
// extends, replaces or renames that file.
func playStatus(w *world) {
	w.delays.longest = min(w.delays.longest, 30*time.Millisecond)
	ctx, d := context.Background(), newDocument(w)
	k, least, done := w.boot(1, setup{cacheNames: time.Hour})[0], 0, false
	for range 2 {
		w.start(k, func(t linux.Thread) {
			for !done {
				want := least
				size, err := t.Stat(file)
				if w.ok(err) && size < want {
					w.violate("names", "stat shows %d bytes a second after the file had %d", size, want)
				}
				w.sleep(w.upTo(100 * time.Millisecond))
			}
		})
	}
	for i := range 8 {
		d.want = append(d.want, 2)
		if w.chance(30) {
			_, err := w.outside.Link(ctx, d.inode, files.RootInode, fmt.Sprint("old", i))
			must(err)
		}
		if w.chance(50) {
			d.writeElsewhere(d.want, 0)
		} else {
			d.inode = w.create("new", d.want)
			must(w.outside.Rename(ctx, files.RootInode, "new", files.RootInode, file, false))
		}
		size := len(d.want)
		w.rt.After(time.Second, func() { least = size })
		w.sleep(w.upTo(3 * time.Second))
	}
	done = true
	w.wait()
}

// playDirectories looks a directory up after another node has moved it, and during an outage.
func playDirectories(w *world) {
	ctx := context.Background()
	parent, err := w.outside.Mkdir(ctx, files.RootInode, "parent", 0o777, node.Creator{})
	must(err)
	_, err = w.outside.Mkdir(ctx, files.RootInode, "d", 0o777, node.Creator{})
	must(err)
	k := w.boot(1, setup{})[0]
	t := k.Thread(0)
	_, err = t.Stat("d")
	w.ok(err)
	must(w.outside.Rename(ctx, files.RootInode, "d", parent.Inode, "d", false))
	if _, err := t.Stat("parent/d"); err != nil {
		w.violate("names", "a directory that was moved is not found: %v", err)
	}
	w.cellDown, w.timeout = true, time.Second
	w.sleep(time.Second) // The node's lease on the directories ends.
	if _, err := t.Stat("parent/d"); err != syscall.EIO || k.Detached > 0 {
		w.violate("names", "a stat during an outage returns %v, and detaches %d directories", err, k.Detached)
	}
}

// playDatabase has programs on two machines compete for a database's shared memory.
func playDatabase(w *world) {
	w.create("db", nil)
	w.create("db-shm", nil)
	var users [2]int
	for i, k := range w.boot(2, setup{}) {
		w.repeat(k, 3, func(t linux.Thread) {
			w.with(t, "db-shm", syscall.O_RDWR, func(*linux.File) {
				users[i]++
				w.delay(thinking)
				if users[1-i] > 0 {
					w.violate("exclusion", "two machines use a database's shared memory")
				}
				users[i]--
			})
		})
	}
	w.wait()
}
