package archive

import (
	"strings"
	"testing"

	"strake/internal/porttest"
)

// absentCell returns the setting for a cell that does not answer.
func (s *site) absentCell() string {
	address, err := porttest.Reserve(s.TB)
	s.must(err)
	return "STRAKE_CELL=" + address
}

func (s *site) shows(line string, want bool, texts ...string) {
	s.Helper()
	out := s.run(line)
	for _, text := range texts {
		if strings.Contains(out, text) != want {
			s.Errorf("strake %s: showing %q should be %v: %s", line, text, want, out)
		}
	}
}

func TestExpiryAsksTheCellAndDeletionsAreEvents(t *testing.T) {
	s := start(t)
	for _, name := range []string{"live", "undeletable", "gone", "vision/v", "other"} {
		s.snapshot(name+"@a", random(1, 4096))
		s.run("archive create " + name + "@a " + store)
	}
	for _, line := range []string{"volume rm live --yes", "volume rm undeletable --yes", "volume rm gone --yes --now",
		"snapshot create other@b", "archive create other@b " + store, "volume undelete live"} {
		s.run(line)
	}
	expire, absent := "archive expire "+store+" --on 2020-01-01", s.absentCell()
	s.refused(expire, "invalid-argument", "may be out of date", absent)
	s.refused(expire+" --yes", "invalid-argument", "--force", absent)
	s.refused(expire, "invalid-argument", "1 archive would be deleted now: gone@a; ")
	s.shows(expire+" --yes", true, "gone@a is removed", "undeletable@a stays")
	s.shows("archive ls "+store, true, "live@a", "undeletable@a")

	s.run("archive rm other@a " + store + " --yes")
	s.run("archive rm v@a " + store + " --yes --tenant vision")
	s.shows("events", true, "gone@a: ", "other@a: ", "vision/v@a: ")
	if _, notes, err := s.try("archive rm other@b "+store+" --yes", absent); err != nil || !strings.Contains(notes, "no event") {
		t.Errorf("without a cell: %v: %s", err, notes)
	}
	s.run(expire+" --yes --force", absent)
	s.shows("archive ls "+store, false, "undeletable@a")
}

func TestAnExpiryThatFailsSetsNoDate(t *testing.T) {
	s := start(t)
	s.snapshot("v@a", random(1, 4096))
	s.snapshot("other@a", random(1, 4096))
	for _, line := range []string{"tag create v@v1", "archive create v@v1 " + store + " --evict", "volume rm v --yes", "archive create other@a " + store} {
		s.run(line)
	}
	s.refused("archive expire "+store+" --on 2020-01-01 --yes --force", "busy", "no date was set", s.absentCell())
	s.shows("archive ls "+store, false, "expires")
}
