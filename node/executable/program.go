package executable

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"strake/internal/errs"
)

// Program is a program that is safe to run until Close.
type Program struct {
	// Name is for messages, and Path is what this process or its child executes.
	Name, Path string

	file   *os.File // what Path refers to, or nil if that is Name
	copied bool
}

// Open returns the program at a path. For root, the path must be protected, or lead to the same file as running, which is the link
// /proc/PID/exe of a process of root. Error: PermissionDenied.
func Open(path, running string) (*Program, error) {
	if os.Geteuid() != 0 || Protected("/", path) {
		return &Program{Name: path, Path: path}, nil
	}
	if !SameFile(path, running) {
		return nil, ErrReplaceable(path)
	}
	return hold(path, running)
}

// OpenOwn returns the program of this process.
func OpenOwn() (*Program, error) {
	name, err := os.Executable()
	if err != nil {
		return nil, errs.As(err, errs.Unavailable, "find the strake program")
	}
	if path := Own(); os.Geteuid() != 0 || path != Running {
		return &Program{Name: name, Path: path}, nil
	}
	return hold(name, Running)
}

// ErrReplaceable returns the error for a path that root must not run.
func ErrReplaceable(path string) error {
	return errs.New(errs.PermissionDenied, "", "the mount runs as root, and in its view %s is missing or another user can replace it", path).
		WithHint("install the program where only root can write, such as /usr/local/bin, and run the command on the host or in the container that has made the mount")
}

// hold opens the program of a process, and copies it if another user could write it.
func hold(name, running string) (*Program, error) {
	self, err := os.Readlink("/proc/self") // A child needs the number, and /proc may belong to another PID namespace.
	if err != nil {
		return nil, errs.As(err, errs.Unavailable, "open %s", name)
	}
	file, err := os.Open(running)
	if err != nil {
		return nil, errs.As(err, errs.Unavailable, "open %s", name)
	}
	p := &Program{Name: name, file: file}
	if info, err := file.Stat(); err != nil || othersCanChange(info) {
		defer file.Close()
		p.copied = true
		p.file, err = copyToMemory(file)
		if err != nil {
			return nil, errs.New(errs.PermissionDenied, "", "another user can change %s, and root cannot run a copy of it: %v", name, err).
				WithHint("install the program where only root can write, such as /usr/local/bin")
		}
	}
	p.Path = fmt.Sprintf("/proc/%s/fd/%d", self, p.file.Fd())
	return p, nil
}

func copyToMemory(program *os.File) (*os.File, error) {
	const name = "strake"
	fd, err := unix.MemfdCreate(name, unix.MFD_CLOEXEC|unix.MFD_EXEC)
	if err == unix.EINVAL { // Before Linux 6.3, every such file is executable.
		fd, err = unix.MemfdCreate(name, unix.MFD_CLOEXEC)
	}
	if err != nil {
		return nil, os.NewSyscallError("memfd_create", err)
	}
	file := os.NewFile(uintptr(fd), name)
	_, err = io.Copy(file, program)
	if err := errors.Join(err, file.Chmod(0o555)); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// IsRunning reports whether this process runs the program already.
func (p *Program) IsRunning() bool {
	return SameFile(p.Path, Running) || p.copied && SameContent(p.Path, Running)
}

// Close releases the program. A process that is running it is not affected.
func (p *Program) Close() {
	if p.file != nil {
		_ = p.file.Close() // No write is pending.
	}
}

// SameContent reports whether two files can be read, and have the same bytes.
func SameContent(a, b string) bool {
	first, firstErr := digestOf(a)
	second, secondErr := digestOf(b)
	return firstErr == nil && secondErr == nil && first == second
}

func digestOf(path string) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close()
	hash := sha256.New()
	_, err = io.Copy(hash, file)
	return string(hash.Sum(nil)), err
}
