package attach

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"strake/client"
)

const (
	// udev opens a device briefly after each change, so a device counts as in use only if it stays open.
	inUseChecks   = 10
	inUseInterval = 100 * time.Millisecond
)

// checkUnused returns client.ErrBusy if something uses a device.
func checkUnused(device string) error {
	for attempt := 1; ; attempt++ {
		use, persistent := findUse(device)
		if use == "" {
			return nil
		}
		if persistent || attempt == inUseChecks {
			return client.NewError(client.ErrBusy, "", "%s is in use: %s", device, use).
				WithHint("unmount or close it first; `strake detach --force` removes it anyway and fails its I/O")
		}
		time.Sleep(inUseInterval)
	}
}

// findUse describes one use of a device, or returns "". It opens the device last,
// because that can block on a paused device that has users.
func findUse(device string) (use string, persistent bool) {
	numbers := deviceNumbers(device)
	if len(numbers) == 0 {
		return "", false
	}
	if dir := mountedAt(numbers); dir != "" {
		return "it is mounted at " + dir, true
	}
	if process := openedBy(device, numbers); process != "" {
		return process + " has it open", false
	}
	fd, err := unix.Open(device, unix.O_RDONLY|unix.O_EXCL|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err == nil {
		unix.Close(fd)
	}
	if errors.Is(err, syscall.EBUSY) {
		return "it is mounted in another namespace, or held by swap, LVM or RAID", false
	}
	return "", false
}

// sysfsFiles returns the paths of an attribute of a device, and then of its partitions.
func sysfsFiles(device, attribute string) []string {
	name := filepath.Base(device)
	files, _ := filepath.Glob(filepath.Join("/sys/block", name, name+"*", attribute)) // the pattern is valid
	return append([]string{filepath.Join("/sys/block", name, attribute)}, files...)
}

// deviceNumbers returns the MAJOR:MINOR of a device and of its partitions.
func deviceNumbers(device string) map[string]bool {
	numbers := map[string]bool{}
	for _, file := range sysfsFiles(device, "dev") {
		if b, err := os.ReadFile(file); err == nil {
			numbers[strings.TrimSpace(string(b))] = true
		}
	}
	return numbers
}

func mountedAt(numbers map[string]bool) string {
	table, _ := procfs.GetMounts() // without it, the exclusive open still finds mounts
	for _, m := range table {
		if numbers[m.MajorMinorVer] {
			return strings.ReplaceAll(m.MountPoint, `\040`, " ")
		}
	}
	return ""
}

// openedBy names a process that has the device or one of its partitions open.
func openedBy(device string, numbers map[string]bool) string {
	fds, _ := filepath.Glob("/proc/[0-9]*/fd/*") // the pattern is valid
	for _, fd := range fds {
		// Only nodes of this name are examined: stat can hang on other files.
		target, err := os.Readlink(fd)
		if err != nil || !strings.HasPrefix(filepath.Base(target), filepath.Base(device)) {
			continue
		}
		var st unix.Stat_t
		if unix.Stat(fd, &st) != nil || st.Mode&unix.S_IFMT != unix.S_IFBLK || !numbers[fmt.Sprintf("%d:%d", unix.Major(st.Rdev), unix.Minor(st.Rdev))] {
			continue
		}
		process := filepath.Dir(filepath.Dir(fd))
		name, _ := os.ReadFile(filepath.Join(process, "comm")) // the pid is enough
		return fmt.Sprintf("process %s (%s)", filepath.Base(process), strings.TrimSpace(string(name)))
	}
	return ""
}
