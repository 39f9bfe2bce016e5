package guest_test

import (
	_ "embed"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"strake/e2e/guest"
	"strake/internal/skiptest"
)

//go:embed rdma.sh
var rdmaSteps string

const mib = 1 << 20

// fabric is a cell with TLS on one machine and its client on another, with soft-RoCE between them.
type fabric struct {
	wire            *ethernetSwitch
	servers, client *machine
}

func newFabric(t *testing.T) fabric {
	if *cache == "" {
		skiptest.RunBy(t, "test-kernel")
	}
	dir := t.TempDir()
	build := exec.CommandContext(t.Context(), "make", "-C", "../..", "rdma-programs", "DIR="+dir)
	if output, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	withRDMA, err := image.With(t.Context(), dir, filepath.Join(dir, "strake-rdma"), filepath.Join(dir, "rdma.test"))
	must(t, err)
	wire, a, b := newSwitch(t)
	machines := bootMachines(t, guest.Options{Image: withRDMA, Cable: a, Number: 1}, guest.Options{Image: withRDMA, Cable: b, Number: 2})
	for i, m := range machines {
		m.sh(t, "cat >/rdma.sh <<'END'\n"+rdmaSteps+"END\nplug_in 192.0.2."+strconv.Itoa(i+1))
		m.variables += ". /rdma.sh\n"
	}
	return fabric{wire, machines[0], machines[1]}
}

func (f fabric) startCell(t *testing.T) {
	credentials := f.servers.sh(t, "start_cell; tar -C / -cz etc/strake/credentials/admin | base64")
	f.client.sh(t, "base64 -d <<<'"+credentials+"' | tar -C / -xz")
}

// overRDMA fails unless RoCE has carried the payload since the last take, and TCP next to nothing.
// The client must require RDMA. Otherwise it uses TCP when a busy machine delays the negotiation.
func (f fabric) overRDMA(t *testing.T, payload int) traffic {
	t.Helper()
	seen := f.wire.take()
	t.Logf("%.1f MiB of RoCE and %.2f MiB of TCP", float64(seen.roce)/mib, float64(seen.tcp)/mib)
	if seen.roce < payload || seen.tcp > payload/8 {
		t.Fatalf("for a payload of %d MiB", payload/mib)
	}
	return seen
}

func TestRDMATransport(t *testing.T) {
	f := newFabric(t)
	for _, tests := range []string{"Transport/Plain", "Transport/TLS", "Transport/TrustedFabric", "Close|Receiver|TheEnd"} {
		t.Run(tests, f.client.script("rdma.test -device rxe0 -test.run '"+tests+"'"))
	}
	f.client.sh(t, `expect 'receiver-not-ready errors' "$(counter rcvd_rnr_err)" 0`)
	// The kernel patches its own code to count system calls, which crashes QEMU if another processor runs it.
	t.Log(f.client.sh(t, "echo 0 >/sys/devices/system/cpu/cpu1/online; mount -t tracefs trace /sys/kernel/tracing\n"+
		"rdma.test -device rxe0 -test.run '^$' -test.bench Cost -test.benchtime 32x"))
}

func TestRDMACell(t *testing.T) {
	f := newFabric(t)
	f.startCell(t)
	runSteps(t,
		step{"KilledServer", true, f.killedServer}, step{"Reports", true, f.reports}, step{"Encryption", false, f.encryption},
		step{"TrafficClass", false, f.trafficClass}, step{"Mount", false, f.mount}, step{"KilledClient", false, f.killedClient},
		step{"StoppedReceiver", false, f.stoppedReceiver}, step{"LateData", false, f.lateData}, step{"LockedMemory", false, f.lockedMemory},
		step{"WrongGID", false, f.wrongGID}, step{"WrongMTU", false, f.wrongMTU}, step{"LinkDown", false, f.linkDown},
		step{"RoCEOutage", false, f.outage}, step{"RemovedDevice", false, f.removedDevice})
}

