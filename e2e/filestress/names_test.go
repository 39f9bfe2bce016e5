package filestress

import "testing"

func TestARenameMayDoNothingOnlyThroughACachedNameOfItsTarget(t *testing.T) {
	moved := []nameCall{{Op: createNew, Inode: 1}, {Op: renameToOther}}
	created := []nameCall{{Op: createNew, Name: 1, Inode: 1}}
	for _, c := range []struct {
		target        []nameCall
		caches, valid bool
	}{{moved, true, true}, {moved, false, false}, {created, true, false}} {
		calls := append(c.target, nameCall{Op: createNew, Inode: 2}, nameCall{Op: renameToOther, Node: 1, CachesNames: c.caches}, nameCall{Op: findName, Inode: 2})
		for i := range calls {
			calls[i].Time = span{int64(2 * i), int64(2*i + 1)}
		}
		if faults := checkNames(calls, excuses{}); (len(faults) == 0) != c.valid {
			t.Errorf("for %+v, the checker says %q", calls, faults)
		}
	}
}
