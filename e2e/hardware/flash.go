package hardware

import (
	"math/rand/v2"
	"sync/atomic"
	"time"
)

const (
	flashPage  = 16 << 10
	blockPages = 256
	maxDies    = 64
)

// FlashModel describes the flash memory behind a drive's bus. The zero value takes no time.
type FlashModel struct {
	// Dies is how many operations run at once, up to 64.
	Dies int
	// Read and Program are the times for a page of 16 KiB, and Erase is the time for a block of 256 pages.
	Read, Program, Erase time.Duration
	// Buffer is how many bytes the drive acknowledges before it has programmed them.
	Buffer int
	// Discard is the rate at which the drive frees deleted data. It does nothing else meanwhile.
	Discard Rate
}

// flash is the state of a drive's dies. Its methods queue work, and return how long the caller must wait.
type flash struct {
	dies       [maxDies]timeline
	programmed atomic.Int64 // pages
}

func pagesOf(bytes int) int { return (bytes + flashPage - 1) / flashPage }

// read takes pages from consecutive dies.
func (f *flash) read(m FlashModel, bytes int) (wait time.Duration) {
	if m.Dies == 0 {
		return 0
	}
	first := rand.N(m.Dies)
	for page := range pagesOf(bytes) {
		wait = max(wait, f.dies[(first+page)%m.Dies].reserve(m.Read))
	}
	return wait
}

// write programs the dies in turn, and erases one block for each block that it fills. The caller waits only
// for room in the buffer.
func (f *flash) write(m FlashModel, bytes int) (wait time.Duration) {
	if m.Dies == 0 {
		return 0
	}
	for range pagesOf(bytes) {
		page := int(f.programmed.Add(1))
		if page%blockPages == 0 {
			f.dies[page/blockPages%m.Dies].reserve(m.Erase)
		}
		wait = max(wait, f.dies[page%m.Dies].reserve(m.Program))
	}
	buffered := m.Program * time.Duration(pagesOf(m.Buffer)/m.Dies)
	return max(0, wait-buffered)
}

// discard occupies all dies. A file system discards in the background, so no caller waits.
func (f *flash) discard(m FlashModel, bytes int64) {
	for die := range m.Dies {
		f.dies[die].reserve(m.Discard.timeFor(int(bytes)))
	}
}
