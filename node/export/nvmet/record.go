package nvmet

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// recordDir holds a record for each gateway. Like the target's configuration, it does not
// survive a reboot.
const recordDir = "/run/strake-nvme"

// record lists the configfs directories that a gateway has created, one path per line. The gateway holds a
// lock on the file, so an unlocked record belongs to a gateway that has died.
type record struct{ file *os.File }

// lockTarget excludes other gateways and cleanups from creating or removing configfs directories.
func lockTarget() (unlock func(), err error) {
	if err := os.MkdirAll(recordDir, 0o700); err != nil {
		return nil, err
	}
	dir, err := openLocked(recordDir, unix.LOCK_EX)
	if err != nil {
		return nil, err
	}
	return func() { dir.Close() }, nil
}

func openLocked(path string, how int) (*os.File, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	for err = unix.EINTR; err == unix.EINTR; {
		err = unix.Flock(int(f.Fd()), how)
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// newRecord starts a record. The caller has locked the target.
func newRecord() (record, error) {
	f, err := os.CreateTemp(recordDir, fmt.Sprintf("gateway-%d-", os.Getpid()))
	if err != nil {
		return record{}, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return record{}, errors.Join(err, f.Close())
	}
	return record{f}, nil
}

func (r record) add(n node) error {
	_, err := fmt.Fprintln(r.file, n)
	return err
}

// inventory is the content of a record.
type inventory struct {
	ports      []port
	subsystems []subsystem
	hosts      []node
}

func readRecord(path string) (inv inventory, err error) {
	text, err := os.ReadFile(path)
	for line := range strings.FieldsSeq(string(text)) {
		switch n := node(line); filepath.Dir(line) {
		case root + "/ports":
			inv.ports = append(inv.ports, port{n})
		case root + "/subsystems":
			inv.subsystems = append(inv.subsystems, subsystem{n})
		case root + "/hosts":
			inv.hosts = append(inv.hosts, n)
		}
	}
	return inv, err
}

func (inv inventory) withdraw() (err error) {
	for _, p := range inv.ports {
		err = errors.Join(err, p.withdrawAll())
	}
	return err
}

// undo removes what a record lists, and then the record. The caller has locked the
// target and the record. It returns the NQNs of the subsystems.
func undo(path string) (nqns []string, err error) {
	inv, err := readRecord(path)
	if err != nil {
		return nil, err
	}
	if err := inv.withdraw(); err != nil { // first, so that no initiator sees I/O errors while the devices are removed (N3 in doc.go)
		return nil, err
	}
	// A subsystem waits for its device to fail the requests in flight, and the removal
	// of a device may wait for the subsystem to close it. Removing both concurrently avoids a deadlock.
	var group errgroup.Group
	for _, s := range inv.subsystems {
		device := s.namespace().get("device_path")
		group.Go(func() error { return removeDevice(device) })
		group.Go(s.destroy)
		nqns = append(nqns, s.name())
	}
	err = group.Wait()
	for _, p := range inv.ports {
		err = errors.Join(err, p.destroy())
	}
	for _, h := range inv.hosts {
		_ = h.remove() // stays while another export uses it
	}
	// A second attempt could remove directories that have been created again by then.
	return nqns, errors.Join(err, os.Remove(path))
}

// Cleanup removes what dead gateways have left in this machine's kernel, and returns the
// NQNs that they exported. It leaves running gateways and other NVMe targets alone.
func Cleanup() (nqns []string, err error) {
	const op = "clean up NVMe exports"
	if !exists(recordDir) {
		return nil, nil
	}
	unlock, err := lockTarget()
	if err != nil {
		return nil, failure(op, err)
	}
	defer unlock()
	nqns, err = sweep()
	return nqns, failure(op, err)
}

// sweep undoes every unlocked record. The caller has locked the target.
func sweep() (nqns []string, err error) {
	entries, err := os.ReadDir(recordDir)
	for _, e := range entries {
		removed, failed := undoUnlocked(filepath.Join(recordDir, e.Name()), unix.LOCK_NB)
		nqns, err = append(nqns, removed...), errors.Join(err, failed)
	}
	return nqns, err
}

func undoUnlocked(path string, how int) ([]string, error) {
	f, err := openLocked(path, unix.LOCK_EX|how)
	if errors.Is(err, unix.EWOULDBLOCK) || errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return undo(path)
}
