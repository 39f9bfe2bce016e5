package status

import (
	"fmt"
	"slices"

	"strake/internal/layout"
	"strake/meta/state"
	"strake/meta/wire"
)

// lastResortIntro is printed between the advice for getting data back and the steps that abandon the data.
const lastResortIntro = "only if that is impossible:"

// checkRecoveries reports the volumes whose recovery is blocked.
func checkRecoveries(view *state.View, c *conditions) {
	page, _ := view.Unrecovered(0, maxProblems)
	for _, v := range page {
		if v.Undecided == "" {
			continue
		}
		subject := fmt.Sprintf("volume %s/%s", v.Tenant, v.Name)
		text, hint := blockedRecovery(view, &v, subject)
		c.about(v.Tenant, func() { c.problem(kindRecoveryBlocked, "%s\n%s", text, hint) })
	}
}

// blockedRecovery describes a volume whose recovery is blocked, and says what to do. subject names a plain volume.
func blockedRecovery(view *state.View, v *state.Volume, subject string) (text, hint string) {
	lastResort := " see what recovering without them would lose: strake volume recover " + v.FullName() + " --accept-loss-after 0"
	if v.IsIndex() || v.IsData() {
		subject, lastResort = "part of the data of "+wire.Subject(view, v), fileSystemSteps(view, []state.Volume{*v})
	}
	if v.IsIndex() {
		subject = "the index of " + wire.Subject(view, v)
	}
	const bringBack = "bring back the servers named, with their devices; " + lastResortIntro
	switch running, down := unresponsiveServers(view, v); {
	case running != "":
		return subject + " waits for its recovery: " + v.Undecided, "the recovery is repeated by itself; if this stays, check the network and the firewall of " + running
	case down != "":
		return subject + " waits for its recovery: " + v.Undecided, bringBack + lastResort
	}
	return subject + " can't be recovered: " + v.Undecided, bringBack + lastResort
}

// unresponsiveServers names the servers that did not answer a volume's last recovery, by whether they are up now. It
// leaves out those whose devices in the volume's unsealed segments were replaced, because those servers
// will never answer for the replaced devices.
func unresponsiveServers(view *state.View, v *state.Volume) (running, down string) {
	silent := layout.SilentServers(v.Undecided)
	byState := map[bool]map[uint64]bool{true: {}, false: {}}
	for seg := range view.AllUnsealed(v.ID) {
		for _, p := range seg.Placements {
			if d, _ := view.Device(p.Device); d.Wish != state.WishRemoved && slices.Contains(silent, d.Server) {
				srv, _ := view.Server(d.Server)
				byState[srv.Up][uint64(srv.ID)] = true
			}
		}
	}
	return numbered("chunk server", byState[true]), numbered("chunk server", byState[false])
}
