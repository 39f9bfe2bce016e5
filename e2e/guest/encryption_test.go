package guest_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"strake/e2e/guest"
	"strake/internal/skiptest"
)

const diskBytes = 1 << 30

// markers are texts that must not reach any disk unencrypted, by the variables that give them to the scripts.
var markers = map[string]string{"IN_VOLUME": "marker-in-a-volume", "IN_NAME": "marker-in-a-name", "IN_DATASET": "marker-in-a-dataset", "IN_FILE": "marker-in-a-file"}

// plainMarker is written to the system disk, to show that the search finds what is there.
const plainMarker = "marker-on-the-system-disk"

// TestSystemdEncryption runs docs/guides/encryption.md on one machine that has all roles. It boots three times from the same disks.
func TestSystemdEncryption(t *testing.T) {
	skiptest.Long(t, "it takes minutes; run make test-kernel RUN=TestSystemdEncryption")
	if *cache == "" {
		skiptest.RunBy(t, "test-kernel")
	}
	disks := guest.Options{SystemDisk: newDisk(t), Drives: []string{newDisk(t), newDisk(t), newDisk(t), newDisk(t)}}
	settings := strings.NewReplacer("500GiB", "64MiB", "200GiB", "64MiB").Replace(codeBlocks(t, "guides/encryption.md", "toml")[0])
	recipe := strings.Join(codeBlocks(t, "guides/encryption.md", "sh"), "")
	runSteps(t,
		step{name: "Recipe", run: func(t *testing.T) {
			m := bootWithDisks(t, disks)
			m.installPackage(t)
			m.set("SETTINGS", settings)
			m.sh(t, installOnSystemDisk)
			m.sh(t, awaitBoot+recipe+addSecondServer)
			m.sh(t, storeMarkers)
			m.sh(t, seeThroughDMCrypt)
			m.sh(t, leaveAFileOpen)
			m.shutDown(t)
		}},
		step{name: "Disks", run: func(t *testing.T) { searchDisks(t, disks) }},
		step{name: "Reboot", run: func(t *testing.T) {
			m := bootWithDisks(t, disks)
			m.sh(t, bootFromSystemDisk)
			m.sh(t, awaitBoot+readMarkers+spoilTheKey)
			m.shutDown(t)
		}},
		step{name: "WrongKey", run: func(t *testing.T) {
			m := bootWithDisks(t, disks)
			m.sh(t, bootFromSystemDisk)
			m.sh(t, awaitBoot+stayDown)
			m.sh(t, restoreTheKey+readMarkers)
		}},
	)
}

func newDisk(t *testing.T) string {
	path := filepath.Join(t.TempDir(), "disk")
	must(t, os.WriteFile(path, nil, 0o600))
	must(t, os.Truncate(path, diskBytes))
	return path
}

func bootWithDisks(t *testing.T, disks guest.Options) *machine {
	m := bootMachines(t, disks)[0]
	for name, marker := range markers {
		m.set(name, marker)
	}
	m.set("PLAIN", plainMarker)
	return m
}

func (m *machine) shutDown(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), scriptTimeout)
	defer cancel()
	must(t, m.ShutDown(ctx))
}

// searchDisks reads the disks as someone would who has taken them.
func searchDisks(t *testing.T, disks guest.Options) {
	for _, path := range append([]string{disks.SystemDisk}, disks.Drives...) {
		content := writtenParts(t, path)
		for _, marker := range markers {
			if bytes.Contains(content, []byte(marker)) {
				t.Errorf("%q is readable on %s", marker, path)
			}
		}
		if path == disks.SystemDisk && !bytes.Contains(content, []byte(plainMarker)) {
			t.Errorf("the search does not find %q on the system disk", plainMarker)
		}
	}
}

// writtenParts returns the content of a file without its holes.
func writtenParts(t *testing.T, path string) []byte {
	file, err := os.Open(path)
	must(t, err)
	defer file.Close()
	var content bytes.Buffer
	for end := int64(0); ; {
		start, err := file.Seek(end, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			return content.Bytes()
		}
		must(t, err)
		end, err = file.Seek(start, unix.SEEK_HOLE)
		must(t, err)
		_, err = content.ReadFrom(io.NewSectionReader(file, start, end-start))
		must(t, err)
	}
}

const installOnSystemDisk = `
modprobe -a virtio_blk ext4
mkfs.ext4 -q /dev/vda
mount --mkdir -t ext4 /dev/vda /new
echo "$SETTINGS" >/etc/strake/strake.toml
echo "$PLAIN" >/root/plain
echo '127.0.0.1 localhost' >/etc/hosts
prepare_systemd
`

