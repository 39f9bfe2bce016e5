package writer

// A writer can always use its configured memory cap. It borrows more from the process's budget when a
// write would reach the cap, and returns the borrowed memory once everything is flushed.

// MostMemory is the memory cap up to which a writer borrows.
const MostMemory = 256 << 20

// borrowFor raises the memory cap if a write of the given size would reach it. The caller holds the lock,
// and the core is not full.
func (w *Writer) borrowFor(bytes int64) {
	limit := w.cfg.MemoryCap + w.borrowed
	if w.cfg.Budget == nil || w.core.Held()+bytes < limit {
		return
	}
	more := min(MaxPiece, MostMemory-limit)
	if more > 0 && w.cfg.Budget.Take(more) {
		w.borrowed += more
		w.core.SetMemoryCap(limit + more)
	}
}

// releaseBorrowedMemoryIfIdle returns what was borrowed if the writer holds no payload, or has ended. The
// caller holds the lock.
func (w *Writer) releaseBorrowedMemoryIfIdle() {
	if w.borrowed == 0 || w.core.Held() > 0 && w.err == nil {
		return
	}
	w.cfg.Budget.Add(w.borrowed)
	w.borrowed = 0
	w.core.SetMemoryCap(w.cfg.MemoryCap)
}
