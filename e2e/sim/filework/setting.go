package filework

import (
	"math"
	"slices"
	"syscall"
)

// setting is a value that several nodes overwrite. It begins as 0.
type setting struct{ writes []*write }

// write is a call that sets a setting. Without a reply, it may take effect at any later time, or never.
type write struct {
	value      uint32
	begin, end int64
}

// set records a call that sets a setting, and returns its error.
func (m *Model) set(r *setting, value uint32, call func() error) error {
	w := &write{value, m.tick(), math.MaxInt64}
	r.writes = append(r.writes, w)
	err := call()
	if _, refused := err.(syscall.Errno); refused {
		r.writes = slices.DeleteFunc(r.writes, func(other *write) bool { return other == w })
	} else if err == nil {
		w.end = m.tick()
	}
	return err
}

// mayHave reports whether a read that began at a time may have found a value. That is so unless each write of
// the value was replaced by one that had returned by then.
func (r *setting) mayHave(value uint32, since int64) bool {
	return slices.ContainsFunc(append([]*write{{}}, r.writes...), func(w *write) bool {
		replaces := func(later *write) bool { return w.end < later.begin && later.end < since }
		return w.value == value && !slices.ContainsFunc(r.writes, replaces)
	})
}
