package filestress

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// In the scene that kills or pauses a mount, the processes write numbered lines into these files.
const (
	firstJob, secondJob = "job-0", "job-1" // Each has one writer, which keeps it open.
	sharedLines         = "shared"         // All nodes append to it.
	lockedLines         = "locked"         // The holder of its lock writes at the size that it finds.
	blockLines          = "blocks"         // Each process has blocks of its own.
)

// No line crosses a block, so the kernel never splits a line.
const lineBytes, linesPerBlock = 64, 64

func lineFiles() map[string]int {
	return map[string]int{firstJob: 0, secondJob: 0, sharedLines: 0, lockedLines: 0, blockLines: 0}
}

// batch is the lines that a process has tried to write between an open and its close.
type batch struct {
	Worker, Node int
	File         string
	First, Count int
	Time         span
	// Failed is the first call that has failed, if any, and Errno its error.
	Failed string
	Errno  unix.Errno
}

func lineOf(worker, number int) string {
	return fmt.Sprintf("%-*s\n", lineBytes-1, fmt.Sprintf("process %d, line %d", worker, number))
}

// writeLines is the work of one process. The first two processes write only firstJob and secondJob, which
// must never fail. They take no locks, because a process that loses a lock can no longer change any file.
func writeLines(w *worker) {
	t := planDisruption(w.task)
	until := now() + int64(t.delay+t.pause+settleTime)
	for next := 0; now() < until; {
		b := batch{Worker: w.Worker, Node: w.Node, First: next}
		lines := 1 + w.rand.IntN(8)
		if jobs := []string{firstJob, secondJob}; w.Worker < len(jobs) {
			b.File, lines = jobs[w.Worker], math.MaxInt
		} else {
			b.File = []string{sharedLines, lockedLines, blockLines}[w.rand.IntN(3)]
		}
		b.Time.Start = now()
		w.writeBatch(&b, lines, until)
		b.Time.End = now()
		next += b.Count
		w.Batches = append(w.Batches, b)
	}
}

func (w *worker) writeBatch(b *batch, lines int, until int64) {
	flags := unix.O_WRONLY
	if b.File != lockedLines && b.File != blockLines {
		flags |= unix.O_APPEND
	}
	fd, err := w.openPath(w.Dir+"/"+b.File, flags)
	b.note("open", err)
	if err != nil {
		return
	}
	if b.File == lockedLines {
		b.note("flock", lockRequest{Kind: flock, Mode: exclusive, Waits: true}.send(fd))
	}
	for ; b.Errno == 0 && b.Count < lines && now() < until; b.Count++ {
		b.note("write", w.writeLine(fd, b.File, b.First+b.Count))
		time.Sleep(time.Duration(w.rand.IntN(2)*w.rand.IntN(60)) * time.Millisecond)
	}
	b.note("close", unix.Close(fd))
}

func (w *worker) writeLine(fd int, file string, number int) (err error) {
	switch file {
	case lockedLines:
		_, err = unix.Seek(fd, 0, unix.SEEK_END)
	case blockLines:
		block := number/linesPerBlock*w.Workers + w.Worker
		_, err = unix.Seek(fd, int64(block*linesPerBlock+number%linesPerBlock)*lineBytes, unix.SEEK_SET)
	}
	if err == nil {
		_, err = unix.Write(fd, []byte(lineOf(w.Worker, number)))
	}
	return err
}

func (b *batch) note(call string, err error) {
	if err != nil && b.Errno == 0 {
		b.Failed, b.Errno = call, err.(unix.Errno)
	}
}

// excuseIn returns the documented deviation (see totals.go) that allows a batch to fail during a kill or a
// pause, or "".
func (b batch) excuseIn(t disruption) excuse {
	affected := b.Node == t.node && b.Time.overlaps(span{t.time.Start, t.time.End + int64(settleTime)})
	switch {
	case !affected || b.Errno != unix.EIO || b.Failed == "open":
	case b.File == lockedLines && t.mayEndSession():
		return lostLock
	case (b.File == sharedLines || b.File == blockLines) && t.mayEndSession():
		return overtakenWrite
	}
	return ""
}

func checkLines(h *history, dirs []string, excused excuses) (faults []string) {
	byFile := map[string][]batch{}
	for _, b := range h.Batches {
		byFile[b.File] = append(byFile[b.File], b)
		if e := b.excuseIn(h.disruption); e != "" {
			excused[e]++
		} else if b.Errno != 0 {
			faults = append(faults, fmt.Sprintf("%s  process %d on node %d: the %s of %s failed with %s",
				b.Time.relativeTo(h.disruption.time.Start), b.Worker, b.Node, b.Failed, b.File, unix.ErrnoName(b.Errno)))
		}
	}
	for name, batches := range byFile {
		faults = append(faults, checkFinal(dirs, name, func(content []byte) string { return findLines(batches, content) })...)
	}
	if len(faults) > 0 {
		faults = slices.Insert(faults, 0, h.disruption.String())
	}
	return faults
}

// findLines checks that a file has only the lines of its batches, each once and in its process's order.
// Only a batch that has failed may have lines missing.
func findLines(batches []batch, content []byte) (fault string) {
	places := map[string]int{}
	for at := 0; at < len(content); at += lineBytes {
		line := string(content[at:min(at+lineBytes, len(content))])
		if batches[0].File == blockLines && strings.Count(line, "\x00") == lineBytes {
			continue
		}
		if first, twice := places[line]; twice {
			return fmt.Sprintf("%q is at %d and at %d", line, first, at)
		}
		places[line] = at
	}
	last := map[int]int{}
	for _, b := range batches {
		for number := b.First; number < b.First+b.Count; number++ {
			line := lineOf(b.Worker, number)
			switch at, found := places[line]; {
			case !found && b.Errno == 0:
				return fmt.Sprintf("line %d of %+v is missing", number, b)
			case found && at < last[b.Worker]:
				return fmt.Sprintf("line %d of %+v comes before an earlier one", number, b)
			case found:
				last[b.Worker] = at
			}
			delete(places, line)
		}
	}
	for line, at := range places {
		return fmt.Sprintf("no process has written %q, which is at %d", line, at)
	}
	return ""
}
