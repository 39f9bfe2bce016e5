package badlinks

import (
	"net"
	"os"
	"os/exec"
	"testing"
	"time"

	"strake/client"
	"strake/internal/skiptest"
)

// hangsAfter only keeps the test from hanging. The tests on fake time check the promised time.
const hangsAfter = 3 * time.Minute

// realFault has the shell commands that damage and repair the link of the host $0. See inside.sh.
type realFault struct{ damage, repair string }

func dropping(match string) realFault {
	return realFault{
		`ip netns exec $0 nft 'add table inet t; add chain inet t c { type filter hook input priority 0; }; add rule inet t c iif uplink ` + match + ` drop'`,
		`ip netns exec $0 nft delete table inet t`,
	}
}

// during runs check while the host of an address has the fault.
func (f realFault) during(u *user, address string, check func()) {
	host, _, _ := net.SplitHostPort(address)
	run := func(script string) {
		if out, err := exec.Command("sh", "-c", script, host).CombinedOutput(); err != nil {
			u.t.Fatalf("%s: %v: %s", script, err, out)
		}
	}
	run(f.damage)
	check()
	run(f.repair)
	u.awaitHealth()
}

func TestRealLinks(t *testing.T) {
	if os.Getenv("STRAKE_REAL_LINKS") == "" {
		skiptest.RunBy(t, "test-links")
	}
	u := newUser(t, func() *client.Cell {
		cell, err := client.Dial(t.Context(), client.Config{Addresses: os.Getenv("STRAKE_CELL"), WaitForServers: true})
		must(t, err)
		t.Cleanup(func() { cell.Close() })
		watcher := &user{t: t, admin: cell}
		watcher.until(t.Context(), "all servers are up", func() bool { return watcher.status().ServersUp == chunkServers })
		return cell
	})
	mtu := realFault{"ip link set p$0 mtu 1500", "ip link set p$0 mtu 9000"}
	for _, fault := range []realFault{mtu, dropping("tcp dport 7400")} {
		leader := u.leader()
		fault.during(u, leader, func() { u.outlivesMember(hangsAfter, leader) })
	}
	u.neverSaw("link-faulty: chunk")
	slowPort := realFault{"echo 1000 >/run/ports/$0/uplink/speed", "echo 25000 >/run/ports/$0/uplink/speed"}
	for _, fault := range []realFault{slowPort, mtu, dropping("numgen random mod 100 < 25")} {
		id := u.nameServer()
		data, _ := u.addresses(id)
		fault.during(u, data, func() { u.outlivesChunkServer(hangsAfter, id, data) })
	}
	u.neverSaw("shard-lost", "dead")
}
