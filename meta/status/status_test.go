package status

import (
	"strings"
	"testing"
	"time"

	"strake/meta/consensus/consensustest"
	"strake/meta/leader"
)

func TestAServerThatIsNotHeardMakesTheCellDegraded(t *testing.T) {
	l := leader.New(consensustest.New(t, 2), leader.Config{Timing: leader.Timing{ServerSilence: time.Hour}})
	l.Alive.Report(1, nil)
	r := New(l).Cell(t.Context(), l.Store.View())
	if r.ServersUp != 1 || healthCode(r) != 1 || len(r.Problems) != 1 || !strings.Contains(r.Problems[0], "chunk server 2 at host2:1") {
		t.Errorf("with one server heard: %v", r)
	}
	l.Alive.Report(2, nil)
	if r := New(l).Cell(t.Context(), l.Store.View()); r.ServersUp != 2 || healthCode(r) != 0 {
		t.Errorf("with both heard: %v", r)
	}
}

func TestALongListOfConditionsIsCutShort(t *testing.T) {
	got := summarize(make([]condition, maxProblems+10))
	if len(got) != maxProblems || got[maxProblems-1] != "and 11 more" {
		t.Errorf("%d texts, the last is %q", len(got), got[len(got)-1])
	}
}
