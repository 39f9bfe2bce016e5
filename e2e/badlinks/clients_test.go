package badlinks

import (
	"strings"
	"testing"
)

func TestTheListOfServersNotesAFaultyLink(t *testing.T) {
	inWorld(t, func(w *world) {
		id := w.nameServer()
		w.outlivesChunkServer(promised, id, w.damageChunkServer(id, "MTU"))
		servers, err := w.admin.Servers(w.t.Context())
		must(w.t, err)
		for _, s := range servers {
			if note := s.Devices[0].Note; s.State != "up" || strings.Contains(note, faulty) != (s.ID == id) {
				w.t.Errorf("server %d is %s, with the note %q", s.ID, s.State, note)
			}
		}
	}, oneMeta)
}
