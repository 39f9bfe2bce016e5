package guest_test

import (
	"testing"

	"strake/internal/skiptest"
)

// TestSystemdMounts follows strake-mount@.service from a boot without the cell to the removal of the package.
func TestSystemdMounts(t *testing.T) {
	skiptest.Long(t, "it takes minutes; run make test-kernel RUN=TestSystemdMounts")
	m := boot(t, newCell(t))
	m.installPackage(t)
	m.install(t, "deploy/package/p*", "/root/package")
	m.set("MOUNT_CONF", codeBlocks(t, "guides/mounts.md", "ini")[0])
	m.set("JOB_UNIT", codeBlocks(t, "guides/mounts.md", "ini")[1])
	m.variables += mountUnitFunctions
	runSteps(t,
		step{name: "Boot", run: m.script(bootWithMounts)},
		step{name: "LateCell", run: m.script(mountWhenTheCellAnswers)},
		step{name: "Upgrade", run: m.script(upgradeUnderAJob)},
		step{name: "Crash", run: m.script(crashUnderTheUnit)},
		step{name: "OutOfMemory", run: m.script(runOutOfMemory)},
		step{name: "BothKilled", run: m.script(killBothProcesses)},
		step{name: "Stop", run: m.script(stopTheUnit)},
		step{name: "FromAService", run: m.script(mountFromAService)},
		step{name: "Remove", run: m.script(removeThePackage)},
	)
}

const mountUnitFunctions = `
runs=strake-mount@runs imagenet=strake-mount@imagenet
processes() { cat "/sys/fs/cgroup$(property ControlGroup $1)/cgroup.procs"; }
has_standby() { [[ $(processes $1 | wc -l) == 2 ]]; }
# The mount's process is the parent of its standby.
process_of() { within 60 has_standby $1; pgrep -P 1 | grep -Fx "$(processes $1)"; }
life_of() { echo "$(property InvocationID $1) $(property ActiveState $1)"; }
is_inactive() { [[ $(life_of $1) == *inactive ]]; }
`

// The network is down at boot, so the cell answers late. The job is a service that needs the mount.
const bootWithMounts = `
mkdir -p /root/source /etc/strake/mount
cp "$(pattern)" /root/source/weights
strake dataset import imagenet@v1 /root/source
strake fs create runs --size 1GiB
printf 'cell = "%s"\n[agent]\ncache-dir = "/var/cache/strake"\ncache-size = "64MiB"\n' "$STRAKE_CELL" >/etc/strake/strake.toml
echo "$MOUNT_CONF" >/etc/strake/mount/imagenet.conf
prepare_systemd
printf '%s\n[Service]\nExecStart=touch /mnt/runs/started\n' "$JOB_UNIT" >/etc/systemd/system/job.service
systemctl --root=/ enable strake-agent $runs $imagenet job
ip link set eth0 down
`

const mountWhenTheCellAnswers = `
within 120 systemctl is-active multi-user.target
refused inactive systemctl is-active job
ip link set eth0 up
within 120 systemctl is-active $runs
within 120 systemctl is-active $imagenet
is_mounted /mnt/runs
within 60 test -e /mnt/runs/started
cmp /data/imagenet/weights /root/source/weights
expect "the read-ahead" "$(cat /sys/class/bdi/0:$(stat -c %Ld /data/imagenet)/read_ahead_kb)" 1024
has_cached() { (($(strake cache show -o json | field used_bytes) > 0)); }
within 60 has_cached
`

// The package's scripts run as in an upgrade, around the replacement of the program.
const upgradeUnderAJob = `
pid=$(process_of $runs) life=$(life_of $runs)
exec 4>>/mnt/runs/log 5</data/imagenet/weights
flock 4
echo before >&4
sh /root/package/prerm upgrade 9
cp /usr/bin/strake /usr/bin/strake.new
mv /usr/bin/strake.new /usr/bin/strake
sh /root/package/postrm upgrade 9
sh /root/package/postinst configure 8
expect "the program after the upgrade" "$(readlink /proc/$pid/exe)" "/usr/bin/strake (deleted)"
systemctl reload 'strake-mount@*'
expect "the program after the reload" "$(readlink /proc/$pid/exe)" /usr/bin/strake
expect "the dataset's program" "$(readlink /proc/$(process_of $imagenet)/exe)" /usr/bin/strake
expect "the unit" "$(life_of $runs)" "$life"
echo after >&4
expect "the log" "$(xargs </mnt/runs/log)" "before after"
refused "" flock -n /mnt/runs/log true
cmp - /root/source/weights <&5
`

const crashUnderTheUnit = `
exec 4</mnt/runs/log 5</data/imagenet/weights
for unit in $runs $imagenet; do
	pid=$(process_of $unit) life=$(life_of $unit)
	kill -KILL $pid
	await has_exited $pid
	within 60 has_standby $unit
	systemctl reload $unit
	expect "the unit" "$(life_of $unit)" "$life"
done
drop_caches
expect "the log" "$(xargs <&4)" "before after"
cmp - /root/source/weights <&5
grep 'its standby takes over' /root/.cache/strake/mount.log
`

// By default, systemd stops a unit when the kernel kills one of its processes for memory.
const runOutOfMemory = `
pid=$(process_of $imagenet) life=$(life_of $imagenet)
echo 1000 >/proc/$pid/oom_score_adj
echo f >/proc/sysrq-trigger
await has_exited $pid
noticed() { journalctl -u $imagenet | grep 'OOM killer'; }
within 60 noticed
within 60 has_standby $imagenet
cmp /data/imagenet/weights /root/source/weights
expect "the unit" "$(life_of $imagenet)" "$life"
`

const killBothProcesses = `
exec 4</data/imagenet/weights
life=$(life_of $imagenet)
echo 1 >"/sys/fs/cgroup$(property ControlGroup $imagenet)/cgroup.kill"
restarted() { [[ $(life_of $imagenet) != "$life" ]] && systemctl is-active $imagenet; }
within 60 restarted
cmp /data/imagenet/weights /root/source/weights
expect "mounts" "$(grep -c ' /data/imagenet ' /proc/mounts)" 1
`

const stopTheUnit = `
exec 4>/mnt/runs/open
echo unsynced >&4
systemctl stop $runs
expect "the result of a stop" "$(property Result $runs)" success
refused "" is_mounted /mnt/runs
expect "the bare directory" "$(ls -A /mnt/runs)" ""
systemctl start $runs
expect "the file that was open" "$(cat /mnt/runs/open)" unsynced
within 60 is_inactive job

# An administrator's umount ends the unit, and a unit that cannot start leaves another mount alone.
within 60 umount /mnt/runs
within 60 is_inactive $runs
strake mount runs /mnt/runs
refused "failed" systemctl start $runs
systemctl stop $runs
is_mounted /mnt/runs
umount /mnt/runs
systemctl start $runs
`

// autofs calls the mount helper like this, and its restart ends all processes of its unit.
const mountFromAService = `
ln -sf /usr/bin/strake /root/mount.strake
mkdir -p /mnt/auto
systemd-run --unit=automounter --service-type=oneshot --remain-after-exit /root/mount.strake runs /mnt/auto
exec 4>>/mnt/auto/log
systemctl stop automounter
echo later >&4
exec 4>&-
expect "the log" "$(xargs </mnt/auto/log)" "before after later"
systemctl list-units 'strake-mount-*.scope' | grep running
within 60 umount /mnt/auto
`

const removeThePackage = `
sh /root/package/prerm remove
refused "" grep fuse.strake /proc/mounts
expect "results" "$(property Result $runs $imagenet | xargs)" "success success"
`
