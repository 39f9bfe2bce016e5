package guest_test

import (
	"testing"

	"strake/ctl/bench/localcell"
)

func TestAttach(t *testing.T) {
	cell := newCell(t)
	m := boot(t, cell)
	m.set("FIO_WRITES", fioWrites())
	for _, driver := range []string{"ublk", "nbd"} {
		strake(t, cell, "volume", "create", driver, "--size", "320MiB")
		m.set("DRIVER", driver)
		m.set("VOLUME", driver)
		m.set("DEV", "/dev/strake/"+driver)
		runSteps(t,
			step{driver + "/IO", true, m.script(attachAndVerify)},
			step{driver + "/Kill", true, m.script(killUnderLoad)},
			step{driver + "/KillWithFullQueues", false, m.script(killWithFullQueues)},
			step{driver + "/Outage", false, func(t *testing.T) { outage(t, cell, m) }},
			step{driver + "/Resize", true, m.script(resizeDevice)},
			step{driver + "/ReadOnly", false, m.script(attachSnapshot)},
			step{driver + "/LostWrites", false, func(t *testing.T) { loseWrites(t, cell, m) }},
			step{driver + "/ChangedWhilePaused", false, m.script(changeWhilePaused)},
			step{driver + "/Fence", false, m.script(fencedDeviceFails)},
			step{driver + "/Orphan", false, m.script(detachOrphan)},
		)
	}
	runSteps(t, step{"Refusals", false, m.script(refuseToAttach)})
}

const attachAndVerify = `
dev=$(attach "$VOLUME" --driver "$DRIVER")
expect link "$(readlink -f "$DEV")" "$dev"
queue=/sys/block/${dev##*/}/queue
expect "write cache" "$(cat $queue/write_cache $queue/fua | xargs)" "write back 1"
if [[ $DRIVER == ublk ]]; then
	expect "physical block size" "$(blockdev --getpbsz "$dev")" 4096
	expect "hardware queues" "$(ls $queue/../mq | wc -l)" "$(nproc)"
fi
check_blocks "$dev"
check_fio "$dev" "$FIO_WRITES"
`

const killUnderLoad = `
dmesg -c >/dev/null
dev=$(readlink -f "$DEV")
make_fs ext4 "$DEV"
start_load
refused "in use" strake detach "$VOLUME"
for _ in 1 2; do
	kill_daemon
	expect "device after a restart" "$(attach "$VOLUME")" "$dev"
	await_progress
done
check_fs ext4 "$DEV"
no_io_errors "$DRIVER"
`

// The daemon is killed while it holds every tag, which the kernel handles differently.
// The guest's network is down meanwhile, so that the requests stay in flight.
const killWithFullQueues = `
dev=$(readlink -f "$DEV")
tags=$(cat /sys/block/${dev##*/}/mq/0/nr_tags)
full() { (($(awk '{ print $1 + $2 }' /sys/block/${dev##*/}/inflight) >= tags)); }
ip link set eth0 down
taskset 1 fio --name=full --filename="$dev" --size=4M --bs=4k --rw=randwrite --ioengine=libaio --direct=1 --iodepth=256 \
	--verify=crc32c --verify_state_save=0 --thread >/tmp/fio.log 2>&1 &
await full
kill_daemon
ip link set eth0 up
attach "$VOLUME"
wait $!
no_io_errors "$DRIVER"
`

// outage kills two chunk servers under a busy file system, and then stops all I/O for
// longer than the kernel's request timeout.
func outage(t *testing.T, cell *localcell.Cluster, m *machine) {
	m.sh(t, `make_fs xfs "$DEV"; start_load`)
	for _, p := range cell.Chunkds[:2] {
		must(t, p.Kill())
	}
	m.sh(t, `await_progress`)
	for _, p := range cell.Chunkds[:2] {
		must(t, p.Restart())
	}
	must(t, cell.WaitComplete(t.Context()))
	m.sh(t, `ip link set eth0 down`)
	awaitLeaseExpiry(t, cell, m.sh(t, `echo "$VOLUME"`))
	m.sh(t, `ip link set eth0 up; await_progress; check_fs xfs "$DEV"; no_io_errors "$DRIVER"`)
}

