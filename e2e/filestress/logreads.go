package filestress

import (
	"fmt"
	"os"
	"slices"
)

// check compares a read with the final log. Only a read through the page cache may show one of the
// documented deviations (see totals.go), which check counts in excused.
func (t logTail) check(records []logRecord, log []byte, excused excuses) (fault string) {
	needed := map[excuse]bool{}
	end := t.Offset + len(t.Data)
	if len(t.Data) > 0 && end > len(log) {
		return fmt.Sprintf("it ends at %d, but the log never had more than %d bytes", end, len(log))
	}
	misplaced := slices.DeleteFunc(slices.Clone(records), func(r logRecord) bool { return !t.mayFindMisplaced(r) })
	for i, b := range t.Data {
		at := t.Offset + i
		switch {
		case b == log[at]:
		case slices.ContainsFunc(misplaced, func(r logRecord) bool { return r.kernelPut(b, at, log) }):
			needed[misplacedLine] = true
		case b == 0 && t.mayFindZero(records, at):
			needed[zerosForLine] = true
		default:
			return fmt.Sprintf("it has %x at %d, where the log never had that; it read from %d to %d", t.Data[i:min(i+8, len(t.Data))], at, t.Offset, end)
		}
	}
	reachedTheEnd := len(t.Data) < 2*tailBytes
	for _, r := range records {
		switch {
		case !reachedTheEnd || !t.mustSee(r) || end >= r.offset+r.Length:
		case t.mayFindMisplaced(r) && end >= r.KernelOffset+r.Length:
			needed[misplacedLine] = true
		default:
			return fmt.Sprintf("it ends at %d, before the end of record %x", end, r.ID)
		}
	}
	for e := range needed {
		excused[e]++
	}
	return ""
}

func (t logTail) mustSee(r logRecord) bool {
	return r.Node == t.Node && r.Time.End < t.Time.Start || r.Published < t.Opened
}

// mayFindMisplaced reports whether the read can find a record at the wrong offset: where its own node's
// kernel, which had a stale file size, put the append in the page cache. A descriptor that was opened after
// the append cannot.
func (t logTail) mayFindMisplaced(r logRecord) bool {
	return !t.Direct && r.Node == t.Node && r.KernelOffset != r.offset && r.Time.overlaps(span{t.Opened, t.Time.End})
}

// kernelPut reports whether the kernel has put a byte of the record at an offset.
func (r logRecord) kernelPut(b byte, at int, log []byte) bool {
	within := at - r.KernelOffset
	return 0 <= within && within < r.Length && log[r.offset+within] == b
}

// mayFindZero reports whether the read can find the zeros that fill a file's last page at an offset.
// The kernel gets a page before it checks the size, so it may use a page from before an append that the
// read need not see. The kernel's last page may also have ended with a misplaced record.
func (t logTail) mayFindZero(records []logRecord, at int) bool {
	page := os.Getpagesize()
	follows := func(end int) bool { return end <= at && end/page == at/page }
	return !t.Direct && slices.ContainsFunc(records, func(r logRecord) bool {
		if t.mayFindMisplaced(r) {
			return follows(r.offset) || follows(r.KernelOffset+r.Length)
		}
		return follows(r.offset) && !t.mustSee(r)
	})
}
