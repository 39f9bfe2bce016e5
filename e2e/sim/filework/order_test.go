package filework

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/anishathalye/porcupine"

	"strake/e2e/sim/des"
	"strake/files"
	"strake/files/locks"
)

func createAndLookUp(m *Model, found files.Inode, err error) {
	m.begin(nameCall{op: create})(2, nil)
	m.begin(nameCall{op: lookup})(found, err)
}

// checkTwoHolds checks a lock that is held from 2 to 10, and another that is granted at some time.
func checkTwoHolds(m *Model, granted int64) {
	m.holds = []*hold{
		{Lock: locks.Whole(locks.Flock, 1, true), asked: 1, granted: 2, releasing: 10, released: 11},
		{Lock: locks.Whole(locks.Flock, 2, false), asked: 3, granted: granted},
	}
	m.CheckLocks()
}

func checkRead(m *Model, content string) {
	m.wrote(2, []byte("old"))
	m.acknowledged(2, m.wrote(2, []byte("new")))
	m.checkContent("F-content", 2, m.tick(), []byte(content))
}

func TestTheCheckersPassOnlyHistoriesThatTheyHaveShownToBeValid(t *testing.T) {
	names := func(found files.Inode, err error) func(*Model) {
		return func(m *Model) {
			createAndLookUp(m, found, err)
			m.CheckNames()
		}
	}
	const passes = "<nil>"
	for name, test := range map[string]struct {
		check func(*Model)
		want  string
	}{
		"a name that is found":     {names(2, nil), passes},
		"a name of another file":   {names(3, nil), "not linearizable"},
		"a name that is lost":      {names(0, syscall.ENOENT), "not linearizable"},
		"a lock that is passed on": {func(m *Model) { checkTwoHolds(m, 12) }, passes},
		"a lock with two holders":  {func(m *Model) { checkTwoHolds(m, 9) }, "not linearizable"},
		"the newest content":       {func(m *Model) { checkRead(m, "new") }, passes},
		"old content":              {func(m *Model) { checkRead(m, "old") }, "reads as version 1"},
		"unknown content":          {func(m *Model) { checkRead(m, "odd") }, "reads as version -1"},
		"a search that is cut short": {func(m *Model) {
			createAndLookUp(m, 2, nil)
			m.checkOrder("F-names", porcupine.Model{Init: func() any { return [nameCount]files.Inode{} }, Step: m.step}, m.calls, 1)
		}, "undecided"},
	} {
		m := NewModel(des.NewLoop(1), false)
		test.check(m)
		if !strings.Contains(fmt.Sprint(m.Err), test.want) {
			t.Errorf("%s: got %v, want %s", name, m.Err, test.want)
		}
	}
}
