package doctor

import (
	"context"
	"math"
	"path/filepath"
	"strings"

	"github.com/prometheus/procfs"

	"strake/chunkd"
	"strake/internal/layout"
	"strake/internal/vfs"
)

// ampleFiles is the open-file limit for daemons that hold a descriptor for each client.
const ampleFiles = 65536

// checkLimits checks the resource limits of each daemon. For one that is not running, it
// checks those that it would inherit from this process.
func (e *Exam) checkLimits(_ context.Context, f *findings) {
	for _, s := range e.Services {
		if s.PID == 0 && e.Enabled(s.Role) {
			f.add(Unchecked, "%v is not running, and gets its limits from systemd", s).fix("start it, and run strake doctor again: systemctl start %s", s.Role.Unit())
			continue
		}
		limits, err := e.limits(s.PID)
		if err != nil {
			f.add(Unchecked, "the limits of %v: %v", s, err).fix(asRoot)
			continue
		}
		checkOpenFiles(f, s, limits.OpenFiles)
	}
	if e.has(Node) && len(e.rdmaPorts()) > 0 {
		if limits, err := e.limits(0); err == nil && limits.LockedMemory != math.MaxUint64 {
			f.add(Warning, "this user may lock only %s of memory, and RDMA applications lock their buffers", layout.SizeText(limits.LockedMemory)).
				fix("set memlock to unlimited in /etc/security/limits.conf, or LimitMEMLOCK=infinity in the unit that starts the jobs")
		}
	}
}

func (m Machine) limits(pid int) (procfs.ProcLimits, error) {
	p, err := m.process(pid)
	if err != nil {
		return procfs.ProcLimits{}, err
	}
	return p.Limits()
}

func checkOpenFiles(f *findings, s Service, limit uint64) {
	least, ample := 0, ampleFiles
	if s.Role == Chunk {
		least, ample = chunkd.OpenFileNeeds(max(len(s.Dirs), 1))
	}
	who := s.String()
	if s.PID == 0 {
		who += ", if started from this shell,"
	}
	const raise = "raise the limit to %d or more: ulimit -n, or LimitNOFILE= in the systemd unit"
	switch {
	case limit < uint64(least):
		f.add(Problem, "%s may open %d files, and needs %d to start", who, limit, least).fix(raise, ample)
	case limit+1 < uint64(ample): // Go sets its limit to one below the hard limit
		f.add(Warning, "%s may open only %d files, which limits its connections", who, limit).fix(raise, ample)
	default:
		f.add(OK, "%s may open %d files", who, limit)
	}
}

// checkEngine checks the kernel interface through which chunk servers read their devices.
func (e *Exam) checkEngine(_ context.Context, f *findings) {
	const allow = "sysctl -w kernel.io_uring_disabled=0; in a container, use a seccomp profile that allows io_uring; Linux 5.6 or later is needed"
	servers := e.with(Chunk)
	if len(servers) == 0 {
		return
	}
	engine := vfs.EngineKind(servers[0].Engine)
	auto := engine == "" || engine == vfs.EngineAuto
	if auto {
		engine = vfs.EngineAIO
	}
	switch err := e.TryEngine(engine); {
	case err == nil && auto:
		f.add(OK, "Linux AIO works")
	case err == nil && engine == vfs.EngineUring && e.read("/proc/sys/kernel/io_uring_disabled") == "1":
		f.add(Warning, "io_uring is allowed only for root and the group in kernel.io_uring_group").
			fix("add the user strake to that group, or: sysctl -w kernel.io_uring_disabled=0")
	case err == nil:
		f.add(OK, "io-engine is set to %s, which works", engine)
	case engine == vfs.EngineUring:
		f.add(Problem, "the chunk server will not start: %v", err).fix("set io-engine to auto, or allow io_uring: " + allow)
	case !auto:
		f.add(Problem, "%v", err).fix("set io-engine to auto")
	case e.TryEngine(vfs.EngineUring) == nil:
		f.add(Warning, "the chunk server falls back to io_uring, which makes small reads slower: %v", err).fix("raise fs.aio-max-nr")
	default:
		f.add(Warning, "neither Linux AIO nor io_uring works, so each read blocks a thread: %v", err).fix("raise fs.aio-max-nr, or allow io_uring: " + allow)
	}
}

// moduleState says whether the kernel can provide a module.
type moduleState int

const (
	moduleMissing   moduleState = iota
	moduleUnknown               // not loaded, and the kernel's list of modules is not visible
	moduleInstalled             // modprobe would load it
	moduleLoaded                // or built in
)

// builtInSigns are files that show a driver which is built in, and so is not in /sys/module.
var builtInSigns = map[string]string{"ublk_drv": "/sys/class/misc/ublk-control", "nbd": "/sys/block/nbd0", "fuse": "/sys/class/misc/fuse", "loop": "/sys/class/misc/loop-control"}

func (m Machine) module(name string) moduleState {
	if sign := builtInSigns[name]; m.exists("/sys/module", name) || sign != "" && m.exists(sign) {
		return moduleLoaded
	}
	dir := filepath.Join("/lib/modules", m.read("/proc/sys/kernel/osrelease"))
	listed := func(file string) bool {
		return strings.Contains(strings.ReplaceAll(m.read(dir, file), "-", "_"), "/"+name+".ko")
	}
	switch {
	case listed("modules.builtin"):
		return moduleLoaded
	case listed("modules.dep"):
		return moduleInstalled
	case m.exists(dir, "modules.dep"):
		return moduleMissing
	}
	return moduleUnknown
}

// checkModules checks the kernel modules of block devices, mounts and NVMe over Fabrics.
func (e *Exam) checkModules(_ context.Context, f *findings) {
	rdma := len(e.rdmaPorts()) > 0
	if e.has(Node) {
		e.needModule(f, Warning, "strake attach", "ublk_drv", "nbd")
		e.needModule(f, Warning, "strake mount", "fuse")
		if e.module("fuse") == moduleLoaded && !e.exists("/dev/fuse") {
			f.add(Warning, "/dev/fuse is missing, so strake mount fails").fix("pass /dev/fuse into the container")
		}
		e.needModule(f, Warning, "connecting over NVMe/TCP", "nvme_tcp")
		if rdma {
			e.needModule(f, Warning, "connecting over NVMe/RDMA", "nvme_rdma")
		}
	}
	if e.has(Gateway) {
		e.needModule(f, Problem, "the gateway's block devices", "ublk_drv", "nbd")
		e.needModule(f, Problem, "serving NVMe/TCP", "nvmet_tcp")
		if rdma {
			e.needModule(f, Warning, "serving NVMe/RDMA", "nvmet_rdma")
		}
	}
}

// needModule adds a finding that says whether at least one of the named modules is available.
func (e *Exam) needModule(f *findings, without Status, purpose string, names ...string) {
	best, name := moduleMissing, ""
	for _, n := range names {
		if state := e.module(n); state > best {
			best, name = state, n
		}
	}
	switch either := strings.Join(names, " or "); best {
	case moduleLoaded:
		f.add(OK, "%s, for %s, is loaded", name, purpose)
	case moduleInstalled:
		f.add(OK, "%s, for %s, is installed", name, purpose)
	case moduleUnknown:
		f.add(Unchecked, "%s, for %s, is not loaded, and /lib/modules does not list this kernel", either, purpose).fix("modprobe %s, on the host", names[0])
	default:
		f.add(without, "the kernel lacks %s, for %s", either, purpose).fix("install the kernel's extra modules (Ubuntu: linux-modules-extra), or a kernel that has it")
	}
}
