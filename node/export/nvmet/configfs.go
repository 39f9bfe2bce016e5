package nvmet

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"strake/client"
)

const (
	configfs = "/sys/kernel/config"
	root     = configfs + "/nvmet"
)

// Available returns nil if this process can serve a transport, and otherwise an error
// whose hint says what to do. It loads the kernel modules if necessary.
func Available(transport string) error {
	op := "serve NVMe over " + strings.ToUpper(transport)
	if os.Geteuid() != 0 {
		return client.NewError(client.ErrPermissionDenied, op, "configuring the kernel's NVMe target needs root").WithHint("run it as root")
	}
	module := "nvmet_" + transport
	loadErr := exec.Command("modprobe", "-q", module).Run() // also succeeds for a built-in module
	if loadErr != nil && !exists("/sys/module/"+module) {
		return client.NewError(client.ErrUnavailable, op, "the kernel module %s is not loaded", module).
			WithHint("run `modprobe %s`; some distributions ship it separately, as in linux-modules-extra", module)
	}
	if !exists(root) {
		return client.NewError(client.ErrUnavailable, op, "%s does not exist", root).WithHint("run `mount -t configfs configfs %s`", configfs)
	}
	if devices, _ := os.ReadDir("/sys/class/infiniband"); transport == "rdma" && len(devices) == 0 {
		return client.NewError(client.ErrUnavailable, op, "this machine has no RDMA device").
			WithHint("load the adapter's driver, or add a software device: `rdma link add rxe0 type rxe netdev eth0`")
	}
	return nil
}

// node is a directory of the target's configuration.
type node string

func (n node) child(names ...string) node {
	return node(filepath.Join(string(n), filepath.Join(names...)))
}

func (n node) name() string { return filepath.Base(string(n)) }

func (n node) create() error { return os.Mkdir(string(n), 0o755) }

// remove deletes a directory or link, if it exists.
func (n node) remove() error {
	if err := os.Remove(string(n)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// removeChildren deletes what the subdirectory dir holds.
func (n node) removeChildren(dir string) (err error) {
	entries, _ := os.ReadDir(string(n.child(dir))) // none if n is gone
	for _, e := range entries {
		err = errors.Join(err, n.child(dir, e.Name()).remove())
	}
	return err
}

// link adds target to the subdirectory dir, unless it is there.
func (n node) link(dir string, target node) error {
	if err := os.Symlink(string(target), string(n.child(dir, target.name()))); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// attribute is a file of a node, with a value for it.
type attribute struct{ name, value string }

// set writes attributes in order.
func (n node) set(attributes ...attribute) error {
	for _, a := range attributes {
		f, err := os.OpenFile(string(n.child(a.name)), os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		_, err = f.WriteString(a.value)
		if err = errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	return nil
}

// get returns an attribute, or "" if it can't be read.
func (n node) get(name string) string {
	value, _ := os.ReadFile(string(n.child(name)))
	return strings.TrimSpace(string(value))
}

func exists(path string) bool { return unix.Access(path, unix.F_OK) == nil }

// failure gives an error of the kernel an operation and a kind. It returns nil for nil.
func failure(op string, err error) error {
	switch {
	case errors.Is(err, unix.EACCES) || errors.Is(err, unix.EPERM) || errors.Is(err, unix.EROFS):
		return &client.Error{Op: op, Kind: client.ErrPermissionDenied, Cause: err, Hint: "run it as root, with write access to " + configfs + " and /run"}
	case client.KindOf(err) == client.ErrInternal:
		return &client.Error{Op: op, Kind: client.ErrUnavailable, Cause: err, Hint: "the kernel log (dmesg) may have the reason"}
	}
	return client.WrapError(err, "%s", op)
}
