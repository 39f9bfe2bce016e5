package guest_test

import (
	"testing"

	"strake/ctl/bench/localcell"
	"strake/e2e/guest"
	"strake/internal/network"
)

// pair is two gateways of one volume. The near one shares its machine with the initiator.
type pair struct {
	cell      *localcell.Cluster
	near, far *machine
}

func newPair(t *testing.T) pair {
	p := pair{cell: newCell(t)}
	a, b, err := guest.NewCable()
	must(t, err)
	machines := bootAll(t, p.cell, guest.Options{Cable: a, Number: 1}, guest.Options{Cable: b, Number: 2})
	p.near, p.far = machines[0], machines[1]
	p.near.set("NEAR", "192.0.2.1")
	p.near.set("FAR", "192.0.2.2")
	p.near.set("FIO_WRITES", fioWrites())
	p.near.sh(t, "plug_in 192.0.2.1; be_initiator")
	p.far.sh(t, "plug_in 192.0.2.2")
	return p
}

// use gives the following steps a new volume and a transport.
func (p pair) use(t *testing.T, transport string) {
	strake(t, p.cell, "volume", "create", transport, "--size", "128MiB")
	p.near.set("VOLUME", transport)
	for id, m := range map[string]*machine{"1": p.near, "2": p.far} {
		m.set("GATEWAY", transport+" --transport "+transport+" --listen 192.0.2."+id+" --multipath-id "+id+" --"+network.InsecureFlag)
	}
}

// TestNVMeFailover moves a mounted, busy file system between two gateways. Each failure
// begins with the far gateway active.
func TestNVMeFailover(t *testing.T) {
	if testing.Short() { // one pair of machines, and one failure for each transport
		p := newPair(t)
		p.use(t, "tcp")
		runSteps(t, step{"tcp/Connect", true, p.connect}, step{"tcp/Kill", true, p.kill}, step{"tcp/Check", true, p.check})
		p.use(t, "rdma")
		runSteps(t, step{"rdma/Connect", true, p.connect}, step{"rdma/PowerFailure", true, p.powerOff}, step{"rdma/Check", true, p.check})
		return
	}
	for _, transport := range []string{"tcp", "rdma"} {
		t.Run(transport, func(t *testing.T) {
			p := newPair(t)
			p.use(t, transport)
			runSteps(t,
				step{name: "Connect", run: p.connect},
				step{name: "Resize", run: p.resize},
				step{name: "Kill", run: p.kill},
				step{name: "Stop", run: p.failBack},
				step{name: "Stall", run: p.stall},
				step{name: "Partition", run: p.partition},
				step{name: "Force", run: p.force},
				step{name: "PowerFailure", run: p.powerOff},
				step{name: "Check", run: p.check},
			)
		})
	}
}

func (p pair) connect(t *testing.T) {
	connect := p.far.sh(t, `serve $GATEWAY; expect state "$(exported state)" active; exported connect`)
	p.near.sh(t, `
		serve $GATEWAY
		expect state "$(exported state)" standby
		refused "Input/output error" get "$(exported device)" 0 4096
		eval "$(exported connect)"
		`+connect)
	p.near.set("DEV", p.near.sh(t, `namespace "$(exported uuid)"`))
	p.near.sh(t, `
		await path_is $FAR optimized
		await path_is $NEAR inaccessible
		check_blocks "$DEV"
		check_fio "$DEV" "$FIO_WRITES"
		make_fs ext4 "$DEV"
		start_load`)
}

func (p pair) resize(t *testing.T) {
	p.near.sh(t, `
		strake volume resize "$VOLUME" --size 160MiB
		await has_size "$DEV" $((160 << 20))
		await has_size "$(exported device)" $((160 << 20))
		resize2fs "$DEV"
		await_progress`)
}

const nearTakesOver = `await path_is $NEAR optimized; await_progress`

// failBack restarts the far gateway as a standby, and hands over to it by a clean stop.
func (p pair) failBack(t *testing.T) {
	p.far.sh(t, `serve $GATEWAY; expect state "$(exported state)" standby`)
	p.near.sh(t, `
		await path_is $FAR inaccessible
		stop_gateway
		await path_is $FAR optimized
		await_progress
		serve $GATEWAY
		await path_is $NEAR inaccessible`)
}

func (p pair) kill(t *testing.T) {
	p.far.sh(t, `stop_gateway KILL`)
	p.near.sh(t, nearTakesOver)
}

// checkDeposed expects the far gateway to learn that it is deposed, and to stay so.
func (p pair) checkDeposed(t *testing.T) {
	p.far.sh(t, `
		await grep deposed /tmp/gateway.log
		refused "Input/output error" get "$(exported device)" 0 4096
		refused "Input/output error" put "$(exported device)" 0 4096`)
	p.near.sh(t, `await path_is $FAR inaccessible; await_progress`)
}

func (p pair) stall(t *testing.T) {
	p.far.sh(t, `: >/tmp/gateway.log; signal_gateway STOP; await grep stalled /tmp/gateway.log`)
	p.near.sh(t, nearTakesOver)
	p.far.sh(t, `signal_gateway CONT`)
	p.checkDeposed(t)
	// The lease is free while the near gateway restarts. Had the deposed one taken it,
	// the near one would come back as a standby.
	p.near.sh(t, `stop_gateway; serve $GATEWAY; expect state "$(exported state)" active; `+nearTakesOver)
	p.far.sh(t, `stop_gateway`)
	p.failBack(t)
}

// partition cuts the far gateway off from the cell, and not from the initiator.
func (p pair) partition(t *testing.T) {
	p.far.sh(t, `: >/tmp/gateway.log; ip link set eth0 down`)
	p.near.sh(t, nearTakesOver)
	p.far.sh(t, `ip link set eth0 up`)
	p.checkDeposed(t)
	p.far.sh(t, `stop_gateway`)
	p.failBack(t)
}

// force fences a healthy gateway that has writes in flight.
func (p pair) force(t *testing.T) {
	p.far.sh(t, `: >/tmp/gateway.log`)
	p.near.sh(t, `stop_gateway; serve $GATEWAY --force; `+nearTakesOver)
	p.checkDeposed(t)
	p.far.sh(t, `stop_gateway`)
	p.failBack(t)
}

func (p pair) powerOff(t *testing.T) {
	// Soft-RoCE warns in __rxe_cleanup if packets of a queue pair that it destroys are still waiting for a neighbor's address.
	// The kernel's own initiator and target show that without strake. A permanent entry leaves no packet waiting.
	p.near.sh(t, `ip neigh replace $FAR lladdr 52:54:00:00:01:02 dev eth1 nud permanent`)
	p.far.PowerOff()
	p.near.sh(t, nearTakesOver)
}

func (p pair) check(t *testing.T) {
	p.near.sh(t, `check_fs ext4 "$DEV"; no_io_errors nvme; nvme disconnect-all; stop_gateway`)
}
