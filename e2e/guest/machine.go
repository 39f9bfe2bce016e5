package guest

import (
	"bufio"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"
)

// kernelArgs make a kernel oops stop the machine, and skip what is slow under emulation.
const kernelArgs = "console=ttyS0 loglevel=7 panic=-1 oops=panic random.trust_cpu=on nokaslr mitigations=off " +
	"no_timer_check cryptomgr.notests audit=0 apparmor=0 selinux=0 rcupdate.rcu_expedited=1"

// exitMark starts the line that ends a script's output. init.sh prints it.
const exitMark = "@exit "

// Options describe a machine.
type Options struct {
	Image Image
	Log   string // the file for the kernel's log
	// Cable is one end of a NewCable, which becomes eth1; nil for none. Start closes it.
	Cable *os.File
	// Number distinguishes the machines on a cable, from 1.
	Number int
	// SystemDisk is a file that becomes /dev/vda; "" for none.
	SystemDisk string
	// Drives are files that become NVMe drives, in any order.
	Drives []string
}

// Machine is a running guest. It runs one script at a time.
type Machine struct {
	qemu    *exec.Cmd
	control *os.File
	output  *bufio.Reader
	stderr  strings.Builder
	hung    bool // a script has not ended, so no other can run
}

// NewCable returns the two ends of an Ethernet link between two machines.
func NewCable() (a, b *os.File, err error) {
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC|syscall.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, nil, os.NewSyscallError("socketpair", err)
	}
	return os.NewFile(uintptr(fds[0]), "cable"), os.NewFile(uintptr(fds[1]), "cable"), nil
}

// Start boots a machine and waits until it can run scripts.
func Start(ctx context.Context, o Options) (*Machine, error) {
	control, port, err := NewCable()
	if err != nil {
		return nil, err
	}
	m := &Machine{control: control, output: bufio.NewReader(control), qemu: exec.Command("qemu-system-x86_64", qemuArgs(o)...)}
	m.qemu.Stderr, m.qemu.ExtraFiles = &m.stderr, []*os.File{port}
	m.qemu.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if o.Cable != nil {
		m.qemu.ExtraFiles = append(m.qemu.ExtraFiles, o.Cable)
	}
	err = m.qemu.Start()
	for _, f := range m.qemu.ExtraFiles {
		f.Close()
	}
	if err != nil {
		control.Close()
		return nil, err
	}
	if _, err := m.result(ctx); err != nil {
		m.PowerOff()
		return nil, fmt.Errorf("boot the guest: %w\n%s", err, &m.stderr)
	}
	return m, nil
}

// cpuModel hides CMPXCHG16B. QEMU before version 8 can corrupt the flags when it emulates that instruction,
// which now and then crashes the kernel's slab allocator with a double fault.
const cpuModel = "Westmere,+rdrand,-cx16"

func qemuArgs(o Options) []string {
	args := []string{
		"-machine", "q35", "-accel", "tcg,thread=multi", "-cpu", cpuModel, "-smp", "2", "-m", "1536",
		"-nodefaults", "-no-user-config", "-display", "none", "-no-reboot", "-serial", "file:" + o.Log,
		"-kernel", o.Image.kernel, "-initrd", o.Image.initramfs, "-append", kernelArgs,
		"-device", "virtio-rng-pci", "-device", "virtio-serial-pci",
		"-chardev", "socket,id=control,fd=3", "-device", "virtserialport,chardev=control",
		"-netdev", "user,id=host,ipv6=off", "-device", "virtio-net-pci,netdev=host,romfile=",
	}
	if o.Cable != nil {
		args = append(args, "-netdev", "socket,id=cable,fd=4",
			"-device", fmt.Sprintf("virtio-net-pci,netdev=cable,romfile=,mac=52:54:00:00:01:%02x", o.Number))
	}
	if o.SystemDisk != "" {
		args = append(args, "-drive", "if=virtio,format=raw,cache=unsafe,file="+o.SystemDisk)
	}
	for i, file := range o.Drives {
		args = append(args, "-drive", fmt.Sprintf("if=none,id=drive%d,format=raw,cache=unsafe,discard=unmap,file=%s", i, file),
			"-device", fmt.Sprintf("nvme,drive=drive%d,serial=drive%[1]d", i))
	}
	return args
}

// Run runs a bash script as root, with the functions of steps.sh, and returns its output.
// The script stops at the first command that fails, which is an error.
func (m *Machine) Run(ctx context.Context, script string) (string, error) {
	if m.hung {
		return "", errors.New("an earlier script has not ended")
	}
	if _, err := fmt.Fprintln(m.control, base64.StdEncoding.EncodeToString([]byte(script))); err != nil {
		return "", err
	}
	return m.result(ctx)
}

func (m *Machine) result(ctx context.Context) (string, error) {
	defer context.AfterFunc(ctx, func() { _ = m.control.SetReadDeadline(time.Now()) })()
	var output strings.Builder
	for {
		line, err := m.output.ReadString('\n')
		status, last := strings.CutPrefix(line, exitMark)
		if !last {
			output.WriteString(line)
		}
		switch text := strings.TrimSpace(output.String()); {
		case err != nil && ctx.Err() != nil:
			m.hung = true
			return text, ctx.Err()
		case err != nil:
			return text, fmt.Errorf("the machine has stopped: %w", err)
		case last && status != "0\n":
			return text, fmt.Errorf("exit status %s", strings.TrimSpace(status))
		case last:
			return text, nil
		}
	}
}

// ShutDown asks systemd to shut the machine down, and waits until the shutdown is complete.
func (m *Machine) ShutDown(ctx context.Context) error {
	if _, err := m.Run(ctx, "systemctl --no-block reboot"); m.hung { // The script may be killed before it ends.
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = m.control.SetReadDeadline(time.Now()) })()
	_, err := io.Copy(io.Discard, m.output) // QEMU exits instead of rebooting.
	return err
}

// PowerOff stops the machine at once, as a power failure would. It may be called again.
func (m *Machine) PowerOff() {
	_ = m.qemu.Process.Kill()
	_ = m.qemu.Wait()
	m.control.Close()
}
