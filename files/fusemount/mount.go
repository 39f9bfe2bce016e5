package fusemount

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"strake/internal/errs"
	"strake/internal/layout"
)

const (
	// MaxRequest is the most bytes that the kernel reads or writes with one request.
	MaxRequest = 1 << 20
	// maxBackground is how many read-ahead requests the kernel keeps in flight.
	maxBackground = 64
	// defaultReadAhead is small, because the kernel also reads that much around each page fault.
	defaultReadAhead = 256 << 10
	// userReadAhead is the kernel's limit, which only root can lift.
	userReadAhead = 128 << 10
)

// Options configure Start. Package strake/node/datasetmount documents those that it shares.
type Options struct {
	Name       string
	ReadAhead  int64
	AllowOther bool
	Logger     *slog.Logger
	// LargeReadAhead makes MaxRequest the default of ReadAhead, where the process may raise it.
	LargeReadAhead bool
	// Mutable is for files that can change, so that the kernel must drop what it has cached of them.
	Mutable  bool
	Writable bool
	// CachesNames says that the kernel may cache names although they can change, so that listings should look them up.
	CachesNames bool
	// CheckModes makes the kernel check the modes of files also for the mount's own user.
	CheckModes bool
	// ACLs makes the kernel enforce the ACLs that the file system shows, and leave the umask to it.
	ACLs bool
	// Locks makes the kernel pass flock and fcntl locks on, instead of keeping them itself.
	Locks bool
	// Connection, if not nil, lets other processes take the mount over.
	Connection *Connection

	noExec bool // from Connection.Table
}

// Check returns an error for options that Start would refuse.
func (o Options) Check() error {
	if o.ReadAhead < 0 || o.ReadAhead > MaxRequest || o.ReadAhead%layout.BlockSize != 0 {
		return errs.New(errs.InvalidArgument, "", "the read-ahead is %d bytes", o.ReadAhead).WithHint("use a multiple of 4KiB, up to 1MiB")
	}
	return nil
}

func (o Options) readAhead() int64 {
	if o.LargeReadAhead {
		return cmp.Or(o.ReadAhead, MaxRequest)
	}
	return cmp.Or(o.ReadAhead, defaultReadAhead)
}

func (o Options) kernelChecksModes() bool { return o.AllowOther || o.CheckModes }

// Mount is a mounted file system.
type Mount struct {
	connection *Connection
	done       chan struct{}
}

// Start mounts fs on dir, which it creates if necessary, and returns when the mount works. With a connection that was inherited,
// it takes over from the interim server that ServeInterim has started. It calls ended once, after the last
// request and before Done is closed, or when it fails.
func Start(fs fuse.RawFileSystem, dir string, o Options, ended func()) (*Mount, error) {
	c := cmp.Or(o.Connection, &Connection{})
	inherited := c.takeovers > 0
	err := o.Check()
	if err == nil && !inherited {
		err = c.mount(dir, o)
	}
	if err != nil {
		ended()
		return nil, errs.Wrap(err, "mount on %s", dir)
	}
	m := &Mount{connection: c, done: make(chan struct{})}
	if inherited {
		o.ACLs = c.HasACLs()
	} else {
		c.server = newServer(c, o.Logger)
	}
	c.server.fs, c.server.protocol = fs, fuse.NewProtocolServer(fs, protocolOptions(o))
	c.server.immutable = !o.Mutable
	if err := c.server.handshake(); err != nil {
		if !inherited { // Otherwise the interim uses its files.
			c.close()
		}
		ended()
		return nil, errs.As(errors.Join(err, m.Unmount()), errs.Unavailable, "mount on %s", dir)
	}
	if connected, ok := fs.(Connected); ok {
		connected.Connect(c.server.kernel)
	}
	if inherited {
		c.server.endInterim()
		c.server.interim.begin()
	} else {
		c.server.start(false)
	}
	go func() {
		<-c.server.done
		if o.Connection == nil { // Otherwise its owner may be handing its files to another process.
			c.close()
		}
		ended()
		close(m.done)
	}()
	if inherited {
		return m, nil
	}
	if err := declineRequests(c.dir); err != nil {
		return nil, errs.As(errors.Join(err, m.Unmount()), errs.Unavailable, "mount on %s", dir)
	}
	if c.Ledger != nil {
		_ = unix.Statfs(c.dir, new(unix.Statfs_t)) // This saves a reply in the ledger, for a later process's interim server.
	}
	if err := setReadAhead(c.dir, o.readAhead()); err != nil && o.ReadAhead > userReadAhead {
		o.Logger.Warn("the read-ahead stays at 128 KiB: raising it needs root and a writable /sys", "err", err)
	}
	return m, nil
}

