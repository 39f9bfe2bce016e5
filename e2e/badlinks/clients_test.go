package badlinks

import (
	"context"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"strake/e2e/hardware"
	"strake/internal/network"
)

// moveToHosts gives the user a new node on each of some new hosts.
func (w *world) moveToHosts(count byte) (hosts []*hardware.Host) {
	w.nodes = nil
	for i := range count {
		h := w.sw.AddHost(linkRate)
		h.Source = &net.TCPAddr{IP: net.IPv4(127, 0, 1, i+1), Port: 1}
		hosts = append(hosts, h)
		w.nodes = append(w.nodes, w.mount(w.cell.DialAs(network.Policy{Network: h})))
	}
	must(w.t, w.work(w.t.Context()))
	return hosts
}

func block(hosts []*hardware.Host, addresses ...string) {
	for _, h := range hosts {
		h.SetFault(hardware.Fault{Outbound: func(to string) bool { return slices.Contains(addresses, to) }})
	}
}

func (w *world) warnsOf(text string) bool {
	return strings.Contains(strings.Join(w.status().Warnings, "\n"), text)
}

func TestANameServerThatClientsCannotReachMoves(t *testing.T) {
	for _, ports := range []string{"control", "both"} {
		t.Run(ports, func(t *testing.T) {
			inWorld(t, func(w *world) {
				hosts := w.moveToHosts(3)
				for range 2 { // A move that has helped does not delay the next.
					id := w.nameServer()
					data, control := w.addresses(id)
					block(hosts, control)
					if ports == "both" {
						block(hosts, control, data)
					}
					w.outlives(promised, "it has moved, and status says why", func() bool { return w.nameServer() != id && w.warnsOf(control) })
					block(hosts)
					time.Sleep(promised)
				}
				w.neverSaw("link-faulty")
			}, oneMeta)
		})
	}
}

func TestOneHostThatCannotReachANameServerIsOnlyReported(t *testing.T) {
	inWorld(t, func(w *world) {
		hosts := w.moveToHosts(1)
		w.mount(w.cell.DialAs(network.Policy{Network: hosts[0]})) // A second node is no second witness.
		_, control := w.addresses(w.nameServer())
		block(hosts, control)
		time.Sleep(promised)
		if status := w.status(); !w.warnsOf("127.0.1.1") || len(status.Problems) > 0 {
			w.t.Errorf("got the problems %q and the warnings %q", status.Problems, status.Warnings)
		}
		block(hosts)
		w.outlives(promised, "the warning ends", func() bool { return !w.warnsOf(control) })
		w.neverSaw("name-server-moved")
	}, oneMeta)
}

func TestHostsThatReachNoServerDoNotChaseTheNameServer(t *testing.T) {
	inWorld(t, func(w *world) {
		_, first := w.addresses(w.nameServer())
		for _, h := range w.moveToHosts(2) {
			w.damage(h, "outbound")
		}
		time.Sleep(promised)
		second := w.nameServer()
		time.Sleep(2 * promised)
		if w.nameServer() != second || w.warnsOf(first) || !w.reportsOnly("127.0.1.1, 127.0.1.2", 0) {
			w.t.Errorf("it went from server %d to %d, with the status %+v", second, w.nameServer(), w.status())
		}
	}, oneMeta)
}

// The connections stay open, as they do to a name server that is busy.
func TestANameServerWhoseRepliesAreLateIsNotReported(t *testing.T) {
	inWorld(t, func(w *world) {
		w.moveToHosts(2)
		id := w.nameServer()
		for _, s := range w.cell.Chunkds {
			if uint64(s.ID()) != id {
				s.Kill()
			}
		}
		ctx, cancel := context.WithTimeout(w.t.Context(), promised)
		defer cancel()
		if w.work(ctx) == nil || w.warnsOf("could not connect") {
			w.t.Errorf("want a call that waits and no report of it, got %q", w.status().Warnings)
		}
	}, oneMeta)
}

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

// A node can see another's stripes before their writer gives up on the blocked server and moves them.
func TestNodesReadEachOthersFilesAroundABlockedDataPort(t *testing.T) {
	for _, pause := range []time.Duration{0, 13 * time.Second} {
		t.Run(pause.String(), func(t *testing.T) {
			inWorld(t, func(w *world) {
				hosts := w.moveToHosts(3)
				for id := range uint64(3) {
					data, _ := w.addresses(id + 1)
					block(hosts, data)
					time.Sleep(pause)
					must(w.t, w.work(w.t.Context()))
					must(w.t, w.work(w.t.Context()))
					block(hosts)
					time.Sleep(promised)
				}
			}, oneMeta)
		})
	}
}