const bootFromSystemDisk = `
modprobe -a virtio_blk ext4
mount --mkdir -t ext4 /dev/vda /new
touch /run/boot-systemd
`

const awaitBoot = `
within 200 systemctl is-active multi-user.target
udevadm settle
`

// A volume needs two chunk servers. Like the first, the second stops after the mount.
const addSecondServer = `
encrypt_drive /dev/nvme3n1 device1
sed 's|chunkd serve|& --device /srv/strake/device1 --listen 127.0.0.1:7411 --domain zone/rack/second|' \
	/usr/local/lib/systemd/system/strake-chunkd.service >/etc/systemd/system/second.service
use_drive second device1
printf '[Unit]\nBefore=strake-mount@runs.service\n' >/etc/systemd/system/second.service.d/order.conf
systemctl enable --now second
`

const awaitServers = `
serving() { [[ $(strake status -o json | field servers_up) == 2 ]] && systemctl is-active strake-agent; }
within 100 serving
repeated() { seq -f "$1 %g" 20000; }
`

// Each marker is readable in the files of its service, so only the encryption can hide it.
const storeMarkers = awaitServers + `
strake volume create $IN_NAME --size 16MiB
repeated $IN_VOLUME | strake volume import $IN_NAME -
mkdir /run/source
repeated $IN_DATASET >/run/source/file
strake dataset import data@v1 /run/source --k 1 --m 1
strake prefetch data@v1 --pin
strake fs create runs --size 64MiB
systemctl enable --now strake-mount@runs
is_mounted /mnt/runs
repeated $IN_FILE >/mnt/runs/file
within 20 grep -rqF $IN_NAME /srv/strake/meta
within 20 grep -rqF $IN_VOLUME /srv/strake/device{0,1}
within 20 grep -rqF $IN_FILE /srv/strake/device{0,1}
within 20 grep -rqF $IN_DATASET /srv/strake/agent/cache
ls -d /srv/strake/agent/buffer/buffer-*
`

// QEMU's drives have a write cache, and a longer queue than a chunk server assumes of an unknown disk.
const seeThroughDMCrypt = `
strake doctor >/run/doctor || fail "$(cat /run/doctor)"
grep 'nvme0n1, below /srv/strake/meta, has a volatile write cache' /run/doctor || fail "$(cat /run/doctor)"
grep 'nvme1n1, below /srv/strake/device0, has a volatile write cache' /run/doctor || fail "$(cat /run/doctor)"
requests=$(cat /sys/block/nvme1n1/queue/nr_requests) largest=512
journalctl -u strake-chunkd | grep 'device sized' | grep " queue_depth=$((requests < largest ? requests : largest)) "
fstrim /srv/strake/device0
`

// The shutdown must end this program, the mount, the servers and the drives in that order.
const leaveAFileOpen = `
cat >/etc/systemd/system/job.service <<'END'
[Unit]
After=strake-mount@runs.service
[Service]
ExecStart=bash -c 'exec >/mnt/runs/last; trap "echo stopped; exit" TERM; touch /run/job; sleep 1d & wait'
END
systemctl start job
await test -e /run/job
`

const readMarkers = awaitServers + `
within 100 systemctl is-active strake-mount@runs
strake volume export $IN_NAME - --bytes "$(repeated $IN_VOLUME | wc -c)" | cmp - <(repeated $IN_VOLUME)
cmp /mnt/runs/file <(repeated $IN_FILE)
expect "what was written during the shutdown" "$(cat /mnt/runs/last)" stopped
expect "bytes that the cache lacks" "$(strake prefetch data@v1 -o json | field fetched_bytes)" 0
strake mount data@v1 /mnt/data
cmp /mnt/data/file <(repeated $IN_DATASET)
umount /mnt/data
`

const spoilTheKey = `
mv /etc/luks/strake.key /root/
echo wrong >/etc/luks/strake.key
`

const stayDown = `
units=(strake-meta strake-chunkd strake-agent)
has_failed() { systemctl is-failed systemd-cryptsetup@strake_$1; }
for name in meta device0 device1 agent; do within 100 has_failed $name; done
for unit in "${units[@]}"; do refused "dependency" systemctl start $unit; done
expect "when the services last started" "$(property ExecMainStartTimestampMonotonic "${units[@]}" | xargs)" "0 0 0"
refused "not permitted" strake meta serve
refused "not permitted" touch /srv/strake/device0/file
expect "the bare directories" "$(find /srv/strake -mindepth 2)" ""
`

const restoreTheKey = `
mv /root/strake.key /etc/luks/
systemctl start strake-meta strake-chunkd second
systemctl start --no-block strake-agent
`
