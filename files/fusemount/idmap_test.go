package fusemount

import (
	"log/slog"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"testing"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"strake/internal/skiptest"
)

// emptyDirectory is a file system with only a top directory, which belongs to root.
type emptyDirectory struct{ fuse.RawFileSystem }

func (emptyDirectory) GetAttr(_ <-chan struct{}, _ *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	out.Mode, out.Nlink = syscall.S_IFDIR|0o755, 1
	return fuse.OK
}

// userNamespace returns one whose root is some user of the host.
func userNamespace(t *testing.T, root int) *os.File {
	ids := []syscall.SysProcIDMap{{HostID: root, Size: 1}}
	holder := exec.Command("sleep", "infinity")
	holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUSER, UidMappings: ids, GidMappings: ids}
	if err := holder.Start(); err != nil {
		skiptest.Unsupported(t, skiptest.Kernel, "it needs a user namespace: %v", err)
	}
	defer holder.Wait()
	defer holder.Process.Kill()
	namespace, err := os.Open("/proc/" + strconv.Itoa(holder.Process.Pid) + "/ns/user")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { namespace.Close() })
	return namespace
}

func TestAMountThatCannotChangeCanBeBoundWithMappedIDs(t *testing.T) {
	if _, err := os.Stat("/dev/fuse"); err != nil || os.Geteuid() != 0 {
		skiptest.Missing(t, "it needs /dev/fuse and root")
	}
	const mappedRoot = 100_000
	attr := &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_IDMAP, Userns_fd: uint64(userNamespace(t, mappedRoot).Fd())}
	options := Options{AllowOther: true, Logger: slog.New(slog.DiscardHandler)}
	m, err := Start(emptyDirectory{fuse.NewDefaultRawFileSystem()}, t.TempDir(), options, func() {})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Unmount()
	if !m.connection.server.kernel.Offers(fuse.CAP_ALLOW_IDMAP) {
		skiptest.Unsupported(t, skiptest.Kernel, "it needs Linux 6.12")
	}
	tree, err := unix.OpenTree(unix.AT_FDCWD, m.Dir(), unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(tree)
	if err := unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH, attr); err != nil {
		t.Fatal(err)
	}
	var st unix.Stat_t
	if err := unix.Fstat(tree, &st); err != nil || st.Uid != mappedRoot {
		t.Errorf("the directory belongs to user %d, want %d: %v", st.Uid, mappedRoot, err)
	}
}