// protocolOptions returns what the mount asks of the kernel in their handshake. The handshake happens only
// once, so a mount that an earlier release has made keeps what that release has asked for.
func protocolOptions(o Options) *fuse.MountOptions {
	m := &fuse.MountOptions{
		Name: subtype, MaxWrite: MaxRequest, MaxReadAhead: int(o.ReadAhead), MaxBackground: maxBackground,
		EnableSymlinkCaching: true, ExplicitDataCacheControl: !o.Mutable, DisableReadDirPlus: o.Mutable && !o.CachesNames,
		ExtraCapabilities: fuse.CAP_ASYNC_DIO, DisabledCapabilities: fuse.CAP_PASSTHROUGH | fuse.CAP_ATOMIC_O_TRUNC,
		Logger: slog.NewLogLogger(o.Logger.Handler(), slog.LevelWarn), EnableLocks: o.Locks,
	}
	if o.Mutable { // Otherwise the kernel asks for the file's capabilities before each write.
		m.ExtraCapabilities |= fuse.CAP_HANDLE_KILLPRIV_V2
	}
	if o.Mutable && o.CachesNames { // The kernel then asks for attributes only while the program uses them.
		m.ExtraCapabilities |= fuse.CAP_READDIRPLUS_AUTO
	}
	// With mapped IDs, the kernel leaves the user out of most requests, even on the mount without a
	// mapping. A mutable file system needs that user to check the rights of an open that it restarts.
	m.IDMappedMount = !o.Mutable && o.kernelChecksModes()
	if o.ACLs { // The longer form of SETXATTR says when an ACL clears the set-group-ID bit.
		m.ExtraCapabilities |= fuse.CAP_POSIX_ACL | fuse.CAP_DONT_MASK | fuse.CAP_SETXATTR_EXT
	}
	if o.Writable {
		m.ExtraCapabilities |= fuse.CAP_DIRECT_IO_ALLOW_MMAP
	}
	return m
}

// prepare creates and checks a mount point, and returns its absolute path.
func prepare(dir string) (string, error) {
	var st, parent unix.Stat_t
	var fs unix.Statfs_t
	switch err := unix.Statfs(dir, &fs); { // unlike stat, the kernel never answers this from its cache
	case err == unix.ENOTCONN:
		return "", errs.New(errs.Busy, "", "it is still mounted, but the mount's process has ended").WithHint("run `umount %s` or `fusermount3 -u %[1]s` first", dir)
	case err == nil && fs.Type == unix.FUSE_SUPER_MAGIC && unix.Stat(dir, &st) == nil && unix.Stat(dir+"/..", &parent) == nil && st.Dev != parent.Dev:
		return "", errs.New(errs.Busy, "", "it is already mounted").WithHint("choose another directory, or run `umount %s` first", dir)
	}
	if err := os.MkdirAll(dir, 0o777); err != nil {
		kind := errs.InvalidArgument
		if errors.Is(err, os.ErrPermission) {
			kind = errs.PermissionDenied
		}
		return "", errs.New(kind, "", "%v", err).WithHint("name a directory that you own")
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(dir)
}

// setReadAhead sets the kernel's window for this mount, also beyond userReadAhead.
func setReadAhead(dir string, bytes int64) error {
	var st unix.Stat_t
	if err := unix.Stat(dir, &st); err != nil {
		return err
	}
	setting := fmt.Sprintf("/sys/class/bdi/%d:%d/read_ahead_kb", unix.Major(st.Dev), unix.Minor(st.Dev))
	return os.WriteFile(setting, []byte(strconv.FormatInt(bytes>>10, 10)), 0)
}

// Dir returns the absolute path of the mount point.
func (m *Mount) Dir() string { return m.connection.dir }

// Done is closed when the file system is unmounted, by anyone, and its last file is closed.
func (m *Mount) Done() <-chan struct{} { return m.done }

// Unmount removes the mount from the directory tree. Files that are open stay readable; Done
// is closed after them.
func (m *Mount) Unmount() error {
	return errs.As(m.connection.Unmount(), errs.Unavailable, "unmount %s", m.Dir())
}
