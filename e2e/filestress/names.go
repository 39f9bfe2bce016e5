package filestress

import (
	"fmt"
	"slices"
	"strings"

	"github.com/anishathalye/porcupine"
	"golang.org/x/sys/unix"
)

// pair holds the inodes of two names, or 0 for a name that does not exist.
type pair [2]uint64

// modelCall is a call, annotated with facts from the rest of the history.
type modelCall struct {
	nameCall
	// mayCreate says that no call had returned the inode before this one began.
	mayCreate bool
	// raced says that another node made the same rename at the same time. The kernel may then find one inode under
	// both names, which it takes for success without asking the mount.
	raced bool
}

// step returns whether a call is possible in a state, and the state after it.
func (c modelCall) step(state pair) (possible bool, next pair) {
	name, other := c.Name%2, 1-c.Name%2
	current := state[name]
	next = state
	switch {
	case c.Errno == unix.ENOENT:
		return current == 0, state
	case c.Errno == unix.EEXIST:
		return current != 0, state
	case c.Op == findName, c.Op == findOrCreate && current != 0:
		return current == c.Inode, state
	case c.Op == findOrCreate, c.Op == createNew:
		next[name] = c.Inode
		return current == 0 && c.mayCreate && state[other] != c.Inode, next
	case c.Op == replaceName:
		next[name] = c.Inode
		return true, next
	case c.Op == removeName:
		next[name] = 0
		return current != 0, next
	case current == 0:
		return c.raced, state
	}
	next[name], next[other] = 0, current
	return true, next
}

// checkNames returns a fault for each pair of names whose calls have no valid order.
func checkNames(calls []nameCall, excused excuses) (faults []string) {
	slices.SortFunc(calls, func(a, b nameCall) int { return int(a.Time.Start - b.Time.Start) })
	for number := range sharedNames / 2 {
		var operations []porcupine.Operation
		var text strings.Builder
		for _, c := range calls {
			if c.Name/2 != number {
				continue
			}
			operations = append(operations, porcupine.Operation{ClientId: c.Worker, Input: inContext(c, calls), Call: c.Time.Start, Return: c.Time.End})
			fmt.Fprintf(&text, "%s  process %d on node %d: %s %d: inode %d %s\n",
				c.Time.relativeTo(calls[0].Time.Start), c.Worker, c.Node, c.Op, c.Name, c.Inode, unix.ErrnoName(c.Errno))
		}
		switch {
		case porcupine.CheckOperations(nameModel(false), operations):
		case porcupine.CheckOperations(nameModel(true), operations):
			excused[doubleRename]++
		case porcupine.CheckOperations(cachedNameModel(), operations):
			excused[cachedRename]++
		default:
			faults = append(faults, fmt.Sprintf("the calls on the names %d and %d have no valid order\n%s", 2*number, 2*number+1, &text))
		}
	}
	return faults
}

func nameModel(allowRaces bool) porcupine.Model {
	return porcupine.Model{
		Init: func() any { return pair{} },
		Step: func(state, call, _ any) (bool, any) {
			c := call.(modelCall)
			c.raced = c.raced && allowRaces
			return c.step(state.(pair))
		},
	}
}

// cachedNameModel also lets a rename do nothing on a node that caches names, if the file that has the
// target name previously had the source name. The kernel then finds one inode under both names.
func cachedNameModel() porcupine.Model {
	type state struct {
		names   pair
		renamed uint64 // the inode that was last renamed from one name to the other
	}
	model := porcupine.NondeterministicModel{
		Init: func() []any { return []any{state{}} },
		Step: func(before, call, _ any) (after []any) {
			s, c := before.(state), call.(modelCall)
			renames, target := c.Op == renameToOther && c.Errno == 0, 1-c.Name%2
			if renames && c.CachesNames && s.renamed != 0 && s.names[target] == s.renamed {
				after = append(after, s)
			}
			possible, names := c.step(s.names)
			if !possible {
				return after
			}
			if renames && names != s.names {
				s.renamed = names[target]
			}
			return append(after, state{names, s.renamed})
		},
	}
	return model.ToModel()
}

func inContext(c nameCall, calls []nameCall) modelCall {
	return modelCall{
		nameCall:  c,
		mayCreate: !slices.ContainsFunc(calls, func(other nameCall) bool { return other.Inode == c.Inode && other.Time.End < c.Time.Start }),
		raced: slices.ContainsFunc(calls, func(other nameCall) bool {
			return other.Op == renameToOther && other.Name == c.Name && other.Node != c.Node && other.Time.overlaps(c.Time)
		}),
	}
}
