package attach

import (
	"cmp"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"strake/client"
	"strake/node/export"
	"strake/node/export/loop"
	"strake/node/export/nbd"
	"strake/node/export/ublk"
)

// States of an attachment.
const (
	Attached = "attached" // a daemon serves the device
	Paused   = "paused"   // the daemon is gone, and I/O waits for the next one
	Failed   = "failed"   // I/O fails; Problem says why
)

// Attachment describes an attached volume.
type Attachment struct {
	Name      string        `json:"name"`   // [tenant/]volume[@snapshot]
	Device    string        `json:"device"` // such as /dev/nbd0
	Link      string        `json:"link"`   // a stable name of the device
	Driver    string        `json:"driver"`
	State     string        `json:"state"`
	Problem   string        `json:"problem,omitempty"`
	Size      int64         `json:"size_bytes"`
	ReadOnly  bool          `json:"read_only"`
	Class     string        `json:"class,omitempty"`
	Job       string        `json:"job,omitempty"`
	IOTimeout time.Duration `json:"io_timeout_ns,omitempty"`
	Cell      string        `json:"cell"`          // the cell's id
	PID       int           `json:"pid,omitempty"` // the daemon's process ID
	Since     time.Time     `json:"since"`
	Removed   bool          `json:"device_removed,omitempty"` // Device is gone, and its name may have been reused

	// OnFull is as in Options. NoSpace is set while writes wait for space, and says why and what to do.
	OnFull  string `json:"on_full,omitempty"`
	NoSpace string `json:"waiting_for_space,omitempty"`

	// Warning says what is wrong with a device that is attached: its I/O waits for servers, a
	// request has failed, or its snapshot was removed or replaced.
	Warning string `json:"warning,omitempty"`
	// FullName is Name with its tenant, and DeviceID distinguishes the device from a later one with the
	// same number. Daemons of older releases record neither.
	FullName string `json:"full_name,omitempty"`
	DeviceID string `json:"device_id,omitempty"`
}

// Host is the machine whose devices are managed.
type Host struct {
	RunDir  string          // holds the attachments' state
	LinkDir string          // holds the links to devices
	Drivers []export.Driver // best first
	Logger  *slog.Logger
}

// Local returns this machine, with the standard directories and drivers.
func Local(log *slog.Logger) Host {
	return Host{RunDir: "/run/strake/attach", LinkDir: "/dev/strake", Logger: log,
		Drivers: []export.Driver{ublk.Driver{}, nbd.Driver{}, loop.Driver{}}}
}

// Driver returns the driver with the given name, or the best available one for "".
// The error says what to do to get one.
func (h Host) Driver(name string) (export.Driver, error) {
	if err := needRoot(); err != nil {
		return nil, err
	}
	if name != "" {
		d, err := h.driverNamed(name)
		if err != nil {
			return nil, err
		}
		return d, d.Available()
	}
	var reasons []string
	for _, d := range h.Drivers {
		err := d.Available()
		if err == nil {
			return d, nil
		}
		reasons = append(reasons, err.Error())
	}
	return nil, client.NewError(client.ErrUnavailable, "", "the kernel has no usable driver: %s", strings.Join(reasons, "; ")).
		WithHint("run `modprobe ublk_drv`, `modprobe nbd` or `modprobe -a fuse loop`; a container must be privileged")
}

func needRoot() error {
	if os.Geteuid() == 0 {
		return nil
	}
	return client.NewError(client.ErrPermissionDenied, "", "managing block devices needs root").
		WithHint("run it with sudo; `strake nbd serve` exports a volume without privileges")
}

func (h Host) driverNamed(name string) (export.Driver, error) {
	i := slices.IndexFunc(h.Drivers, func(d export.Driver) bool { return d.Name() == name })
	if i < 0 {
		return nil, client.NewError(client.ErrInvalidArgument, "", "no driver is named %q", name).WithHint("use ublk, nbd or loop")
	}
	return h.Drivers[i], nil
}

// resumable reports whether a driver's devices survive their daemon.
func resumable(driver string) bool { return driver != loop.Driver{}.Name() }

// List returns all attachments, sorted by name. It needs no privileges.
func (h Host) List() ([]Attachment, error) {
	entries, err := os.ReadDir(h.RunDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, client.WrapError(err, "list attached volumes")
	}
	var list []Attachment
	for _, e := range entries {
		a, err := stateDir(filepath.Join(h.RunDir, e.Name())).current()
		switch {
		case err == nil:
			list = append(list, a)
		case !errors.Is(err, fs.ErrNotExist):
			return nil, client.WrapError(err, "list attached volumes")
		}
	}
	slices.SortFunc(list, func(a, b Attachment) int { return cmp.Compare(a.Name, b.Name) })
	return list, nil
}

// Find returns the attachment with the given volume name, device or link. Error: client.ErrNotFound.
func (h Host) Find(name string) (Attachment, error) {
	list, err := h.List()
	if err != nil {
		return Attachment{}, err
	}
	for _, a := range list {
		if a.named(name) || a.Link == name || a.Device == name && h.ownsDevice(a) {
			return a, nil
		}
	}
	return Attachment{}, client.NewError(client.ErrNotFound, "", "%s is not attached on this machine", name).
		WithHint("`strake attach ls` lists what is")
}

// shortName drops the default tenant, so that both spellings name the same attachment.
func shortName(name string) string { return strings.TrimPrefix(name, "default/") }
