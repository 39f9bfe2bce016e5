package csi

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"strake/node/export/attach"
)

// readOnlyView returns a read-only loop device on top of a writable device. A read-only bind
// does not stop writes to a device, and other pods may write to the device itself.
func (n *node) readOnlyView(device attach.Attachment) (string, error) {
	if views := readOnlyViews(device); len(views) > 0 {
		return views[0], nil
	}
	return n.losetup("--find", "--show", "--read-only", "--direct-io=on", "--sector-size=4096", device.Device)
}

// readOnlyViews asks the kernel, so it also finds the view of an interrupted call. It filters by
// sysfs first, because the ioctl can hang on a loop device whose file does not answer.
func readOnlyViews(device attach.Attachment) (views []string) {
	loops, _ := filepath.Glob("/sys/block/loop*") // the pattern is valid
	for _, loop := range loops {
		backing, _ := os.ReadFile(loop + "/loop/backing_file") // a free device has none
		view := "/dev/" + filepath.Base(loop)
		if !device.Removed && filepath.Base(strings.TrimSpace(string(backing))) == filepath.Base(device.Device) && isViewOf(view, device.Device) {
			views = append(views, view)
		}
	}
	return views
}

func isViewOf(view, device string) bool {
	f, err := os.Open(view)
	if err != nil {
		return false
	}
	defer f.Close()
	var node unix.Stat_t
	info, err := unix.IoctlLoopGetStatus64(int(f.Fd()))
	return err == nil && unix.Stat(device, &node) == nil && info.Rdevice == node.Rdev &&
		info.Flags&(unix.LO_FLAGS_READ_ONLY|unix.LO_FLAGS_AUTOCLEAR) == unix.LO_FLAGS_READ_ONLY // not one that is being detached
}

// changeViews runs losetup with an option on the views of a device.
func (n *node) changeViews(option string, device attach.Attachment) (err error) {
	for _, view := range readOnlyViews(device) {
		_, failed := n.losetup(option, view)
		err = errors.Join(err, failed)
	}
	return err
}

func (n *node) losetup(args ...string) (string, error) {
	var stderr strings.Builder
	cmd := n.mounter.Exec.Command("losetup", args...)
	cmd.SetStderr(&stderr)
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("losetup %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(stderr.String()))
	}
	return strings.TrimSpace(string(out)), err
}
