package status

import (
	"fmt"
	"slices"

	"strake/internal/layout"
	"strake/meta/fleet/readiness"
	"strake/meta/state"
)

// awaitedDevices lists the devices whose shards do not count as redundancy yet.
func (rp *Reporter) awaitedDevices(view *state.View) []readiness.Wait {
	return slices.DeleteFunc(rp.Readiness.Waits(view), func(w readiness.Wait) bool { return view.Empty(w.Device) })
}

// firstOfEachServer returns one wait for each server.
func firstOfEachServer(waits []readiness.Wait) []readiness.Wait {
	return slices.CompactFunc(slices.Clone(waits), func(a, b readiness.Wait) bool { return a.Server.ID == b.Server.ID })
}

// waitText continues a sentence with what some devices wait for. It returns "" for none.
func waitText(waits []readiness.Wait) string {
	waits = firstOfEachServer(waits)
	if len(waits) == 0 {
		return ""
	}
	text := fmt.Sprintf("chunk server %d does not count until %s", waits[0].Server.ID, waits[0].Condition())
	if more := len(waits) - 1; more > 0 {
		text += ", and " + layout.CountText(more, "other is", "others are") + " not ready either"
	}
	return " (" + text + ")"
}

// checkReadiness reports the servers that have not become ready in time, unless another problem explains that.
func (rp *Reporter) checkReadiness(view *state.View, c *conditions) {
	for _, w := range firstOfEachServer(rp.Readiness.Waits(view)) {
		d, _ := view.Device(w.Device)
		if _, unreachable := rp.Prober.Refusing(&d); !w.Overdue || unreachable || rp.Links.Faulty(d.Server) {
			continue
		}
		text := fmt.Sprintf("the shards of chunk server %d do not count until %s", d.Server, w.Condition())
		if w.Failure == "" {
			c.problem(kindServerNotReady, "%s\nif this lasts, check the drive %s and the server's log", text, d.Path)
		} else {
			c.problem(kindServerNotReady, "%s: %s\ncheck its --advertise and --advertise-control, DNS and the firewall", text, w.Failure)
		}
	}
}
