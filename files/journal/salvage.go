package journal

import (
	"cmp"
	"context"
	"math"
	"slices"

	"strake/files"
	"strake/files/kv"
	"strake/internal/errs"
	"strake/internal/layout"
)

// chainEntries is how many entries must follow each other before an offset in a checkpoint counts as the start of one.
const chainEntries = 8

// Damage says what a salvage could not read.
type Damage struct {
	Blocks uint64 // blocks that are known to be lost
	Gaps   []files.Gap
}

// Salvage returns the rows that are left on a damaged index volume. Every entry in the log holds its whole row, so a lost
// batch or a lost block of the checkpoint costs only its own rows. The caller must not store the result.
//
// Errors: Version, and those of the volume.
func Salvage(ctx context.Context, v files.Remains) (*kv.Tree, Damage, error) {
	s := &salvager{volume: v, tree: &kv.Tree{}}
	super, known, err := s.superblock(ctx)
	if err != nil {
		return nil, Damage{}, err
	}
	// Without the superblock, a checkpoint may be in either area. If both have one, the log still has every
	// change between the two.
	for area := range uint64(2) {
		length := uint64(areaBytes)
		if known {
			length = super.length
		}
		if known && area != super.area {
			continue
		}
		if err := s.loadCheckpoint(ctx, areaStart(area), length, known); err != nil {
			return nil, Damage{}, errs.Wrap(err, "read the index's checkpoint")
		}
	}
	if err := s.replay(ctx, super, known); err != nil {
		return nil, Damage{}, errs.Wrap(err, "read the index's log")
	}
	return s.tree, s.damage, nil
}

type salvager struct {
	volume files.Remains
	tree   *kv.Tree
	damage Damage
}

// run is consecutive blocks that could be read.
type run struct {
	off  int64
	data []byte
}

// read returns the readable parts of a range, and the number of written blocks in it that are lost.
func (s *salvager) read(ctx context.Context, off int64, length uint64) (runs []run, lost uint64, _ error) {
	written, err := s.volume.Written(ctx, layout.Range{Start: layout.BlockNumber(off / files.BlockSize), Count: layout.Blocks(int64(length))})
	if err != nil {
		return nil, 0, err
	}
	buf := make([]byte, min(piece, files.Blocks(length)*files.BlockSize))
	for _, r := range written {
		for first := r.Start; first < r.End(); first += piece / files.BlockSize {
			p := buf[:min(piece, layout.BlockCount(r.End()-first).Bytes())]
			holes, err := s.volume.Read(ctx, p, first)
			if err != nil {
				return nil, 0, err
			}
			for block := first; len(p) > 0; block, p = block+1, p[files.BlockSize:] {
				for len(holes) > 0 && holes[0].End() <= block {
					holes = holes[1:]
				}
				if len(holes) > 0 && holes[0].Start <= block {
					lost++
					continue
				}
				at := int64(block) * files.BlockSize
				if n := len(runs); n == 0 || runs[n-1].off+int64(len(runs[n-1].data)) != at {
					runs = append(runs, run{off: at})
				}
				last := &runs[len(runs)-1]
				last.data = append(last.data, p[:files.BlockSize]...)
			}
		}
	}
	return runs, lost, nil
}

// superblock reads the superblock, unless it is lost. A volume without one has had no checkpoint.
func (s *salvager) superblock(ctx context.Context) (super superblock, known bool, _ error) {
	runs, lost, err := s.read(ctx, 0, files.BlockSize)
	s.damage.Blocks += lost
	if err != nil || len(runs) == 0 {
		return super, lost == 0 && !s.volume.Truncated(), err
	}
	super, err = decodeSuperblock(runs[0].data)
	if errs.KindOf(err) == errs.Corrupt {
		s.damage.Blocks++
		return superblock{}, false, nil
	}
	return super, err == nil, err
}

