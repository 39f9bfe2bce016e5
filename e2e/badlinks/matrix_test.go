package badlinks

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"strake/client"
	"strake/e2e/hardware"
	"strake/e2e/inprocess"
	"strake/internal/network"
	"strake/internal/network/memnet"
	"strake/internal/skiptest"
	"strake/meta/server"
)

const (
	chunkServers = 6
	linkRate     = 10 * hardware.Gbit
	rebuildAfter = 20 * time.Second
)

// world is a cell with the default timeouts, in which each server has a link of its own.
type world struct {
	*user
	cell          *inprocess.Cell
	sw            *hardware.Switch
	chunks, metas []*hardware.Host
}

// inWorld runs a test on fake time. By default there are three metadata servers. With -short, only the MTU cases run.
func inWorld(t *testing.T, test func(*world), changes ...func(*world, *inprocess.Options)) {
	if !strings.HasSuffix(t.Name(), "/MTU") {
		skiptest.Long(t, "the whole matrix takes about a minute")
	}
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		net := memnet.New()
		w := &world{sw: hardware.NewSwitch(net, 0)}
		for range chunkServers {
			w.chunks = append(w.chunks, w.sw.AddHost(linkRate))
			w.metas = append(w.metas, w.sw.AddHost(linkRate))
		}
		o := inprocess.Options{Network: net, Direct: true, JobsOnHosts: true, Chunkds: chunkServers, Metas: 3,
			Timing:     server.Timing{RebuildAfter: rebuildAfter},
			Host:       w.sw.AddHost(linkRate),
			ChunkdHost: func(i int) network.Network { return w.chunks[i] },
			MetaHost:   func(i int) network.Network { return w.metas[i] }}
		for _, change := range changes {
			change(w, &o)
		}
		t.Cleanup(func() { time.Sleep(time.Minute) }) // for the pieces that are still on a link
		w.cell = inprocess.Start(t, o)
		w.user = newUser(t, w.cell.Dial)
		defer w.repair()
		time.Sleep(8 * time.Second) // The fault begins just after a round of probes.
		test(w)
	})
}

func oneMeta(_ *world, o *inprocess.Options) { o.Metas = 1 }

func (w *world) repair() {
	for _, h := range slices.Concat(w.chunks, w.metas) {
		h.SetFault(hardware.Fault{})
		h.SetRate(linkRate)
	}
}

func (w *world) members() []string { return strings.Split(w.cell.Address, ",") }

func (w *world) hostOf(id uint64) *hardware.Host {
	return w.chunks[slices.IndexFunc(w.cell.Chunkds, func(s *inprocess.Chunkd) bool { return uint64(s.ID()) == id })]
}

// faults are those that any host can have.
var faults = []string{"MTU", "inbound", "outbound", "loss", "slow"}

// damage gives a host one of the faults, or blocks an address.
func (w *world) damage(h *hardware.Host, fault string) {
	switch fault {
	case "MTU":
		h.SetFault(hardware.Fault{MTU: 1500})
	case "inbound":
		h.SetFault(hardware.Fault{Inbound: func(string) bool { return true }})
	case "outbound": // Heartbeats still pass.
		h.SetFault(hardware.Fault{Outbound: func(to string) bool { return !slices.Contains(w.members(), to) }})
	case "loss":
		h.SetFault(hardware.Fault{Loss: 0.2})
	case "slow":
		h.SetRate(20 * hardware.Mbit)
	default:
		h.SetFault(hardware.Fault{Inbound: func(to string) bool { return to == fault }})
	}
}

// damageChunkServer also knows the faults "data" and "control". It returns the data address.
func (w *world) damageChunkServer(id uint64, fault string) string {
	data, control := w.addresses(id)
	w.damage(w.hostOf(id), strings.NewReplacer("data", data, "control", control).Replace(fault))
	return data
}

// fill writes a new volume, and closes it.
func (w *world) fill(name string) {
	_, err := w.admin.CreateVolume(w.t.Context(), name, client.VolumeOptions{Size: mib, K: 4, M: 2})
	must(w.t, err)
	v, err := w.admin.Open(w.t.Context(), name, client.OpenOptions{Write: true})
	must(w.t, err)
	_, err = v.WriteAt(w.content, 0)
	must(w.t, err)
	must(w.t, v.Close())
}

func TestAChunkServerWithABadLinkLosesItsWorkButNoShard(t *testing.T) {
	for _, role := range []string{"name server", "storage"} {
		for _, fault := range append([]string{"data", "control"}, faults...) {
			t.Run(role+"/"+fault, func(t *testing.T) {
				inWorld(t, func(w *world) {
					id := w.nameServer()
					if role == "storage" {
						id = id%chunkServers + 1
					}
					w.outlivesChunkServer(promised, id, w.damageChunkServer(id, fault))
					began := time.Now()
					w.fill("new")
					if took := time.Since(began); took > 50*time.Millisecond {
						w.t.Errorf("a new volume took %v, so it has used the bad link", took)
					}
					time.Sleep(rebuildAfter)
					w.repair()
					w.awaitHealth()
					w.neverSaw("shard-lost", "dead")
				}, oneMeta)
			})
		}
	}
}

