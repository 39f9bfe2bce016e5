package guest_test

import (
	"testing"

	"strake/internal/skiptest"
)

// TestNVMeGateway runs one gateway and its initiator on the same machine.
func TestNVMeGateway(t *testing.T) {
	skiptest.Long(t, "TestNVMeFailover covers the main path")
	cell := newCell(t)
	m := boot(t, cell)
	m.set("FIO_WRITES", fioWrites())
	m.sh(t, "be_initiator")
	for _, driver := range []string{"nbd", "ublk"} {
		m.set("DRIVER", driver)
		m.set("VOLUME", "team/"+driver)
		strake(t, cell, "volume", "create", "team/"+driver, "--size", "128MiB")
		runSteps(t,
			step{name: driver + "/IO", run: m.script(serveAndConnect)},
			step{name: driver + "/Restart", run: m.script(restartUnderLoad)},
			step{name: driver + "/Fence", run: m.script(fencedGatewayFails)},
		)
	}
	strake(t, cell, "volume", "create", "other", "--size", "64MiB")
	runSteps(t,
		step{name: "Resize", run: m.script(resizeNamespace)},
		step{name: "Snapshot", run: m.script(serveSnapshot)},
		step{name: "Full", run: m.script(waitForSpace)},
		step{name: "Hosts", run: m.script(admitHosts)},
		step{name: "Refusals", run: m.script(refuseToServe)},
	)
}

const serveAndConnect = `
serve "$VOLUME" --driver "$DRIVER"
nvme discover -t tcp -a 127.0.0.1 -s 4420 | grep "subnqn: *$(exported nqn)$"
eval "$(exported connect)"
dev=$(namespace "$(exported uuid)")
check_blocks "$dev"
check_fio "$dev" "$FIO_WRITES"
make_fs ext4 "$dev"
refused "already mounted" mount -t ext4 "$(exported device)" /root
`

// The gateway stops in three ways: cleanly, killed, and killed together with its guard.
const restartUnderLoad = `
dmesg -c >/dev/null
uuid=$(exported uuid)
dev=$(namespace "$uuid")
start_load
for signal in TERM KILL; do
	stop_gateway $signal
	serve "$VOLUME" --driver "$DRIVER"
	await_progress
done
for cleanup in "strake nvme cleanup" true; do
	gateway=$(cat /tmp/gateway.pid)
	guard=$(cat /proc/$gateway/task/*/children | xargs)
	kill -STOP $guard
	kill -KILL $gateway $guard
	await has_exited $gateway
	await has_exited $guard
	if target_is_empty; then fail "nothing was left to clean up"; fi
	$cleanup
	[[ $cleanup == true ]] || await target_is_empty
	serve "$VOLUME" --driver "$DRIVER"
	await_progress
done
expect "cleanup beside a live gateway" "$(strake nvme cleanup)" "nothing to clean up"
expect "namespace UUID" "$(exported uuid)" "$uuid"
check_fs ext4 "$dev"
no_io_errors nvme
`

const fencedGatewayFails = `
dev=$(namespace "$(exported uuid)")
strake volume import "$VOLUME" "$(pattern)" --force --yes
refused "Input/output error" put "$dev" 0 4096
refused "Input/output error" get "$dev" 0 4096
grep deposed /tmp/gateway.log
expect "holder after the other writer has left" "$(strake volume show "$VOLUME" -o json | field holder)" ""
refused "Input/output error" get "$dev" 0 4096
nvme disconnect-all
stop_gateway
rm /tmp/gateway.log
`

const resizeNamespace = `
serve other
eval "$(exported connect)"
dev=$(namespace "$(exported uuid)")
make_fs ext4 "$dev"
start_load
strake volume resize other --size 192MiB
await has_size "$dev" $((192 << 20))
resize2fs "$dev"
fallocate -l $((100 << 20)) /mnt/large
check_fs ext4 "$dev"
put "$dev" $((191 << 20)) $((1 << 20))
`