// loadCheckpoint adds the whole entries of a checkpoint. Unless exact is set, length is only a bound.
func (s *salvager) loadCheckpoint(ctx context.Context, start int64, length uint64, exact bool) error {
	runs, lost, err := s.read(ctx, start, length)
	if err != nil {
		return err
	}
	if exact { // blocks whose stripes have vanished count too
		lost = files.Blocks(length)
		for _, r := range runs {
			lost -= files.Blocks(uint64(len(r.data)))
		}
	}
	s.damage.Blocks += lost
	last := "" // the highest key so far
	for _, r := range runs {
		rest := string(r.data[:min(uint64(len(r.data)), length-uint64(r.off-start))])
		for aligned := r.off == start; rest != ""; {
			aligned = aligned || beginsChain(rest, last)
			e, n := kv.Next(rest)
			if !aligned || !follows(e, n, last) {
				aligned, rest = false, rest[1:]
				continue
			}
			s.tree.Apply(e)
			last, rest = e.Key, rest[n:]
		}
	}
	return nil
}

// follows reports whether a result of kv.Next is a plausible checkpoint entry to follow the key last.
func follows(e kv.Entry, n int, last string) bool {
	return n > 0 && n <= maxEntry && !e.Deleted && e.Key > last && e.Key[0] >= 'H' && e.Key[0] <= 'z'
}

// beginsChain reports whether s begins with chainEntries entries in order, or with fewer entries followed
// only by padding. A checkpoint does not mark where its entries begin, so this is how a salvage continues
// after a lost block.
func beginsChain(s, last string) bool {
	for count := range chainEntries {
		if count > 0 && (s == "" || len(s) < files.BlockSize && s == string(make([]byte, len(s)))) {
			return true
		}
		e, n := kv.Next(s)
		if !follows(e, n, last) {
			return false
		}
		last, s = e.Key, s[n:]
	}
	return true
}

// replay applies the batches that are left, in order, and notes the gaps between them.
func (s *salvager) replay(ctx context.Context, super superblock, known bool) error {
	runs, lost, err := s.read(ctx, logStart, areaBytes)
	if err != nil {
		return err
	}
	s.damage.Blocks += lost
	batches, err := batchesIn(runs)
	if err != nil {
		return err
	}
	next, clock := super.logFrom, super.clock
	for _, b := range batches {
		if b.position < next {
			continue
		}
		if b.position > next {
			s.damage.Gaps = append(s.damage.Gaps, files.Gap{After: clock, Before: b.clock})
		}
		for rest := string(b.payload); rest != ""; {
			e, n := kv.Next(rest)
			if n == 0 {
				break
			}
			s.tree.Apply(e)
			rest = rest[n:]
		}
		next, clock = b.position+padded(uint64(len(b.payload))), b.clock
	}
	if !known && lost == 0 && !s.volume.Truncated() && len(batches) > 0 && batches[0].position > 0 {
		s.damage.Gaps = s.damage.Gaps[1:] // the log begins there, at a checkpoint
	}
	after, err := s.volume.Written(ctx, layout.Range{Start: layout.BlockNumber((logStart + next%areaBytes) / files.BlockSize), Count: 1})
	if len(after) > 0 || s.volume.Truncated() {
		s.damage.Gaps = append(s.damage.Gaps, files.Gap{After: clock, Before: math.MaxUint64})
	}
	return err
}

// batchesIn returns the whole batches in some runs of the log, by position.
func batchesIn(runs []run) (batches []record, _ error) {
	if n := len(runs); n > 1 && runs[0].off == logStart && runs[n-1].off+int64(len(runs[n-1].data)) == logStart+areaBytes {
		runs[n-1].data = append(runs[n-1].data, runs[0].data...) // the ring wraps
		runs = runs[1:]
	}
	incomplete := errs.New(errs.OutOfRange, "", "the batch continues in a lost block")
	for _, r := range runs {
		for at := uint64(0); at < uint64(len(r.data)); {
			b, ok, err := readRecord(func(n uint64) ([]byte, error) {
				if n > uint64(len(r.data))-at {
					return nil, incomplete
				}
				return r.data[at:], nil
			})
			if errs.KindOf(err) == errs.Version {
				return nil, err
			}
			if err != nil || !ok || b.position%areaBytes != (uint64(r.off-logStart)+at)%areaBytes {
				at += files.BlockSize
				continue
			}
			batches = append(batches, b)
			at += padded(uint64(len(b.payload)))
		}
	}
	slices.SortFunc(batches, func(a, b record) int { return cmp.Compare(a.position, b.position) })
	return batches, nil
}
