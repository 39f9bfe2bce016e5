package main

import (
	"bytes"
	"slices"
	"syscall"

	"strake/e2e/mountmodel/linux"
)

// headerBytes is the size of the part of a log that a mapping may change.
const headerBytes = 16

// journal is the state of playLog.
type journal struct {
	*world
	records      int      // counts the attempts to append
	acknowledged [][]byte // the records whose file has been closed without an error
	// mustBeDirect says that each descriptor which appends should bypass the page cache.
	mustBeDirect bool
}

// playLog has programs append records by every route that the kernel has. Each must end up in the
// file exactly once, and whole.
func playLog(w *world) {
	inode := w.create(file, make([]byte, headerBytes))
	w.oldServer = w.chance(15)
	machines := w.boot(2, setup{})
	j, header := &journal{world: w}, &slot{length: headerBytes}
	switch n := w.random.IntN(3); {
	case n == 0 || w.oldServer:
		w.disturb(machines)
	case n == 1:
		j.mustBeDirect = w.linux.MapsDirect
	default:
		j.mapHeader(machines[0], header)
		// A buffered append into a page that a mapping has changed is a known limit.
		if !w.linux.MapsDirect {
			machines = machines[1:]
		}
	}
	for i := range 3 {
		w.repeat(machines[i%len(machines)], 2, j.appendSome)
	}
	w.wait()
	content := w.committed(inode)
	header.checkFile(w, content)
	size := headerBytes
	for _, record := range j.acknowledged {
		size += len(record)
		if count := bytes.Count(content, record); count != 1 {
			w.violate("bytes", "the record %s is %d times in %s", runs(record), count, runs(content))
		}
	}
	if w.failed == 0 && len(content) != size {
		w.violate("bytes", "the log has %d bytes, want %d", len(content), size)
	}
}

// mapHeader starts a program that keeps changing the log's first bytes through a mapping.
func (j *journal) mapHeader(k *linux.Kernel, header *slot) {
	f, err := k.Thread(-1).Open(file, syscall.O_RDWR|syscall.O_APPEND)
	if !j.ok(err) {
		return
	}
	j.start(k, func(linux.Thread) {
		for range 20 {
			j.delay(thinking)
			header.change(j.world, f.Store)
			if j.chance(50) {
				k.Reclaim()
			}
			if j.chance(20) {
				_, err := f.End()
				j.ok(err)
			}
		}
		err := f.Close()
		if j.ok(err) {
			header.synced = header.written
		}
	})
}

func (j *journal) appendSome(t linux.Thread) {
	flags := syscall.O_APPEND | pick(j.world, syscall.O_WRONLY, syscall.O_RDWR, syscall.O_WRONLY|syscall.O_DIRECT)
	var appended [][]byte
	closed := j.with(t, file, flags, func(f *linux.File) {
		for range 3 {
			j.delay(thinking)
			record := j.newRecord()
			bufferSize := pick(j.world, j.pageSize, max(1, len(record)*j.pageSize/(3<<20))) // for three pieces
			err := f.WriteVector(record, 0, bufferSize)
			if !j.ok(err) {
				continue
			}
			appended = append(appended, record)
			if j.mustBeDirect && flags&syscall.O_RDWR != 0 {
				j.checkView(f, record)
			}
		}
	})
	if closed {
		j.acknowledged = append(j.acknowledged, appended...)
	}
}

// newRecord returns bytes that no other record has, and that show the order of their pieces.
func (j *journal) newRecord() []byte {
	j.records++
	first, third := byte(100+3*j.records), pick(j.world, 10, 300, j.pageSize/8)
	return slices.Concat(filled(first, third), filled(first+1, third), filled(first+2, third))
}

// checkView verifies that a program finds its record before the end of the file.
func (j *journal) checkView(f *linux.File, record []byte) {
	end, err := f.End()
	if !j.ok(err) {
		return
	}
	got, err := f.Read(0, end)
	if j.ok(err) && bytes.Count(got, record) != 1 {
		j.violate("view", "after appending %s, a program reads %s", runs(record), runs(got))
	}
}
