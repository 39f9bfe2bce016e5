package changefeed

import (
	"slices"
	"testing"

	"strake/files"
)

func TestAFeedListsAllChangesOrSaysThatItCannot(t *testing.T) {
	const last = 3 * kept / 2
	f := New(0)
	for clock := files.Clock(1); clock <= last; clock++ {
		for by := range files.Session(3) {
			f.Add(Change{Clock: clock, By: by, Inode: files.Inode(clock), Unnamed: by == 1})
		}
	}
	for after := range files.Clock(last) {
		got, want := f.Between(after, after+1, 2), []uint64{uint64(after + 1)}
		complete := slices.Equal(got.Changed, want) && slices.Equal(got.Unnamed, want)
		if mayForget := 3*(last-after) > kept; !complete && !(got.Unknown && mayForget) {
			t.Fatalf("after %d: %v", after, got)
		}
	}
	if len(f.changes) > 2*kept {
		t.Errorf("it has %d changes", len(f.changes))
	}
}