func (f fabric) killedServer(t *testing.T) {
	f.wire.take()
	f.client.sh(t, "new_volume 32; begin_import --rdma require")
	f.servers.sh(t, "signal_server KILL 1")
	f.client.sh(t, "finish; (( $(counter sent_pkts) * 4096 >= 48 * mib ))")
	f.overRDMA(t, 48*mib)
	f.servers.sh(t, "start_server 1; await strake-rdma status") // it is healthy after the rebuild
	f.client.sh(t, "counter rcvd_pkts >/tmp/before; begin_export --rdma require")
	f.servers.sh(t, "signal_server KILL 2")
	f.client.sh(t, "finish; (( ($(counter rcvd_pkts) - $(</tmp/before)) * 4096 >= 32 * mib ))")
	f.overRDMA(t, 32*mib)
	f.servers.sh(t, "start_server 2; await strake-rdma status")
}

func (f fabric) reports(t *testing.T) {
	f.client.sh(t, `
		new_volume 4; import
		prints 'RDMA works to 4 chunk servers' strake-rdma doctor --role node
		prints 'on 4 servers' strake-rdma status
		prints 'install the package strake-rdma' strake doctor --role node
		refused 'install the package strake-rdma' strake volume export v - --rdma require
		strake volume export v - | cmp - /tmp/data
		await check prints 'the client has no RDMA support' strake server ls
		prints 'rxe0:1:' strake server ls`)
	f.servers.sh(t, `
		prints 'strake_connections_opened_total{reason="",transport="rdma"}' wget -qO- http://127.0.0.1:9103/metrics
		refused 'no RDMA device mlx5_0, only rxe0' strake-rdma chunkd serve --device /tmp/unused --listen 192.0.2.1:7419 --rdma require --rdma-device mlx5_0`)
}

func (f fabric) encryption(t *testing.T) {
	f.client.sh(t, "new_volume 4; { yes '"+secret+"' || true; } | head -c $((4 * mib)) >/tmp/data")
	for _, trusted := range []bool{false, true} {
		f.wire.take()
		f.client.sh(t, "export STRAKE_RDMA=require STRAKE_TRUSTED_FABRIC="+strconv.FormatBool(trusted)+"; import; compare")
		if seen := f.overRDMA(t, 10*mib); seen.readable != trusted {
			t.Errorf("with trusted-fabric %v, readable on the wire: %v", trusted, seen.readable)
		}
	}
}

func (f fabric) trafficClass(t *testing.T) {
	f.client.sh(t, "new_volume 4; strake class set checkpoint --dscp 26")
	for try := 1; f.wire.take().byDSCP[26] < 10*mib; try++ { // the servers learn of it with a heartbeat
		if try > 5 {
			t.Fatal("the packets are not marked")
		}
		f.client.sh(t, "export STRAKE_RDMA=require STRAKE_CLASS=checkpoint; import; compare")
	}
	f.client.sh(t, "compare --rdma require")
	if seen := f.overRDMA(t, 4*mib); seen.byDSCP[26] > 0 {
		t.Error("another class has the mark too")
	}
}

func (f fabric) mount(t *testing.T) {
	f.client.sh(t, `
		modprobe fuse; mkdir -p /tmp/tree /mnt/d; head -c $((8 * mib)) /dev/urandom >/tmp/tree/file
		strake-rdma dataset import d@1 /tmp/tree --k 2 --m 1
		strake-rdma agent serve --rdma require --cache-dir /tmp/cache --cache-size 256MiB >/tmp/agent.log 2>&1 & echo $! >/tmp/agent.pid
		await test -S /run/strake-agent/agent.sock`)
	f.wire.take()
	f.client.sh(t, `
		strake mount d@1 /mnt/d # the default binary, through the agent
		cmp /mnt/d/file /tmp/tree/file
		umount /mnt/d; kill "$(</tmp/agent.pid)"`)
	f.overRDMA(t, 8*mib)
}

func (f fabric) killedClient(t *testing.T) {
	f.client.sh(t, `new_volume 48; import; begin_export --rdma require; kill -KILL "$(</tmp/client.pid)"; resume; await test -s /tmp/status`)
	f.servers.sh(t, `no_peer() { ! rdma -d resource show qp | grep -q 'type RC'; }; await no_peer`)
}

func (f fabric) stoppedReceiver(t *testing.T) {
	f.client.sh(t, `
		begin_export --rdma require; resume; kill -STOP "$(</tmp/client.pid)"
		compare --rdma require # another client is served meanwhile
		kill -CONT "$(</tmp/client.pid)"; finish`)
	f.servers.sh(t, `expect 'receiver-not-ready errors' "$(counter rcvd_rnr_err)" 0`)
}

