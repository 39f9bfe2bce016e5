package links

import (
	"fmt"

	"strake/internal/layout"
	"strake/meta/fleet/links/verdict"
	"strake/meta/state"
)

// Problem describes a faulty link to an operator.
type Problem struct{ Text, Hint string }

// Problems lists the faulty links of the servers that are up.
func (m *Monitor) Problems(view *state.View) (list []Problem) {
	nodes, leader := m.members()
	for _, id := range m.FaultyServers() {
		if _, ok := view.Server(id); ok && m.cfg.Alive.Up(id) {
			nodes = append(nodes, verdict.Node{Server: id})
		}
	}
	for _, n := range nodes {
		fault := m.fault(n)
		if n == leader && m.Isolated() {
			fault = verdict.Fault{Symptom: verdict.NoHeartbeats}
		}
		if fault.Symptom != verdict.None {
			list = append(list, describe(view, n, fault))
		}
	}
	return list
}

// Note describes the faulty link of a chunk server that is up, or returns "".
func (m *Monitor) Note(view *state.View, id layout.ServerID) string {
	n := verdict.Node{Server: id}
	fault := m.fault(n)
	if fault.Symptom == verdict.None || !m.cfg.Alive.Up(id) {
		return ""
	}
	return describe(view, n, fault).Text
}

// announce logs a new verdict, and records it as an event.
func (m *Monitor) announce(view *state.View, change verdict.Change) {
	peer := name(view, change.Node)
	if change.Symptom == verdict.None {
		m.cfg.Store.Log.Info("network link recovered", "peer", peer)
		m.cfg.EventLog.Add("link-recovered", "the network link of "+peer+" works again")
		return
	}
	text := describe(view, change.Node, change.Fault).Text
	m.cfg.Store.Log.Warn("network link is faulty", "peer", peer, "err", text)
	m.cfg.EventLog.Add("link-faulty", text)
}

func name(view *state.View, n verdict.Node) string {
	if srv, ok := view.Server(n.Server); ok {
		return fmt.Sprintf("chunk server %d at %s", srv.ID, srv.DataAddress)
	}
	return "metadata server " + n.Member
}

func describe(view *state.View, n verdict.Node, f verdict.Fault) Problem {
	srv, isChunk := view.Server(n.Server)
	var why string
	hint := "check DNS and the firewall, and the MTU and the error counters of its interface and its switch port"
	switch f.Symptom {
	case verdict.NoControl:
		why = fmt.Sprintf("%d chunk servers cannot reach its control address %s", f.Witnesses, srv.ControlAddress)
		hint = "check DNS, the firewall, its --advertise-control, and whether its link loses packets"
	case verdict.NoData:
		why = fmt.Sprintf("%d chunk servers cannot reach its data address", f.Witnesses)
		hint = "check DNS, the firewall, its --advertise, and whether its link loses packets"
	case verdict.NoAnswer:
		why = fmt.Sprintf("%d chunk servers cannot reach it", f.Witnesses)
	case verdict.NoLargePackets:
		why = fmt.Sprintf("it answers small packets from %d chunk servers, but not large ones", f.Witnesses)
		hint = "check the MTU and the error counters of its interface and its switch port"
	case verdict.NoWayOut:
		why = fmt.Sprintf("it cannot reach %d chunk servers", f.Witnesses)
	case verdict.NoHeartbeats:
		why = "the heartbeats of most chunk servers do not reach it"
	case verdict.SlowTransfers:
		why = fmt.Sprintf("probes from or to %d chunk servers get %s, and those of others %s", f.Witnesses, speed(f.Rate), speed(f.Usual))
		hint = "check the cable, and the speed and the error counters of its interface and its switch port"
	case verdict.SlowPort:
		why = fmt.Sprintf("its port runs at %s, and most others at %s or more", speed(f.Rate), speed(f.Usual))
		hint = "check the cable and the switch port; if that speed is intended, give it as the server's --link-speed"
	}
	effect := ""
	if isChunk {
		effect = " and gets no new work"
	}
	return Problem{fmt.Sprintf("%s has a faulty network link%s: %s", name(view, n), effect, why), hint}
}

func speed(bytesPerSecond int64) string {
	megabits := float64(bytesPerSecond) * 8 / 1e6
	if megabits < 1000 {
		return fmt.Sprintf("%.0f Mbit/s", megabits)
	}
	return fmt.Sprintf("%.1f Gbit/s", megabits/1000)
}
