package doctor

import (
	"context"
	"net"
	"net/netip"
	"os"
	"os/user"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"strake/internal/vfs"
)

// Machine is what the checks can see of a machine: its files, and a few system calls.
type Machine struct {
	Root        string // the directory that stands for /; empty means / itself
	Arch        string // as GOARCH
	ServiceUser int    // the id of the user strake; 0 means there is none

	Now         func() time.Time
	ClockSynced func() (bool, error)
	TryEngine   func(vfs.EngineKind) error
	Usage       func(dir string) (vfs.Usage, error)
	Addresses   func() ([]netip.Addr, error) // of its interfaces
	DCB         func(netdev string) (DCB, error)
	QEMU        func(context.Context) string // QEMU's version output; empty or nil without QEMU
}

// ThisMachine returns the machine that the program runs on.
func ThisMachine() Machine {
	m := Machine{Arch: runtime.GOARCH, Now: time.Now, ClockSynced: clockSynced, Addresses: localAddresses, DCB: readDCB, QEMU: qemuVersion}
	m.TryEngine = func(kind vfs.EngineKind) error {
		_, err := vfs.NewEngine(kind)
		return err
	}
	m.Usage = func(dir string) (vfs.Usage, error) {
		mount, err := vfs.MountOf(dir)
		return mount.Usage, err
	}
	if u, err := user.Lookup("strake"); err == nil {
		m.ServiceUser, _ = strconv.Atoi(u.Uid) // numeric on Linux
	}
	return m
}

func clockSynced() (bool, error) {
	state, err := unix.Adjtimex(&unix.Timex{}) // without modes, it only reads
	return state != unix.TIME_ERROR, err
}

func localAddresses() (list []netip.Addr, err error) {
	all, err := net.InterfaceAddrs()
	for _, a := range all {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil {
			list = append(list, prefix.Addr())
		}
	}
	return list, err
}

// read returns a small file's text without surrounding space, or "" if it cannot be read.
func (m Machine) read(path ...string) string {
	text, _ := os.ReadFile(m.Root + filepath.Join(path...))
	return strings.TrimSpace(string(text))
}

// number returns the number in a file, or 0.
func (m Machine) number(path ...string) int {
	n, _ := strconv.Atoi(m.read(path...))
	return n
}

func (m Machine) exists(path ...string) bool {
	_, err := os.Lstat(m.Root + filepath.Join(path...))
	return err == nil
}

// list returns the sorted names in a directory, or none if it cannot be read.
func (m Machine) list(path ...string) (names []string) {
	entries, _ := os.ReadDir(m.Root + filepath.Join(path...))
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	return names
}

// resolve follows the symbolic links in a path.
func (m Machine) resolve(path ...string) (string, error) {
	resolved, err := filepath.EvalSymlinks(m.Root + filepath.Join(path...))
	return filepath.Join("/", strings.TrimPrefix(resolved, m.Root)), err
}

// process returns a process by its id; 0 is this one.
func (m Machine) process(pid int) (procfs.Proc, error) {
	fs, err := procfs.NewFS(m.Root + "/proc")
	switch {
	case err != nil:
		return procfs.Proc{}, err
	case pid == 0:
		return fs.Self()
	}
	return fs.Proc(pid)
}

// Process is a running strake command.
type Process struct {
	PID       int
	Args      []string // without the program's name
	Dir       string   // its working directory; empty if that is hidden from this user
	Contained bool     // it is in a container, where paths and ports mean something else
	// Variables holds the environment variables that select its configuration and its cell. It is nil if
	// they are hidden from this user.
	Variables map[string]string
}

// Processes returns the strake commands that run on the machine.
func (m Machine) Processes() (list []Process) {
	for _, name := range m.list("/proc") {
		pid, err := strconv.Atoi(name)
		if err != nil || m.read("/proc", name, "comm") != "strake" {
			continue
		}
		p, err := m.process(pid)
		if err != nil {
			continue // it has just exited
		}
		args, _ := p.CmdLine()
		status, _ := p.NewStatus()
		dir, _ := p.Cwd()
		if len(args) > 1 {
			list = append(list, Process{PID: pid, Args: args[1:], Dir: dir, Contained: len(status.NSpids) > 1, Variables: selectors(p)})
		}
	}
	return list
}

func selectors(p procfs.Proc) map[string]string {
	all, err := p.Environ()
	if err != nil {
		return nil
	}
	variables := map[string]string{}
	for _, v := range all {
		switch name, value, _ := strings.Cut(v, "="); name {
		case "STRAKE_CONFIG", "STRAKE_CELL", "STRAKE_META_LISTEN":
			variables[name] = strings.TrimSpace(value)
		}
	}
	return variables
}

// Enabled reports whether systemd starts a role's daemon at boot.
func (m Machine) Enabled(r Role) bool {
	return m.exists("/etc/systemd/system/multi-user.target.wants", r.Unit()+".service")
}