const resizeDevice = `
strake volume resize "$VOLUME" --size 384MiB
IFS=. read -r major minor _ < <(uname -r)
if [[ $DRIVER == ublk ]] && ((major * 100 + minor < 616)); then
	explained() { strake attach ls | grep "Linux 6.16"; }
	await explained
	put "$DEV" 0 4096
	strake detach "$VOLUME"
	attach "$VOLUME" --driver ublk
fi
await has_size "$DEV" $((384 << 20))
put "$DEV" $((383 << 20)) $((1 << 20))
strake detach "$VOLUME"
await target_is_empty
`

const attachSnapshot = `
strake snapshot create "$VOLUME@one"
dev=$(attach "$VOLUME@one" --driver "$DRIVER")
expect read-only "$(blockdev --getro "$dev")" 1
refused "" put "$dev" $((383 << 20)) 512
kill_daemon
attach "$VOLUME@one"
holds "$dev" $((383 << 20)) $((1 << 20))
strake detach "$VOLUME@one"
`

// loseWrites kills the daemon and every chunk server after a write that was acknowledged
// and not flushed. The mounted file system must get that write or errors, never the old data.
func loseWrites(t *testing.T, cell *localcell.Cluster, m *machine) {
	m.sh(t, `
		make_fs ext4 "$(attach "$VOLUME" --driver "$DRIVER")"
		dd if=/dev/zero of=/mnt/file bs=1M count=1 conv=fsync status=none
		sync
		pid=$(strake attach ls -o json | field pid)
		dd if="$(pattern)" of=/mnt/file bs=1M count=1 oflag=direct conv=notrunc status=none
		kill -9 "$pid"`)
	for _, p := range cell.Chunkds {
		must(t, p.Kill())
	}
	for _, p := range cell.Chunkds {
		must(t, p.Restart())
	}
	must(t, cell.WaitComplete(t.Context()))
	t.Log(m.sh(t, `
		if strake attach "$VOLUME"; then
			holds /mnt/file 0 $((1 << 20)) # a flush came in time after all
		else
			refused "Input/output error" get /mnt/file 0 4096
			refused "lost" strake attach "$VOLUME"
		fi
		umount /mnt
		strake detach "$VOLUME"
		await target_is_empty`))
}

// A device must not resume under a mounted file system after another writer has had the volume.
const changeWhilePaused = `
make_fs ext4 "$(attach "$VOLUME" --driver "$DRIVER")"
dd if="$(pattern)" of=/mnt/file bs=4096 count=1 conv=fsync status=none
kill_daemon
strake volume import "$VOLUME" "$(pattern)" --force --yes
refused "has failed" strake attach "$VOLUME"
refused "Input/output error" get /mnt/file 0 4096
refused "has failed" strake attach "$VOLUME"
umount /mnt
strake detach "$VOLUME"
await target_is_empty
`

const fencedDeviceFails = `
dev=$(attach "$VOLUME" --driver "$DRIVER")
strake volume import "$VOLUME" "$(pattern)" --force --yes
refused "Input/output error" put "$dev" 0 4096
refused "Input/output error" get "$dev" 0 4096
strake detach "$VOLUME"
`

// A read waits on the device of a dead daemon, and fails when the device is removed.
const detachOrphan = `
dev=$(attach "$VOLUME" --driver "$DRIVER")
kill_daemon
refused "Input/output error" get "$dev" 0 4096 &
opened() { ls -l /proc/[0-9]*/fd 2>/dev/null | grep "$dev$"; }
set +o pipefail
await opened
refused "in use" strake detach "$VOLUME"
strake detach "$VOLUME" --force
wait $!
await target_is_empty
`

const refuseToAttach = `
strake volume create spare --size 16MiB
[[ $(attach spare) == /dev/ublkb* ]] || fail "ublk is not the default"
strake detach spare
for driver in ublk nbd; do refused root setpriv --reuid 1000 strake attach spare --driver $driver; done
await modprobe -r ublk_drv
modprobe -a nbd fuse loop
mv /usr/bin/modprobe /tmp
refused "modprobe ublk_drv" strake attach spare --driver ublk
[[ $(attach spare) == /dev/nbd* ]] || fail "nbd is not the second choice"
strake detach spare

# Before Linux 5.14, an nbd device has no label in /sys/block.
unlabeled() { unshare -m sh -c 'mount -t tmpfs none /sys/block && exec "$@"' sh "$@"; }
refused "Linux 5.14" unlabeled strake attach spare --driver nbd
await target_is_empty
[[ $(unlabeled strake attach spare) == /dev/loop* ]] || fail "loop is not the last choice"
strake detach spare
`
