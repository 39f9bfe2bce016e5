package reopen

import (
	"slices"
	"syscall"

	"strake/files"
)

const (
	// missesPerAttempt is how often one attempt looks a missing name up: once to revalidate the cached entry,
	// and once afresh. It takes more only if another thread caches the name in between.
	missesPerAttempt = 2
	// maxSteps is the most names that a path of 4,096 bytes has.
	maxSteps = 2048
)

// Step is a lookup and its result.
type Step struct {
	Parent uint64      // the node ID of the directory
	Name   []byte      // It need not be UTF-8.
	Inode  files.Inode // 0 if the lookup has failed
	Mode   uint32
}

// Walk has the lookups that a thread has made since its open was restarted.
type Walk struct {
	// Steps lists the lookups. Of consecutive lookups of the same name, it keeps only the last.
	Steps []Step
	// Misses counts the lookups of the last name that have failed in a row.
	Misses int
}

// End returns the last step, if no path can continue from that step.
func (w Walk) End() (last Step, ended bool) {
	if len(w.Steps) == 0 {
		return last, false
	}
	last = w.Steps[len(w.Steps)-1]
	kind := last.Mode & syscall.S_IFMT
	return last, kind != syscall.S_IFDIR && kind != syscall.S_IFLNK
}

func (w Walk) isAt(parent uint64, name string) bool {
	last, _ := w.End()
	return last.Parent == parent && string(last.Name) == name
}

// mayContinue reports whether a lookup can belong to the same system call.
func (w Walk) mayContinue(parent uint64, name string) bool {
	_, ended := w.End()
	return w.isAt(parent, name) || !ended && len(w.Steps) < maxSteps
}

// with returns the walk after one more lookup.
func (w Walk) with(s Step) Walk {
	earlier := w.Steps
	if w.isAt(s.Parent, string(s.Name)) {
		earlier = earlier[:len(earlier)-1]
	}
	next := Walk{Steps: append(slices.Clip(earlier), s)}
	if s.Inode == 0 {
		next.Misses = w.Misses + 1
	}
	return next
}
