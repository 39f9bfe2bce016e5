package attach

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"strake/client"
)

// link points an attachment's link at its device.
func (h Host) link(a Attachment) error {
	list, _ := h.List() // a record that can't be read has no known link
	for _, old := range list {
		if old.Device == a.Device && old.Link != a.Link { // it lost the device while its daemon was dead
			if err := h.unlink(old); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	err := replaceLink(a.Link, a.Device)
	if errors.Is(err, syscall.ENOTDIR) || errors.Is(err, syscall.ENOTEMPTY) {
		return client.NewError(client.ErrConflict, "", "a volume and a tenant need the same name in %s", h.LinkDir).
			WithHint("detach the other one, which `strake attach ls` lists, or attach a clone with another name")
	}
	if err == nil {
		notifyUdev(a.Device)
	}
	return err
}

func replaceLink(link, target string) error {
	if now, _ := os.Readlink(link); now == target {
		return nil // leave it: if udev saw the link missing, systemd would unmount a resumed device
	}
	if err := os.MkdirAll(filepath.Dir(link), 0o755); err != nil {
		return err
	}
	if err := os.Remove(link); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.Symlink(target, link)
}

// notifyUdev has udev look at a device and its partitions again, so that strake's rules find the link.
func notifyUdev(device string) {
	for _, file := range sysfsFiles(device, "uevent") {
		_ = os.WriteFile(file, []byte("change"), 0) // the device works without udev
	}
}

// unlink removes an attachment's link, and its tenant's directory if that is then empty.
func (h Host) unlink(a Attachment) error {
	if target, err := os.Readlink(a.Link); err != nil || target != a.Device {
		return nil
	}
	err := os.Remove(a.Link)
	if dir := filepath.Dir(a.Link); dir != h.LinkDir {
		_ = os.Remove(dir) // it fails while the tenant has other links
	}
	return err
}
