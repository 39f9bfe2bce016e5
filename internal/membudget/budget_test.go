package membudget

import (
	"testing"
	"testing/fstest"
)

func TestTheBudgetFollowsTheMachineAndTheControlGroup(t *testing.T) {
	for _, c := range []struct {
		name, groups, file string
		want               int64
	}{
		{"no limit", "0::/job/step\n", "other/memory.max", maxBytes},
		{"version 2", "0::/job/step\n", "job/memory.max", 128 << 20},
		{"version 1 in a container", "4:memory:/docker/abc\n", "memory/memory.limit_in_bytes", 128 << 20},
		{"version 1 in a batch job", "5:cpu:/\n4:memory:/job/step\n", "memory/job/memory.limit_in_bytes", 128 << 20},
	} {
		root := fstest.MapFS{
			"proc/meminfo":            {Data: []byte("MemTotal: 1073741824 kB\n")},
			"proc/self/cgroup":        {Data: []byte(c.groups)},
			"sys/fs/cgroup/" + c.file: {Data: []byte("4294967296\n")},
		}
		if got := sizeFor(root); got != c.want {
			t.Errorf("%s: the budget is %d, want %d", c.name, got, c.want)
		}
	}
}

func TestNoMoreIsTakenThanIsFree(t *testing.T) {
	var b Budget
	b.Add(10)
	first, second := b.Take(6), b.Take(6)
	if !first || second || b.Free() != 4 {
		t.Errorf("taking 6 of 10 twice gave %v and %v, and left %d", first, second, b.Free())
	}
}
