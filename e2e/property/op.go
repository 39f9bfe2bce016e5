package property

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// Kind is what an operation does.
type Kind int

// Kinds of operations. An operation that has nothing to act on does nothing.
const (
	Write Kind = iota
	Discard
	WriteZeroes
	Flush
	Snapshot
	Clone    // a snapshot; later operations apply to the clone
	Rollback // to a snapshot of this volume
	Remove   // a snapshot
	Resize
	Reopen
	Crash // the writer dies, and a server with it
	Clean
	Flatten
	kinds
)

// String returns the kind's name in Go.
func (k Kind) String() string {
	return [...]string{"Write", "Discard", "WriteZeroes", "Flush", "Snapshot", "Clone", "Rollback", "Remove", "Resize", "Reopen", "Crash", "Clean", "Flatten"}[k]
}

// kindPercent is the probability of each kind of operation, in percent.
var kindPercent = [kinds]int{Write: 52, Discard: 6, WriteZeroes: 4, Flush: 8, Snapshot: 6, Clone: 2, Rollback: 2, Remove: 5, Resize: 3, Reopen: 3, Crash: 4, Clean: 4, Flatten: 1}

// Op is one operation. The block, size or snapshot that it refers to depends on the state at the time that it runs.
type Op struct {
	Kind Kind
	At   int    // in thousandths of the volume
	N    int    // blocks
	Pick uint64 // selects the content, snapshot or server
}

// String formats the operation as a Go literal for a test.
func (o Op) String() string {
	return fmt.Sprintf("{property.%v, %d, %d, %d}", o.Kind, o.At, o.N, o.Pick)
}

// Draw returns n random operations derived from seed.
func Draw(seed uint64, n int) []Op {
	r := rand.New(rand.NewPCG(seed, 11))
	ops := make([]Op, n)
	for i := range ops {
		ops[i] = Op{Kind: drawKind(r), At: r.IntN(1000), N: 1 + r.IntN(8), Pick: r.Uint64() >> 40}
		if r.IntN(8) == 0 {
			ops[i].N = 1 + r.IntN(300)
		}
	}
	return ops
}

func drawKind(r *rand.Rand) Kind {
	n := r.IntN(100)
	for k, share := range kindPercent {
		n -= share
		if n < 0 {
			return Kind(k)
		}
	}
	return Write
}

// List formats operations as the elements of a Go slice literal.
func List(ops []Op) string {
	var b strings.Builder
	for _, o := range ops {
		fmt.Fprintf(&b, "\t%v,\n", o)
	}
	return b.String()
}

// Shrink searches for a short subsequence of a failing history that also fails, running at most tries
// candidates. It drops halves, then quarters and so on, as long as the rest still fails. It returns the
// shortest failing history and its error.
func Shrink(ops []Op, err error, tries int, run func([]Op) error) ([]Op, error) {
	for size := (len(ops) + 1) / 2; size > 0; {
		smaller := false
		for at := 0; at < len(ops) && tries > 0; tries-- {
			part := append(append([]Op(nil), ops[:at]...), ops[min(at+size, len(ops)):]...)
			if e := run(part); e != nil {
				ops, err, smaller = part, e, true
			} else {
				at += size
			}
		}
		if tries == 0 || size == 1 && !smaller {
			break
		}
		size = max(1, min(size/2, (len(ops)+1)/2))
	}
	return ops, err
}
