package admission

import (
	"path/filepath"
	"slices"
	"strings"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state"
	"strake/proto/pb"
)

// checkBlank refuses to format an empty directory in the place of a missing device: it
// is probably the mount point of a drive that is not mounted.
func (a *check) checkBlank(d *directory, identity layout.UUID) error {
	former := a.formerlyAt(d, identity)
	for _, known := range former {
		if missing, ok := a.missingFor(&known); ok && !a.superseded(&missing, former) {
			return errs.New(errs.Conflict, "use "+d.GetPath(), "no device was found in it, and device %d of server %d is missing from %s: is its drive mounted?",
				missing.ID, missing.Server, missing.Path).
				WithHint("mount the drive and start the server again; to format a replacement drive, start it once with --allow-format, or restart it after `strake device replace %d`", missing.ID)
		}
	}
	return nil
}

// formerlyAt lists the devices that are registered at a directory's path on the caller's host.
func (a *check) formerlyAt(d *directory, identity layout.UUID) (list []state.Device) {
	for _, srv := range a.view.Servers() {
		if srv.UUID != identity && srv.DataAddress != a.req.GetDataAddress() && srv.Domain != a.req.GetDomain() {
			continue
		}
		for _, id := range srv.Devices {
			if known, _ := a.view.Device(id); isAt(d.FoundDevice, known.Path) {
				list = append(list, known)
			}
		}
	}
	return list
}

// missingFor finds the missing device that explains an empty directory: the device that was formerly at
// this path. If that device is now mounted at another path, it looks for another missing device of the same
// server.
func (a *check) missingFor(former *state.Device) (state.Device, bool) {
	ids := []layout.DeviceID{former.ID}
	if a.presented(former.ID) {
		srv, _ := a.view.Server(former.Server)
		ids = srv.Devices
	}
	for _, id := range ids {
		if d, _ := a.view.Device(id); d.Wish != state.WishRemoved && !a.presented(id) && !a.running.serves(&d) {
			return d, true
		}
	}
	return state.Device{}, false
}

func (a *check) presented(id layout.DeviceID) bool {
	return slices.ContainsFunc(a.dirs, func(d *directory) bool { return d.device.ID == id })
}

// superseded reports whether a device is empty and was superseded at its path by a later device, which has
// itself been removed.
func (a *check) superseded(d *state.Device, atPath []state.Device) bool {
	return a.view.Empty(d.ID) && slices.ContainsFunc(atPath, func(o state.Device) bool { return o.ID > d.ID && o.Wish == state.WishRemoved })
}

// isAt reports whether a directory is at a registered path. Paths are registered as they
// were given, so a relative one matches below any working directory.
func isAt(d *pb.FoundDevice, registered string) bool {
	registered = filepath.Clean(registered)
	return slices.ContainsFunc(append([]string{d.GetPath()}, d.GetAliases()...), func(path string) bool {
		path = filepath.Clean(path)
		return path == registered || !filepath.IsAbs(registered) && strings.HasSuffix(path, "/"+registered)
	})
}
