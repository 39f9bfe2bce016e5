package e2e

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"strake/ctl/bench/localcell"
	"strake/node/export"
	"strake/node/export/attach"
	"strake/node/export/loop"
)

// shell runs a script in which the command strake uses the cell, and $V is a volume's name.
// `refused TEXT COMMAND...` expects a command to fail and to print TEXT.
func shell(t *testing.T, c *localcell.Cluster, volume, script string) {
	t.Helper()
	const refused = `refused() { if out=$("${@:2}" 2>&1); then exit 1; fi; [[ $out == *"$1"* ]]; }` + "\n"
	cmd := exec.CommandContext(t.Context(), "bash", "-exc", refused+script)
	cmd.Dir = t.TempDir()
	cmd.Env = append(os.Environ(), "STRAKE_CELL="+c.Cell, "V="+volume, "PATH="+filepath.Dir(binary(t))+":"+os.Getenv("PATH"))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

func TestAttachments(t *testing.T) {
	needLoopDriver(t)
	needTools(t, "blockdev", "losetup", "flock")
	c := start(t, localcell.Options{Chunkds: 2})
	for name, test := range map[string]func(*testing.T, *localcell.Cluster, attach.Attachment){
		"ReplacedSnapshot": replacedSnapshot, "ReplacedVolume": replacedVolume, "OtherTenant": otherTenant,
		"ReusedDevice": reusedDevice, "NextDriver": nextDriver, "Partitions": partitions, "CallersLock": callersLock,
	} {
		t.Run(name, func(t *testing.T) {
			at := attached(t, c, "8MiB")
			for _, other := range []string{at.Name + "@s", "lab/" + at.Name} {
				defer attach.Local(nil).Detach(context.Background(), other, true)
			}
			test(t, c, at)
		})
	}
}

func replacedSnapshot(t *testing.T, c *localcell.Cluster, at attach.Attachment) {
	shell(t, c, at.Name, `
		strake snapshot create $V@s
		[[ $(strake attach $V@s --driver loop) == $(strake attach $V@s) ]]
		strake snapshot rm $V@s --yes
		refused "strake detach $V@s" strake attach $V@s
		echo new | dd of=/dev/strake/$V conv=fsync,nocreat
		strake snapshot create $V@s
		refused "strake detach $V@s" strake attach $V@s`)
	awaitAttachment(t, c, at.Name+"@s", "listed with its old content", func(attach.Attachment) bool {
		return strings.Contains(strakeExits(t, c, 0, "attach", "ls"), "! "+at.Name+"@s: ")
	})
	shell(t, c, at.Name, `
		cmp -n 4096 /dev/strake/$V@s /dev/zero
		strake detach $V@s
		[[ $(head -c 3 $(strake attach $V@s --driver loop)) == new ]]`)
}

func replacedVolume(t *testing.T, c *localcell.Cluster, at attach.Attachment) {
	shell(t, c, at.Name, `
		strake snapshot create $V@s
		strake detach $V
		strake attach $V --read-only --driver loop
		strake snapshot rollback $V@s --yes
		refused "strake detach $V" strake attach $V --read-only`)
	awaitAttachment(t, c, at.Name, "the device has failed", func(a attach.Attachment) bool { return a.State == attach.Failed })
}

func otherTenant(t *testing.T, c *localcell.Cluster, at attach.Attachment) {
	shell(t, c, at.Name, `
		strake tenant create lab
		export STRAKE_TENANT=lab
		strake volume create $V --size 4MiB
		refused "strake attach lab/$V" strake attach $V
		refused "default/$V" strake detach $V --force
		strake detach default/$V
		refused "" strake attach default/$V --driver loop
		strake attach $V --driver loop
		unset STRAKE_TENANT
		refused "lab/$V" strake attach $V
		refused "not attached" strake detach default/$V
		strake detach lab/$V`)
}

// The daemon dies, its device is removed by hand, and another program gets the number.
func reusedDevice(t *testing.T, c *localcell.Cluster, at attach.Attachment) {
	if err := syscall.Kill(at.PID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	awaitAttachment(t, c, at.Name, "the device has failed", func(a attach.Attachment) bool { return a.State == attach.Failed })
	shell(t, c, at.Name, `
		losetup -d `+at.Device+`
		truncate -s 1M file
		dev=$(losetup --show `+at.Device+` file) || exit 0 # a concurrent test has taken the number
		trap "losetup -d $dev" EXIT
		exec 8<$dev
		refused "not attached" strake detach $dev
		strake detach $V
		[[ ! -L /dev/strake/$V ]]`)
}

// exhausted is a driver that has reached its limit of devices.
type exhausted struct{ loop.Driver }

func (exhausted) Name() string { return "ublk" }

func (exhausted) Attach(context.Context, export.Disk) (export.Device, error) {
	return nil, syscall.EACCES
}

func nextDriver(t *testing.T, c *localcell.Cluster, at attach.Attachment) {
	strakeExits(t, c, 0, "detach", at.Name)
	cell, err := c.Dial(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer cell.Close()
	host := attach.Local(slog.New(slog.DiscardHandler))
	host.Drivers = []export.Driver{exhausted{}, absent{}}
	if _, err = host.Start(t.Context(), cell, attach.Options{Name: at.Name}); !errors.Is(err, syscall.EACCES) || !errors.Is(err, syscall.ENODEV) {
		t.Errorf("attach did not try both drivers: %v", err)
	}
}

// absent is a driver that fails in another way.
type absent struct{ loop.Driver }

func (absent) Attach(context.Context, export.Disk) (export.Device, error) { return nil, syscall.ENODEV }

func partitions(t *testing.T, _ *localcell.Cluster, at attach.Attachment) {
	tool(t, "blockdev", "--rereadpt", at.Device)
}

func callersLock(t *testing.T, c *localcell.Cluster, at attach.Attachment) {
	shell(t, c, at.Name, `
		strake detach $V
		(flock 9; strake attach $V --driver loop) 9>lock
		flock -n lock true`)
}

func TestNBDOffersNoExportThatWasReplacedOrFenced(t *testing.T) {
	needTools(t, "nbdinfo")
	c := start(t, localcell.Options{Chunkds: 2})
	shell(t, c, "v", `strake volume create v --size 4MiB; strake snapshot create v@s`)
	_, uris := serveNBD(t, c, "127.0.0.1:0", "v", "v@s")
	shell(t, c, uris[0], `
		nbdinfo --size $V@s
		strake snapshot rm v@s --yes
		nbdinfo --size $V@s
		echo new >file
		strake volume import v file --force
		strake snapshot create v@s
		refused "" nbdinfo --size $V@s
		refused "" nbdinfo --size $V
		if nbdinfo --list --no-content $V | grep 'export="v"'; then exit 1; fi`)
}
