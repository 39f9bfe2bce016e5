package advisory

import (
	"errors"
	"testing"

	"strake/files/locks"
)

func TestALockEndsOnlyWithTheHandleThatTookItLast(t *testing.T) {
	var table Table[string]
	l := locks.Whole(locks.Flock, 1, true)
	err := errors.Join(table.Add(Grant[string]{Lock: l, Handle: "old"}), table.Add(Grant[string]{Lock: l, Handle: "new"}))
	table.RemoveAll("old")
	if err != nil || !table.Held.Covers(l) {
		t.Fatalf("the old handle's close leaves %+v, %v", table, err)
	}
	table.Keep(nil)
	if len(table.Held) > 0 || !table.LostBy("new") || table.LostBy("old") || !table.Owners("new")[0].Exclusive {
		t.Fatalf("the session's end leaves %+v", table)
	}
	table.RemoveAll("new")
	if len(table.Lost) > 0 || table.Has("new") {
		t.Errorf("the last close leaves %+v", table)
	}
}
