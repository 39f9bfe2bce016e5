package filestress

import (
	"fmt"

	"golang.org/x/sys/unix"
)

const (
	pagesFile = "pages"
	// pagesBytes is the file's size, which is not a multiple of the page size.
	pagesBytes = 10_000
	// Each process opens the file pageSessions times, and makes pageSteps accesses each time.
	pageSessions, pageSteps = 4, 15
)

// ownByte is a change of a byte that only one process changes. With n processes, each owns every nth byte.
type ownByte struct {
	Offset int
	Value  byte
	Mapped bool
	Time   span
}

func changeOwnBytes(w *worker) {
	for range pageSessions {
		fd := w.openFile(pagesFile, unix.O_RDWR)
		mapped := w.mapFile(fd, pagesBytes)
		if mapped == nil {
			return
		}
		for range pageSteps {
			switch n := w.rand.IntN(10); {
			case n < 7:
				w.changeOwnByte(fd, mapped)
			case n == 7:
				w.must("msync", func() error { return unix.Msync(mapped, unix.MS_SYNC) })
			case n == 8:
				w.findOwnBytes("the map", mapped)
			default:
				w.findOwnBytes("a read", w.readAt(fd, 0, pagesBytes))
			}
		}
		w.unmap(mapped)
		w.closeFile(fd)
	}
}

func (w *worker) changeOwnByte(fd int, mapped []byte) {
	b := ownByte{Offset: w.rand.IntN(pagesBytes/w.Workers)*w.Workers + w.Worker, Value: byte(w.rand.Uint32()), Mapped: w.rand.IntN(3) > 0}
	if len(w.Bytes) > 0 && w.rand.IntN(4) == 0 {
		b.Offset = w.Bytes[w.rand.IntN(len(w.Bytes))].Offset
	}
	if b.Mapped {
		b.Time.Start = now()
		mapped[b.Offset] = b.Value
		b.Time.End = now()
	} else {
		b.Time = w.writeAt(fd, int64(b.Offset), []byte{b.Value})
	}
	w.Bytes = append(w.Bytes, b)
}

func (w *worker) findOwnBytes(where string, content []byte) {
	if fault := findBytes(w.Bytes, content, func(offset int) bool { return offset%w.Workers == w.Worker }); fault != "" {
		w.fault("in %s, %s", where, fault)
	}
}

func checkOwnBytes(h *history, dirs []string, _ excuses) []string {
	return checkFinal(dirs, pagesFile, func(content []byte) string { return findBytes(h.Bytes, content, func(int) bool { return true }) })
}

// findBytes checks that each byte whose value is known has the value of its last change.
func findBytes(changes []ownByte, content []byte, known func(offset int) bool) (fault string) {
	if len(content) != pagesBytes {
		return fmt.Sprintf("the file has %d bytes", len(content))
	}
	last := map[int]ownByte{}
	for _, b := range changes {
		last[b.Offset] = b
	}
	for offset, got := range content {
		if b := last[offset]; known(offset) && got != b.Value {
			return fmt.Sprintf("byte %d is %#x, and not %#x as written at %s (through a map: %v)", offset, got, b.Value, b.Time.relativeTo(now()), b.Mapped)
		}
	}
	return ""
}
