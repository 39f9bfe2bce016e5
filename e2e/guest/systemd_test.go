package guest_test

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"strake/internal/skiptest"
)

// TestSystemd boots systemd with the shipped units and udev rules, and the manual's fstab line.
func TestSystemd(t *testing.T) {
	skiptest.Long(t, "it takes minutes; run make test-kernel RUN=TestSystemd")
	cell := newCell(t)
	m := boot(t, cell)
	manual, err := os.ReadFile("../../docs/guides/attach.md")
	must(t, err)
	m.set("FSTAB", string(regexp.MustCompile(`(?m)^\S+ +/mnt/train +ext4 .*$`).Find(manual)))
	m.installPackage(t)
	runSteps(t,
		step{name: "Boot", run: m.script(bootSystemd)},
		step{name: "Mount", run: m.script(mountAtBoot)},
		step{name: "Restart", run: m.script(restartUnderMount)},
		step{name: "Stop", run: m.script(stopInOrder)},
		step{name: "Servers", run: m.script(runServerUnits)},
	)
}

// installPackage puts the units and the other files of the package into the guest.
func (m *machine) installPackage(t *testing.T) {
	m.install(t, "deploy/systemd/*", "/usr/local/lib/systemd/system")
	m.install(t, "deploy/udev/*", "/usr/local/lib/udev/rules.d")
	m.install(t, "deploy/package/sysusers.conf", "/usr/lib/sysusers.d")
	m.install(t, "deploy/package/strake.toml", "/etc/strake")
}

// install copies the files of the source tree that match a pattern to a directory of the guest.
func (m *machine) install(t *testing.T, pattern, dir string) {
	files, err := filepath.Glob("../../" + pattern)
	must(t, err)
	script := "mkdir -p " + dir
	for _, file := range files {
		content, err := os.ReadFile(file)
		must(t, err)
		script += fmt.Sprintf("\nbase64 -d <<<%s >%s/%s", base64.StdEncoding.EncodeToString(content), dir, filepath.Base(file))
	}
	m.sh(t, script)
}

// Each volume is named after its driver. The network is down at boot, so the cell answers late.
const bootSystemd = `
mkdir -p /etc/strake/attach
for v in ublk nbd; do
	strake volume create $v --size 64MiB
	mkfs.ext4 -q -L $v "$(attach $v --driver $v)"
	strake detach $v
	printf 'STRAKE_CELL=%s\nOPTIONS=--driver %s\n' "$STRAKE_CELL" $v >/etc/strake/attach/$v.conf
	echo "${FSTAB//train/$v}" >>/etc/fstab
done
prepare_systemd
systemctl --root=/ enable strake-attach@{ublk,nbd}.service
ip link set eth0 down
`

const mountAtBoot = `
within 120 systemctl is-active multi-user.target
ip link set eth0 up
for v in ublk nbd; do
	within 60 systemctl is-active mnt-$v.mount
	grep "^$(readlink /dev/strake/$v) /mnt/$v ext4 rw" /proc/mounts
	strake snapshot create $v@s
	attach $v@s --driver $v
	udevadm settle
	expect "the label's device" "$(readlink -f /dev/disk/by-label/$v)" "$(readlink /dev/strake/$v)"
	mount -t ext4 -o ro,noload /dev/strake/$v@s /root
	umount /root
	strake detach $v@s
done
`

const restartUnderMount = `
dmesg -c >/dev/null
replaced() { [[ $(property MainPID $unit) != "$pid" ]] && systemctl is-active $unit; }
for v in ublk nbd; do
	unit=strake-attach@$v mounted=$(property InvocationID mnt-$v.mount)
	for how in KILL TERM restart; do
		pid=$(property MainPID $unit)
		put /mnt/$v/before-$how 0 65536
		if [[ $how == restart ]]; then systemctl restart $unit; else kill -s $how "$pid"; fi
		put /mnt/$v/during-$how 0 65536 dsync &
		within 60 replaced
		wait $!
		holds /mnt/$v/before-$how 0 65536
		holds /mnt/$v/during-$how 0 65536
		udevadm settle
		expect "the mount after $how" "$(property InvocationID mnt-$v.mount) $(systemctl is-active mnt-$v.mount)" "$mounted active"
	done
	no_io_errors $v
done
`

// As at shutdown, one transaction stops the daemons and the mounts.
const stopInOrder = `
for v in ublk nbd; do echo last >/mnt/$v/last; done
units=$(echo strake-attach@{ublk,nbd}.service mnt-{ublk,nbd}.mount)
printf '[Unit]\nConflicts=%s\nAfter=%s\n' "$units" "$units" >/etc/systemd/system/down.target
systemctl start down.target
expect attachments "$(strake attach ls -o json)" "[]"
for v in ublk nbd; do
	systemctl start --no-block strake-attach@$v mnt-$v.mount
	within 60 grep last /mnt/$v/last
done
`

// The servers form a cell of their own, from the sample configuration.
const runServerUnits = `
unset STRAKE_CELL
units=(strake-meta strake-chunkd strake-agent)
serving() { systemctl is-active strake-agent && [[ $(strake status -o json | field servers_up) == 1 ]]; }
restarted() { (($(systemctl show --value -p NRestarts "$1") > 0)) && systemctl is-active "$1"; }
systemctl enable --now --no-block "${units[@]}"
within 60 serving
systemctl kill --kill-whom=main -s KILL "${units[@]}"
for unit in "${units[@]}"; do within 60 restarted "$unit"; done
within 60 serving
systemctl stop "${units[@]}"
expect "results of a stop" "$(systemctl show --value -p Result "${units[@]}" | xargs)" "success success success"
systemctl start strake-chunkd # It becomes ready without a leader.
systemctl start strake-meta
systemctl set-environment STRAKE_CONFIG=/missing.toml
for unit in strake-chunkd strake-meta; do refused "failed" systemctl restart $unit; done
systemctl stop "${units[@]}"
systemctl unset-environment STRAKE_CONFIG
systemctl reset-failed
`
