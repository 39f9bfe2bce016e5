package doctor

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
)

// release is the version of Linux or QEMU. docs/reference/platforms.md states the minimums below.
type release struct{ major, minor int }

var (
	minLoop = release{5, 8}  // LOOP_CONFIGURE
	minNBD  = release{5, 14} // /sys/block/nbdN/backend
	minUblk = release{6, 5}  // UBLK_U_CMD_GET_FEATURES
	minQEMU = release{4, 2}  // reconnect-delay
)

func parseRelease(text string) (r release, ok bool) {
	_, err := fmt.Sscanf(text, "%d.%d", &r.major, &r.minor)
	return r, err == nil
}

func (r release) before(other release) bool {
	return r.major < other.major || r.major == other.major && r.minor < other.minor
}

func (r release) String() string { return fmt.Sprintf("%d.%d", r.major, r.minor) }

// checkKernelVersion checks that the kernel is recent enough for block devices.
func (e *Exam) checkKernelVersion(_ context.Context, f *findings) {
	if !e.has(Node, Gateway) {
		return
	}
	const upgrade = "install Linux %v or later, unless this kernel has backports, which `strake attach --driver nbd NAME` shows"
	tooOld := Warning
	if e.has(Gateway) {
		tooOld = Problem
	}
	switch r, ok := parseRelease(e.read("/proc/sys/kernel/osrelease")); {
	case !ok:
		f.add(Unchecked, "whether the kernel is Linux %v or later", minNBD).fix("uname -r")
	case r.before(minLoop):
		f.add(tooOld, "Linux %v is too old for all block drivers: loop (%v), nbd (%v) and ublk (%v)", r, minLoop, minNBD, minUblk).fix(upgrade, minNBD)
	case r.before(minNBD):
		f.add(tooOld, "Linux %v is too old for nbd (%v) and ublk (%v); a loop device does not survive its daemon, and a gateway cannot use one", r, minNBD, minUblk).
			fix(upgrade, minNBD)
	case r.before(minUblk):
		f.add(OK, "Linux %v is recent enough for nbd and loop devices, but not for ublk (%v)", r, minUblk)
	default:
		f.add(OK, "Linux %v is recent enough for every block driver", r)
	}
}

func qemuVersion(ctx context.Context) string {
	for _, program := range []string{"qemu-system-x86_64", "qemu-system-aarch64", "qemu-img"} {
		if out, err := exec.CommandContext(ctx, program, "--version").Output(); err == nil {
			return string(out)
		}
	}
	return ""
}

// checkQEMU checks the version of QEMU, if a node has it.
func (e *Exam) checkQEMU(ctx context.Context, f *findings) {
	if !e.has(Node) || e.QEMU == nil {
		return
	}
	text := e.QEMU(ctx)
	_, version, _ := strings.Cut(text, "version ")
	switch r, ok := parseRelease(version); {
	case text == "":
	case !ok:
		f.add(Unchecked, "whether QEMU is %v or later", minQEMU).fix("qemu-img --version")
	case r.before(minQEMU):
		f.add(Warning, "QEMU %v cannot reconnect, so its disks fail when strake nbd serve restarts", r).fix("install QEMU %v or later", minQEMU)
	default:
		f.add(OK, "QEMU %v is recent enough for NBD exports", r)
	}
}
