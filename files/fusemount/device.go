package fusemount

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"strake/internal/errs"
)

// Type is the kind of file system that the mount table shows.
const Type = "fuse." + subtype

const subtype = "strake"

// mountDevice mounts a directory, and returns the device from which its requests come.
func mountDevice(dir string, o Options) (*os.File, error) {
	fd, err := mountDirectly(dir, o)
	if err != nil {
		fd, err = mountByHelper(dir, o)
	}
	if err != nil {
		return nil, errs.New(errs.Unavailable, "", "%v", err).
			WithHint("it needs /dev/fuse, and either root or fusermount3 (package fuse3) and a directory that you own; " +
				"without root, --allow-other needs user_allow_other in /etc/fuse.conf")
	}
	return os.NewFile(uintptr(fd), "/dev/fuse"), nil
}

// kernelOptions returns the options that are the same for both ways to mount.
func kernelOptions(o Options) []string {
	options := []string{fmt.Sprintf("max_read=%d", MaxRequest)}
	if o.AllowOther {
		options = append(options, "allow_other")
	}
	if o.kernelChecksModes() {
		options = append(options, "default_permissions")
	}
	return options
}

func mountDirectly(dir string, o Options) (int, error) {
	fd, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	flags := uintptr(unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOATIME)
	if !o.Writable {
		flags |= unix.MS_RDONLY
	}
	if o.noExec {
		flags |= unix.MS_NOEXEC
	}
	owner := fmt.Sprintf("fd=%d,rootmode=%o,user_id=%d,group_id=%d", fd, unix.S_IFDIR, os.Geteuid(), os.Getegid())
	source := o.Name
	if source == "" {
		source = subtype
	}
	if err := unix.Mount(source, dir, Type, flags, strings.Join(append(kernelOptions(o), owner), ",")); err != nil {
		return 0, errors.Join(err, unix.Close(fd))
	}
	return fd, nil
}

// mountByHelper mounts through fusermount3, for a user who may not mount directly. The helper sends the
// device through a socket.
func mountByHelper(dir string, o Options) (int, error) {
	sockets, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	defer unix.Close(sockets[0])
	theirs := os.NewFile(uintptr(sockets[1]), "socket")
	options := append(kernelOptions(o), "subtype="+subtype, "noatime")
	if o.Name != "" {
		options = append(options, "fsname="+strings.NewReplacer(`\`, `\\`, `,`, `\,`).Replace(o.Name))
	}
	if !o.Writable {
		options = append(options, "ro")
	}
	if o.noExec {
		options = append(options, "noexec")
	}
	helper := helperCommand("-o", strings.Join(options, ","), "--", dir)
	helper.Env, helper.ExtraFiles = []string{"_FUSE_COMMFD=3"}, []*os.File{theirs}
	if err := errors.Join(runHelper(helper), theirs.Close()); err != nil {
		return 0, err
	}
	return receiveDescriptor(sockets[0])
}

func receiveDescriptor(socket int) (int, error) {
	const descriptorBytes = 4
	control := make([]byte, unix.CmsgSpace(descriptorBytes))
	_, n, _, _, err := unix.Recvmsg(socket, make([]byte, 1), control, unix.MSG_CMSG_CLOEXEC)
	if err != nil {
		return 0, err
	}
	messages, err := unix.ParseSocketControlMessage(control[:n])
	if err != nil || len(messages) != 1 {
		return 0, errors.Join(errors.New("fusermount3 has sent no device"), err)
	}
	descriptors, err := unix.ParseUnixRights(&messages[0])
	if err != nil {
		return 0, err
	}
	return descriptors[0], nil
}

// helperCommand prepares fusermount3, or else the older fusermount. It finds them in /bin even without a PATH.
func helperCommand(args ...string) *exec.Cmd {
	for _, name := range []string{"fusermount3", "/bin/fusermount3", "fusermount", "/bin/fusermount"} {
		if path, err := exec.LookPath(name); err == nil {
			return exec.Command(path, args...)
		}
	}
	return exec.Command("fusermount3", args...) // It fails, and says what is missing.
}

func runHelper(helper *exec.Cmd) error {
	out, err := helper.CombinedOutput()
	if err != nil && len(out) > 0 {
		return errors.New(strings.TrimSpace(string(out)))
	}
	return err
}

func unmount(dir string) error {
	err := unix.Unmount(dir, unix.MNT_DETACH)
	if err == unix.EPERM {
		return runHelper(helperCommand("-u", "-z", dir))
	}
	return err
}

// declineRequests makes the kernel learn that the mount does not support poll, nor flush if its files
// cannot change. It uses a file that go-fuse emulates for this purpose.
//
// Both requests can deadlock a program that also serves the mount, because Go's runtime cannot stop
// the thread that waits for them. The runtime polls each file that it opens. And on some kernels, a
// child closes its parent's files before the parent returns from vfork.
func declineRequests(dir string) error {
	syscall.ForkLock.RLock() // No child may inherit this file either.
	defer syscall.ForkLock.RUnlock()
	fd, err := unix.Open(filepath.Join(dir, ".go-fuse-epoll-hack"), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	_, _ = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0) // Only its request matters.
	return unix.Close(fd)
}