// lateData stops a server. The client cancels its reads there, decodes the data from the other servers,
// and reuses the buffers while the replies arrive.
func (f fabric) lateData(t *testing.T) {
	f.client.sh(t, "begin_export --rdma require")
	f.servers.sh(t, "signal_server STOP 3")
	f.client.sh(t, "before=$(counter rcvd_pkts); resume; progress() { (( $(counter rcvd_pkts) > before + 1000 )) || test -s /tmp/status; }; await progress")
	f.servers.sh(t, "signal_server CONT 3")
	f.client.sh(t, "finish")
	f.servers.sh(t, "await strake-rdma status")
}

func (f fabric) lockedMemory(t *testing.T) {
	f.client.sh(t, `
		new_volume 4; import
		limited() { (ulimit -l "$1"; setpriv --bounding-set -ipc_lock strake-rdma volume export v /tmp/copy --force "${@:2}"); }
		for kib in 0 64 3072; do
			rm -f /tmp/copy
			prints 'ulimit -l unlimited' limited $kib
			cmp /tmp/copy /tmp/data
		done
		refused 'may lock only 64.0 KiB' limited 64 --rdma require
		await check prints 'may lock only' strake status`)
}

func (f fabric) wrongGID(t *testing.T) {
	f.client.sh(t, `
		new_volume 4
		prints 'both GIDs are on one network' import --rdma-device rxe0:1:0 # its link-local IPv6 address
		compare --rdma require
		prints 'no such port or GID' compare --rdma-device rxe0:1:9
		refused 'no such port or GID' import --rdma require --rdma-device rxe0:1:9`)
}

func (f fabric) wrongMTU(t *testing.T) {
	f.wire.limit(1500)
	defer f.wire.limit(unlimited)
	f.client.sh(t, `
		new_volume 4
		prints 'test packets of 4096 bytes' import
		compare
		prints 'no RDMA to 4 chunk servers' strake-rdma doctor --role node
		ip link set eth1 mtu 1500 # the smaller MTU of the two ends applies
		await check prints 'RDMA works to 4' strake-rdma doctor --role node
		ip link set eth1 mtu 9000`)
}

// linkDown cuts TCP too, until the writer has lost its lease. A reader waits, and loses nothing.
func (f fabric) linkDown(t *testing.T) {
	f.client.sh(t, `
		new_volume 8; import; keep_reading
		begin_import --rdma require # the same data again
		ip link set eth1 down; resume`)
	f.servers.sh(t, `await check prints '"idle"' strake volume show v -o json`)
	f.client.sh(t, `
		ip link set eth1 up
		await test -s /tmp/status; grep 'resume: strake volume import' /tmp/client.log
		await reads_over_rdma; stop_reading`)
	f.wire.take()
	f.client.sh(t, "compare --rdma require")
	f.overRDMA(t, 8*mib)
}

// outage breaks RoCE alone, under one client that writes and one that keeps reading.
func (f fabric) outage(t *testing.T) {
	f.client.sh(t, "new_volume 16; keep_reading; begin_import")
	f.wire.limit(0)
	f.client.sh(t, `
		finish; grep 'using TCP instead of RDMA' /tmp/client.log; compare
		await grep 'using TCP instead of RDMA' /tmp/reader.log`)
	// The end whose adapter gives up first closes the connection, so the other adapter may never give up.
	gaveUp := func(m *machine) bool { return strings.TrimSpace(m.sh(t, "counter retry_exceeded_err")) != "0" }
	if !gaveUp(f.client) && !gaveUp(f.servers) {
		t.Error("no adapter has given up its retries")
	}
	f.wire.limit(unlimited)
	f.client.sh(t, "await reads_over_rdma; stop_reading")
}

// removedDevice removes devices under connections that are kept busy. The kernel waits until they are closed.
func (f fabric) removedDevice(t *testing.T) {
	f.client.sh(t, "new_volume 16; keep_reading; begin_import")
	f.servers.sh(t, "rdma link delete rxe0")
	f.client.sh(t, "finish; compare; await check prints 'cannot use RDMA: there is no RDMA device' strake status")
	f.servers.sh(t, "rdma link add rxe0 type rxe netdev eth1; await check prints 'on 4 servers' strake status")
	f.client.sh(t, `
		await reads_over_rdma
		begin_export; rdma link delete rxe0; finish
		rdma link add rxe0 type rxe netdev eth1
		await reads_over_rdma; stop_reading`)
}
