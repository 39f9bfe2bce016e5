package inprocess

import (
	"fmt"
	"regexp"
	"testing"

	"strake/client"
)

// advises waits until both the cell's status and the volume's description match a pattern.
func (s *spread) advises(pattern string) {
	admin, want := s.Dial(), regexp.MustCompile("(?s)"+pattern)
	s.Eventually("the advice is "+pattern, func() error {
		status, err := admin.Status(s.t.Context())
		if err != nil {
			return err
		}
		v, err := admin.Volume(s.t.Context(), "v")
		if err == nil && !(want.MatchString(fmt.Sprint(status)) && want.MatchString(v.LostHint)) {
			return fmt.Errorf("it is %q, and %v", v.LostHint, status)
		}
		return err
	})
}

func TestARestoredCellAdvisesToStartServersThatItDoesNotKnow(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, restore := backedUp(t)
		s.replaceAll(func(*Chunkd) {})
		for _, server := range s.Chunkds[:3] {
			s.emptied(server)
		}
		KillAll(s.Chunkds[3:]...)
		restore()
		s.advises("the backup does not know.*only if that is impossible:.*strake volume export")
	})
}

func TestALogWithoutAnEndIsRecoveredBeforeItIsSalvaged(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, _ := backedUp(t)
		writer := open(t, s.Dial(), "v", client.OpenOptions{Write: true})
		if _, err := writer.WriteAt(s.want, 0); err != nil {
			t.Fatal(err)
		}
		if err := writer.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		KillAll(s.Chunkds[1:]...)
		s.advises("--accept-loss-after 0.*--salvage")
		for _, server := range s.Chunkds[1:] {
			server.Restart()
		}
	})
}
