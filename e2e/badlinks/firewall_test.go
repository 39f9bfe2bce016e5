package badlinks

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"strake/e2e/internal/hardware"
)

func TestAFirewallBetweenTheChunkServersIsNamedAndIsNoDamage(t *testing.T) {
	inWorld(t, func(w *world) {
		must(w.t, w.work(w.t.Context()))
		for _, h := range w.chunks {
			h.SetFault(hardware.Fault{Outbound: func(to string) bool { return !slices.Contains(w.members(), to) }})
		}
		crashed := w.cell.Chunkds[slices.Index(w.chunks, w.hostOf(w.nameServer()))]
		crashed.Kill() // The next name server must recover the index.
		crashed.Restart()
		var problems string
		for range 120 {
			time.Sleep(time.Second)
			problems = fmt.Sprint(w.status().Problems)
			for _, word := range []string{"damaged", "salvage", "lost", "can't be recovered", "--force"} {
				if strings.Contains(problems, word) {
					w.t.Fatalf("status says %q: %s", word, problems)
				}
			}
		}
		data, control := w.addresses(2)
		for _, want := range []string{"cannot reach each other", data, control, "waits for its recovery", "is not served"} {
			if !strings.Contains(problems, want) {
				w.t.Errorf("status does not say %q: %s", want, problems)
			}
		}
		w.repair()
		w.awaitHealth()
		must(w.t, w.work(w.t.Context()))
	}, oneMeta)
}