func TestAMetadataServerWithABadLinkDoesNotLeadAndCondemnsNoChunkServer(t *testing.T) {
	for offset, role := range []string{"leader", "follower"} {
		for _, fault := range faults {
			t.Run(role+"/"+fault, func(t *testing.T) {
				inWorld(t, func(w *world) {
					i := (slices.Index(w.members(), w.leader()) + offset) % len(w.members())
					w.damage(w.metas[i], fault)
					switch fault {
					case "outbound": // A follower calls no chunk server, so it has no problem.
						w.outlives(promised, "another server leads", func() bool { return w.leader() != w.members()[i] })
					default:
						w.outlivesMember(promised, w.members()[i])
					}
					w.fill("new")
					w.neverSaw("link-faulty: chunk", "shard-lost", "dead")
					if fault != "loss" { // which can hold up one server's heartbeats for seconds
						w.neverSaw("server-went-down", "lease-expired")
					}
				})
			})
		}
	}
}

func TestAHostWithTheLeaderAndAChunkServerLosesBothRolesUnderTLS(t *testing.T) {
	inWorld(t, func(w *world) {
		leader := w.leader()
		id := uint64(w.cell.Chunkds[slices.Index(w.members(), leader)].ID())
		data := w.damageChunkServer(id, "MTU")
		w.outlives(promised, "both have lost their work", func() bool { return w.leader() != leader && w.reportsOnly(data, id) })
	}, func(w *world, o *inprocess.Options) { w.metas, o.TLS = w.chunks, true })
}

func TestTheOnlyMetadataServerCondemnsNoChunkServerForItsOwnLink(t *testing.T) {
	for _, fault := range []string{"MTU", "inbound", "outbound", "slow"} {
		t.Run(fault, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.damage(w.metas[0], fault)
				time.Sleep(promised + rebuildAfter)
				w.repair()
				w.awaitHealth()
				w.neverSaw("link-faulty: chunk", "server-went-down", "lease-expired")
			}, oneMeta)
		})
	}
}

// keepLoading has a new node on a host read a file again and again, until ctx ends.
func (w *world) keepLoading(ctx context.Context, running *sync.WaitGroup, h *hardware.Host, name string) {
	n := w.mount(w.cell.DialAs(network.Policy{Network: h}))
	running.Go(func() {
		for ctx.Err() == nil {
			_ = w.load(ctx, n, name) // Only what the cell makes of it matters.
			time.Sleep(500 * time.Millisecond)
		}
	})
}

func TestAClientsBadLinkCondemnsNoServer(t *testing.T) {
	for _, fault := range []string{"MTU", "outbound", "loss", "slow"} {
		t.Run(fault, func(t *testing.T) {
			inWorld(t, func(w *world) {
				ctx, cancel := context.WithTimeout(w.t.Context(), promised)
				defer cancel()
				var running sync.WaitGroup
				host := w.sw.AddHost(linkRate)
				w.keepLoading(ctx, &running, host, "1")
				w.damage(host, fault)
				running.Wait()
				w.neverSaw("link-faulty", "name-server-moved", "device-limps")
			}, oneMeta)
		})
	}
}

// The file is on five of the six servers, and its data on three, so some links are full and others idle.
func TestABusyCellCondemnsNoServer(t *testing.T) {
	inWorld(t, func(w *world) {
		const rate = 20 * hardware.Mbit
		for _, h := range w.chunks {
			h.SetRate(rate)
		}
		ctx, cancel := context.WithTimeout(w.t.Context(), promised)
		defer cancel()
		var running sync.WaitGroup
		for range 16 {
			w.keepLoading(ctx, &running, w.sw.AddHost(linkRate), "1")
		}
		running.Wait()
		if !slices.ContainsFunc(w.chunks, func(h *hardware.Host) bool { return float64(h.Sent()) > 0.8*float64(rate)*promised.Seconds() }) {
			w.t.Error("no link was full")
		}
		w.neverSaw("link-faulty", "name-server-moved")
	}, oneMeta)
}

func TestProbesTakeLittleOfALink(t *testing.T) {
	for rate, share := range map[hardware.Rate]float64{50 * hardware.Mbit: 0.005, linkRate: 0.0001} {
		t.Run(fmt.Sprint(rate/hardware.Mbit), func(t *testing.T) {
			inWorld(t, func(w *world) {
				const period = 2 * time.Minute
				var sent int64
				for _, h := range w.chunks {
					h.SetRate(rate)
					sent -= h.Sent()
				}
				time.Sleep(period)
				for _, h := range w.chunks {
					sent += h.Sent()
				}
				got, limit := float64(sent)/chunkServers/period.Seconds(), share*float64(rate)
				w.t.Logf("an idle chunk server sends %.0f bytes a second", got)
				if got > limit {
					w.t.Errorf("want at most %.0f", limit)
				}
			}, oneMeta)
		})
	}
}

func TestRoutineProbesDoNotAllStartAtOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		const slot, probeBytes = 10 * time.Millisecond, 12 << 10
		most := 0
		for range 12 * time.Second / slot {
			var before [chunkServers]int64
			for i, h := range w.chunks {
				before[i] = h.Sent()
			}
			time.Sleep(slot)
			busy := 0
			for i, h := range w.chunks {
				if h.Sent()-before[i] >= probeBytes {
					busy++
				}
			}
			most = max(most, busy)
		}
		if most != 2 {
			w.t.Errorf("%d servers took part in probes within %v, want a witness and its target", most, slot)
		}
	}, oneMeta)
}

func TestAServerThatDiesHasNoFaultyLink(t *testing.T) {
	for seconds := range 5 {
		t.Run(fmt.Sprint(seconds), func(t *testing.T) {
			inWorld(t, func(w *world) {
				time.Sleep(time.Duration(seconds) * time.Second)
				w.cell.Chunkds[0].Kill()
				time.Sleep(promised / 2)
				w.neverSaw("link-faulty")
			}, oneMeta)
		})
	}
}
