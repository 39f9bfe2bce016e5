package store

import "time"

// Removed files are freed by shrinkStep bytes each shrinkPause, about 400 MiB a second. Up
// to maxShrinking wait for that; others go at once.
const (
	shrinkStep   = 512 << 10
	shrinkPause  = time.Millisecond
	maxShrinking = 16
)

// shrinkLater hands a removed file that nobody else uses to the shrinker.
func (s *Store) shrinkLater(file *handle) {
	s.files.retain(file)
	select {
	case s.removed <- file:
	default:
		s.files.release(file)
	}
}

// shrinker frees removed files in steps, for as long as somebody waits for short answers.
// The kernel keeps its processor for a millisecond for every few MiB of pages that it frees,
// and many shards go at the same moment. What is left of a file goes when it is closed.
func (s *Store) shrinker() {
	for {
		select {
		case file := <-s.removed:
			s.shrink(file)
			s.files.release(file)
		case <-s.stop:
			if len(s.removed) == 0 {
				return
			}
		}
	}
}

func (s *Store) shrink(file *handle) {
	for size, err := file.Size(); err == nil && size > shrinkStep && s.opts.Yield.Asked(); {
		size -= shrinkStep
		err = file.Truncate(size)
		select {
		case <-s.stop:
			return
		case <-time.After(shrinkPause):
		}
	}
}
