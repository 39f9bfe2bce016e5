package simclient

import (
	"strake/internal/errs"
	"strake/internal/layout"
)

// followTries bounds the attempts to read the log of a volume that somebody
// writes meanwhile.
const followTries = 5

// Refresh brings a reader up to what is durable now.
func (v *Volume) Refresh(f *Fiber) error {
	if v.w != nil || v.snapshot != 0 {
		return nil
	}
	o, err := v.look(f)
	if err != nil {
		return err
	}
	return v.follow(f, o)
}

// look asks for a fresh view of the volume. Another may have its name by now.
func (v *Volume) look(f *Fiber) (*Opened, error) {
	o, err := v.c.view(f, OpenVolume{Name: v.Name})
	if err == nil && o.Volume.ID != v.ID {
		err = errs.New(errs.NotFound, "open", "volume %d was removed or rolled back; another has its name", v.ID)
	}
	return o, err
}

// follow builds the extent map of a volume that somebody may be writing.
func (v *Volume) follow(f *Fiber, o *Opened) error {
	var first layout.Seq // what the first look saw flushed
	for try := 1; ; try++ {
		l, err := v.build(f, o)
		if try == 1 {
			first = l.flushed
		}
		if err == nil && l.tree.Applied() < min(first, l.flushed) {
			err = errs.New(errs.Corrupt, "replay the log", "seq %d is missing, and seq %d was flushed", l.tree.Applied()+1, l.flushed)
		}
		if err != nil && (try == followTries || f.dead) {
			return err
		}
		if err != nil || len(l.loose) > 0 {
			var gone error
			if o, gone = v.look(f); gone != nil {
				return gone
			}
		}
		if err == nil && stand(l.loose, o.Segments) {
			v.tree = l.tree
			return nil
		}
		if err == nil {
			v.c.watch.Rare("what a reader saw was moved or cut off meanwhile")
		}
		if try == followTries {
			return errs.New(errs.Busy, "replay the log", "the log after seq %d changed during every attempt to read it", l.flushed)
		}
	}
}

// stand tells whether the stripes are still in the log that a reader's map shows and
// that nothing calls flushed; loose names the last of them in each segment.
func stand(loose map[layout.SegmentID]layout.Seq, segments []*Segment) bool {
	found := 0
	for _, s := range segments {
		last, ok := loose[s.ID]
		if ok && (s.Seal == nil || s.Seal.Last >= last) {
			found++
		}
	}
	return found == len(loose)
}
