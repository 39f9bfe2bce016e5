package attach

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"strake/client"
	"strake/node/export"
)

// Verify returns nil if a running attachment is what the options ask for, and has the data that
// their name refers to now. It needs root. Error: client.ErrConflict.
func (h Host) Verify(ctx context.Context, cell *client.Cell, a Attachment, o Options) error {
	if err := cmp.Or(a.sameTenant(cell, o.Name), a.Satisfies(cell.ID(), o)); err != nil {
		return err
	}
	at, err := readPosition(h.dirOf(a.Name).file("position"))
	if err != nil {
		return err
	}
	if strings.Contains(o.Name, "@") {
		err = export.CheckSameSnapshot(ctx, cell, o.Name, at, a.Size)
	} else {
		err = export.CheckSameVolume(ctx, cell, o.Name, at)
	}
	if outdated(err) {
		return &client.Error{Kind: client.ErrConflict, Message: a.Device + " has outdated content", Cause: err,
			Hint: "unmount it and run `strake detach " + a.Name + "` first"}
	}
	return err
}

// outdated reports whether err says that a name no longer refers to a device's data.
func outdated(err error) bool {
	kind := client.KindOf(err)
	return kind == client.ErrConflict || kind == client.ErrNotFound
}

// fullName adds the caller's tenant to a name without one.
func fullName(cell *client.Cell, name string) string {
	if strings.Contains(name, "/") {
		return name
	}
	return cmp.Or(cell.Tenant(), "default") + "/" + name
}

// sameTenant refuses a name that another tenant has used for a volume of its own.
func (a Attachment) sameTenant(cell *client.Cell, name string) error {
	want := fullName(cell, name)
	if a.FullName == "" || a.FullName == want {
		return nil
	}
	err := client.NewError(client.ErrConflict, "", "on this machine, %s is a volume of another tenant", a.Link)
	if shortName(want) == want {
		return err.WithHint("name the tenant: `strake attach %s`", want)
	}
	return err.WithHint("detach it, and attach it as %s", a.FullName)
}

// named reports whether a name, with or without a tenant, is this attachment's.
func (a Attachment) named(name string) bool {
	if a.FullName != "" && strings.Contains(name, "/") {
		return name == a.FullName
	}
	return shortName(a.Name) == shortName(name)
}

// deviceID returns an ID that changes when a device's number is reused. It also changes with a reboot,
// because in a container the records can survive one. An nbd device keeps its disk sequence number when it
// is reused, so its label is used instead.
func deviceID(device string) string {
	read := func(path ...string) string {
		text, _ := os.ReadFile(filepath.Join(path...)) // diskseq needs Linux 5.15
		return strings.TrimSpace(string(text))
	}
	name := filepath.Base(device)
	return read("/proc/sys/kernel/random/boot_id") + "/" + cmp.Or(read("/sys/block", name, "backend"), read("/sys/block", name, "diskseq"))
}

// deviceGone reports whether the attachment's device is known to have been removed.
func (a Attachment) deviceGone() bool {
	return a.Removed || a.DeviceID != "" && a.DeviceID != deviceID(a.Device)
}

// ownsDevice reports whether an attachment's device is still its own. The kernel
// reuses the name of a device that was removed while its daemon was dead.
func (h Host) ownsDevice(a Attachment) bool {
	list, _ := h.List() // a record that can't be read claims no device
	return !a.deviceGone() && !slices.ContainsFunc(list, func(b Attachment) bool { return b.Device == a.Device && b.Since.After(a.Since) })
}
