package badlinks

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/e2e/hardware"
	"strake/proto/pb"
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
		for _, want := range []string{"cannot reach each other", data, control, "is not served"} {
			if !strings.Contains(problems, want) {
				w.t.Errorf("status does not say %q: %s", want, problems)
			}
		}
		w.repair()
		w.awaitHealth()
		must(w.t, w.work(w.t.Context()))
	}, oneMeta)
}

func TestAServerBehindAFaultyLinkDoesNotCountAsRedundancy(t *testing.T) {
	inWorld(t, func(w *world) {
		_, err := w.admin.CreateVolume(w.t.Context(), "everywhere", client.VolumeOptions{Size: mib, K: 4, M: 2})
		must(w.t, err)
		v, err := w.admin.Open(w.t.Context(), "everywhere", client.OpenOptions{Write: true})
		must(w.t, err)
		_, err = v.WriteDurable(w.t.Context(), w.content, 0)
		must(w.t, errors.Join(err, v.Close()))
		leader := pb.NewOperationsClient(w.admin.Internal().Leader())
		refusals := func(except uint64) (n int) {
			for id := uint64(1); id <= chunkServers; id++ {
				if _, err := leader.MayStop(w.t.Context(), &pb.MayStopRequest{Servers: []uint64{id}}); err != nil && id != except {
					n++
				}
			}
			return n
		}
		if n := refusals(0); n > 0 {
			w.t.Fatalf("%d servers of a healthy cell may not stop", n)
		}
		id := w.nameServer()
		w.outlivesChunkServer(promised, id, w.damageChunkServer(id, "MTU"))
		time.Sleep(5 * time.Second)
		if status := w.status(); refusals(id) == 0 || status.CanLose["server"] != 1 {
			w.t.Errorf("with a faulty link, %d other servers may not stop, and the cell can lose %v", refusals(id), status.CanLose)
		}
	}, oneMeta)
}
