package hostio

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"strake/internal/errs"
)

// maxLinks is the kernel's limit on the symbolic links in one path.
const maxLinks = 40

// parent returns the directory that holds path. Unlike filepath.Dir it leaves ".."
// alone, because "link/.." is not the directory that holds the link.
func parent(path string) string {
	dir, _ := filepath.Split(path)
	if dir == "" {
		return "."
	}
	if trimmed := strings.TrimRight(dir, "/"); trimmed != "" {
		return trimmed
	}
	return "/"
}

// resolve follows the symbolic links in the last element of path, even if they lead to a file that does not
// exist. It stops at links in /proc, which refer to open files, not to names.
func resolve(path string) string {
	for range maxLinks {
		to, err := os.Readlink(path)
		if err != nil || fileSystemType(parent(path)) == unix.PROC_SUPER_MAGIC {
			break
		}
		if !filepath.IsAbs(to) {
			dir, _ := filepath.Split(path)
			to = dir + to
		}
		path = to
	}
	return path
}

// CheckWritable returns an error unless files can be created in dir or, if it does not
// exist yet, in the nearest directory above it.
func CheckWritable(dir string) error {
	for {
		err := unix.Faccessat(unix.AT_FDCWD, dir, unix.W_OK|unix.X_OK, unix.AT_EACCESS)
		above := parent(strings.TrimRight(dir, "/"))
		if err != syscall.ENOENT || above == dir {
			return writeError(err, "write to", dir)
		}
		dir = above
	}
}

// fileSystemType returns the magic number of the file system of path, or 0.
func fileSystemType(path string) int64 {
	var s unix.Statfs_t
	if unix.Statfs(path, &s) != nil {
		return 0
	}
	return int64(s.Type)
}

// descriptorOf returns the descriptor of this process that a path such as /dev/stdout,
// /dev/fd/63 or /proc/self/fd/3 names.
func descriptorOf(path string) (fd int, ok bool) {
	path = resolve(path)
	n, err := strconv.ParseUint(filepath.Base(path), 10, 31)
	if err != nil {
		return 0, false
	}
	dir, err := filepath.EvalSymlinks(parent(path))
	own, ownErr := filepath.EvalSymlinks("/proc/self/fd")
	return int(n), err == nil && ownErr == nil && dir == own
}

// duplicate returns a file for an inherited descriptor. Opening its name again would lose
// the offset and O_APPEND, and fails for sockets and for another user's pipes.
func duplicate(fd int, path string) (*os.File, error) {
	if !inherited(fd) {
		return nil, errs.New(errs.NotFound, "open "+path, "file descriptor %d was not passed to this command", fd).
			WithHint("sudo closes the descriptors above 2: use a pipe and - instead")
	}
	dup, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(dup), path), nil
}

// inherited reports whether fd is open and is not one of those that this process opens
// for itself: the runtime's poller and cgroup files, and sockets.
func inherited(fd int) bool {
	flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0)
	if err != nil || flags&unix.FD_CLOEXEC == 0 {
		return err == nil
	}
	switch fileSystemType("/proc/self/fd/" + strconv.Itoa(fd)) {
	case unix.ANON_INODE_FS_MAGIC, unix.CGROUP_SUPER_MAGIC, unix.CGROUP2_SUPER_MAGIC, unix.SOCKFS_MAGIC:
		return false
	}
	return true
}

// control calls do with the file's descriptor, and again if a signal interrupts it.
func control(f *os.File, do func(fd int) error) error {
	conn, err := f.SyscallConn()
	if err != nil {
		return err
	}
	if closed := conn.Control(func(fd uintptr) {
		for err = do(int(fd)); err == syscall.EINTR; {
			err = do(int(fd))
		}
	}); closed != nil {
		return closed
	}
	return err
}

// remaining returns a file's or block device's offset and the bytes that follow it.
func remaining(f *os.File) (offset, n int64, err error) {
	if offset, err = f.Seek(0, io.SeekCurrent); err != nil {
		return 0, 0, err
	}
	end, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return 0, 0, err
	}
	_, err = f.Seek(offset, io.SeekStart)
	return offset, max(0, end-offset), err
}

func isBlockDevice(info fs.FileInfo) bool { return info.Mode().Type() == fs.ModeDevice }

func sysStat(info fs.FileInfo) *syscall.Stat_t { return info.Sys().(*syscall.Stat_t) }

// SameStream reports whether what is written to w ends up in the file or pipe at path.
// Terminals and /dev/null store no data, so they do not count.
func SameStream(path string, w io.Writer) bool {
	info, err := os.Stat(path)
	return err == nil && writesTo(w, info)
}

func writesTo(w io.Writer, info fs.FileInfo) bool {
	f, ok := w.(*os.File)
	if !ok || info == nil || info.Mode()&fs.ModeCharDevice != 0 {
		return false
	}
	other, err := f.Stat()
	return err == nil && os.SameFile(info, other)
}
