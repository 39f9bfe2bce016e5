package fusemount

import (
	"cmp"
	"errors"
	"os"

	"golang.org/x/sys/unix"

	"strake/files/fusemount/ledger"
	"strake/internal/errs"
	"strake/internal/version"
)

// Connection is all that a process needs to take a mount over from another: the kernel's device, the
// requests in progress, and a ledger (a key-value store in shared memory) for all other state. The mount
// lasts as long as any process has the connection's files open. One connection serves one Start, and its
// files stay open until the process ends.
type Connection struct {
	// Ledger is nil in a connection that no other process can take over.
	Ledger *ledger.Ledger
	// Table applies to a new mount.
	Table TableOptions

	device *os.File // nil until the first mount
	slots  *slots
	server *server // nil until Start or ServeInterim
	// takeovers counts the processes that have served the mount before this one.
	takeovers uint64
	dir       string
	// entry is the mount's entry in the mount table. It is zero if the table could not be read.
	entry tableEntry
	// releasing has the handles for WasReleasing.
	releasing map[uint64]bool
}

// The connection's own keys in the ledger.
const (
	takeoversKey = "takeovers"
	dirKey       = "directory"
	entryKey     = "table-entry"
	aclsKey      = "acls" // is present if the mount was made with Options.ACLs
	// inputsKey and maintainedKey have the value of takeovers. Release 0.6.0 discards the slots' inputs and the
	// advisory locks if they have another value, and no earlier release writes maintainedKey.
	inputsKey     = "inputs"
	maintainedKey = "maintainer"
)

// NewConnection returns a connection for a new mount that other processes can take over.
func NewConnection() (*Connection, error) {
	first, firstErr := sharedFile("strake-ledger")
	second, secondErr := sharedFile("strake-ledger")
	if err := errors.Join(firstErr, secondErr); err != nil {
		return nil, err
	}
	l, err := ledger.Open(first, second)
	if err != nil {
		return nil, err
	}
	return &Connection{Ledger: l}, errors.Join(l.PutJSON(inputsKey, 0), l.PutJSON(maintainedKey, 0))
}

// Files returns what Inherit needs. The mount must have started.
func (c *Connection) Files() []*os.File {
	return append([]*os.File{c.device, c.slots.file}, c.Ledger.Files()...)
}

// Inherit takes over the descriptors of another process's Files. That process must no longer serve the mount.
func Inherit(descriptors []int) (*Connection, error) {
	if len(descriptors) != 4 {
		return nil, errs.New(errs.Version, "", "the mount's last process has left %d descriptors instead of 4", len(descriptors))
	}
	var files []*os.File
	for _, fd := range descriptors {
		if err := unix.SetNonblock(fd, false); err != nil { // A pause has made it non-blocking.
			return nil, os.NewSyscallError("fcntl", err)
		}
		files = append(files, os.NewFile(uintptr(fd), "inherited"))
	}
	requests, slotsErr := mapSlots(files[1])
	l, ledgerErr := ledger.Open(files[2], files[3])
	if err := errors.Join(slotsErr, ledgerErr); err != nil {
		return nil, err
	}
	if l.Get(maintainedKey) == nil {
		return nil, errs.New(errs.Version, "", "the mount's last process ran a release before %s", version.OldestPeerRelease).
			WithHint("remount it with release %s first, or unmount it and mount it again", version.OldestPeerRelease)
	}
	c := &Connection{Ledger: l, device: files[0], slots: requests, dir: string(l.Get(dirKey))}
	if _, err := l.GetJSON(takeoversKey, &c.takeovers); err != nil {
		return nil, err
	}
	if _, err := l.GetJSON(entryKey, &c.entry); err != nil {
		return nil, err
	}
	c.takeovers++
	return c, errors.Join(l.PutJSON(takeoversKey, c.takeovers), l.PutJSON(inputsKey, c.takeovers), l.PutJSON(maintainedKey, c.takeovers))
}

// Simulated returns a connection without a kernel, for a process that has the given number of predecessors.
func Simulated(l *ledger.Ledger, takeovers uint64, releasing map[uint64]bool) *Connection {
	return &Connection{Ledger: l, takeovers: takeovers, releasing: releasing}
}

// Device returns the mount's device as MAJOR:MINOR, or "" if that is not known. c may be nil.
func (c *Connection) Device() string {
	if c == nil {
		return ""
	}
	return c.entry.Device
}

// Takeovers returns how many processes have served the mount before this one. c may be nil.
func (c *Connection) Takeovers() uint64 {
	if c == nil {
		return 0
	}
	return c.takeovers
}

// HasACLs reports whether the mount was made with Options.ACLs. A program that knows no ACLs must not take such a mount over,
// because it would ignore the umask. The connection must have a ledger.
func (c *Connection) HasACLs() bool { return c.Ledger.Get(aclsKey) != nil }

// Dir returns the absolute path of the mount point, once there is one.
func (c *Connection) Dir() string { return c.dir }

// Unmount removes the mount from the directory tree, if it is still there. A directory above it may have been renamed.
func (c *Connection) Unmount() error {
	if c.server.hasEnded() { // Another mount may have reused its ID and device number by now.
		return nil
	}
	dir, mounted := c.entry.locate(c.dir)
	if !mounted {
		return nil
	}
	return unmount(dir)
}

// mount makes a new mount.
func (c *Connection) mount(dir string, o Options) (err error) {
	c.dir, err = prepare(dir)
	if err != nil {
		return err
	}
	if c.Ledger != nil {
		err = c.Ledger.Put(dirKey, []byte(c.dir))
		if o.ACLs {
			err = errors.Join(err, c.Ledger.PutJSON(aclsKey, true))
		}
		if err != nil {
			return err
		}
	}
	c.slots, err = newSlots()
	if err != nil {
		return err
	}
	o.Name, o.noExec = cmp.Or(c.Table.Source, o.Name), c.Table.NoExec
	c.device, err = mountDevice(c.dir, o)
	if err != nil {
		return errors.Join(err, c.slots.close())
	}
	c.entry = entryAt(c.dir)
	if c.Ledger != nil {
		_ = c.Ledger.PutJSON(entryKey, c.entry) // If this fails, later processes unmount by the original path.
	}
	return nil
}

// close releases all but the ledger, after the last request.
func (c *Connection) close() {
	_ = errors.Join(c.device.Close(), c.slots.close()) // Errors from closing do not matter.
}