const serveSnapshot = `
strake snapshot create other@one
nvme disconnect-all
stop_gateway
serve other other@one
expect "read-only" "$(exported read_only | xargs)" "false true"
nvme connect-all -t tcp -a 127.0.0.1 -s 4420
volume=$(namespace "$(exported uuid | head -n 1)")
snapshot=$(namespace "$(exported uuid | tail -n 1)")
blkdiscard -f "$volume"
holds "$volume" $((191 << 20)) $((1 << 20)) /dev/zero
refused "error" put "$snapshot" $((191 << 20)) 512
holds "$snapshot" $((191 << 20)) $((1 << 20))
mount -t ext4 -o ro,noload "$snapshot" /mnt
cmp -n 2M /mnt/churn "$(pattern)"
umount /mnt
nvme disconnect-all
stop_gateway
`

const waitForSpace = `
strake tenant create small --quota-stored 4MiB
strake volume create small/v --size 64MiB
serve small/v
eval "$(exported connect)"
dev=$(namespace "$(exported uuid)")
head -c $((24 << 20)) /dev/urandom >/tmp/large
dd if=/tmp/large of="$dev" bs=1M oflag=direct conv=fsync &
writer=$!
within 60 grep -q "wait.* for space" /tmp/gateway.log
strake tenant set small --quota-stored 1GiB
wait $writer
cmp -n 24M /tmp/large "$dev"
rm /tmp/large
nvme disconnect-all
stop_gateway
`

const admitHosts = `
host=$(cat /etc/nvme/hostnqn)
serve other --allow-host nqn.2026-01.org.example:someone-else
refused "" eval "$(exported connect)"
dmesg | grep "host $host for subsystem .* not allowed"
stop_gateway

secret=$(nvme gen-dhchap-key) controller=$(nvme gen-dhchap-key) wrong=$(nvme gen-dhchap-key)
echo "$host $secret $controller" >/tmp/hosts
serve other --listen 10.0.2.15 --hosts-file /tmp/hosts
if grep -F "${secret:10:20}" /tmp/gateway.*; then fail "the secret was printed"; fi
refused "Permission denied" setpriv --reuid 1000 cat "/sys/kernel/config/nvmet/hosts/$host/dhchap_key"
refused "" nvme connect -t tcp -a 10.0.2.15 -s 4420 -n "$(exported nqn)"
SECRET=$wrong CONTROLLER_SECRET=$controller refused "" eval "$(exported connect)"
SECRET=$secret CONTROLLER_SECRET=$wrong refused "" eval "$(exported connect)"
echo "$host $wrong" >/tmp/other-hosts
refused "different secrets" strake nvme serve team/nbd --listen 127.0.0.1:4421 --hosts-file /tmp/other-hosts
SECRET=$secret CONTROLLER_SECRET=$controller eval "$(exported connect)"
check_blocks "$(namespace "$(exported uuid)")"
nvme disconnect-all
stop_gateway
`

const refuseToServe = `
refused "run it as root" setpriv --reuid 1000 strake nvme serve other
refused "rdma link add" strake nvme serve other --transport rdma --listen 10.0.2.15 --hosts-file /tmp/hosts
refused "has that address" strake nvme serve other --listen 10.0.2.99 --hosts-file /tmp/hosts
refused "there is no volume" strake nvme serve missing
serve other
refused "already exports it" strake nvme serve other --listen 127.0.0.1:4421
refused "the port is in use" strake nvme serve team/nbd
eval "$(exported connect)"
check_blocks "$(namespace "$(exported uuid)")"
nvme disconnect-all
stop_gateway

strake attach other
refused "--force" strake nvme serve other
strake detach other
target_is_empty

modprobe -r nvmet_tcp
mv /usr/bin/modprobe /tmp
refused "modprobe nvmet_tcp" strake nvme serve other
`
