package agent

import (
	"io"
	"net"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"
)

// This file has the agent's end of an application's Unix socket: its descriptors, its credentials, and its hangup.

// maxPendingFiles bounds the descriptors that wait for their REGISTER request.
const maxPendingFiles = 4

// socketConn is the agent's end of a connection. Reading from it collects the descriptors
// that arrive with the bytes. Only the session's goroutine reads.
type socketConn struct {
	*net.UnixConn
	control [64]byte
	files   []int // in order of arrival; -1 stands for one that was not a memfd
}

// Read implements io.Reader.
func (s *socketConn) Read(p []byte) (int, error) {
	n, controlBytes, _, _, err := s.ReadMsgUnix(p, s.control[:])
	if controlBytes > 0 {
		s.collect(s.control[:controlBytes])
	}
	if n == 0 && err == nil {
		err = io.EOF
	}
	return max(n, 0), err
}

// collect keeps the first descriptor of a message if it is a memfd, and closes all others.
// Keeping an application's own socket, for example, would hide that it has exited.
func (s *socketConn) collect(control []byte) {
	messages, _ := unix.ParseSocketControlMessage(control) // the kernel wrote them
	for _, m := range messages {
		fds, _ := unix.ParseUnixRights(&m)
		for i, fd := range fds {
			wanted := i == 0 && len(s.files) < maxPendingFiles
			if _, err := unix.FcntlInt(uintptr(fd), unix.F_GET_SEALS, 0); err != nil || !wanted {
				_ = unix.Close(fd)
				fd = -1
			}
			if wanted {
				s.files = append(s.files, fd)
			}
		}
	}
}

// TakeFile returns the oldest descriptor, which the caller closes, or -1.
func (s *socketConn) TakeFile() int {
	if len(s.files) == 0 {
		return -1
	}
	fd := s.files[0]
	s.files = slices.Delete(s.files, 0, 1)
	return fd
}

// CloseFiles closes the descriptors that TakeFile has not returned.
func (s *socketConn) CloseFiles() {
	for len(s.files) > 0 {
		if fd := s.TakeFile(); fd >= 0 {
			_ = unix.Close(fd)
		}
	}
}

// HungUp reports whether the other end has been closed.
func (s *socketConn) HungUp() bool {
	poll := []unix.PollFd{{}}
	_ = withDescriptor(s.UnixConn, func(fd int) error {
		poll[0].Fd = int32(fd)
		_, err := unix.Poll(poll, 0)
		return err
	})
	return poll[0].Revents&unix.POLLHUP != 0
}

// peerCredentials returns the credentials that the other end had when it connected. The primary group is last.
func peerCredentials(conn *net.UnixConn) (pid int32, user uint32, groups []uint32, err error) {
	err = withDescriptor(conn, func(fd int) error {
		cred, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
		if err == nil {
			pid, user, groups = cred.Pid, cred.Uid, append(peerGroups(fd), cred.Gid)
		}
		return err
	})
	return pid, user, groups, err
}

// peerGroups returns the peer's supplementary groups, or none if the kernel does not report them.
func peerGroups(fd int) []uint32 {
	for size := uint32(64 * 4); ; {
		groups := make([]uint32, size/4)
		_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(fd), unix.SOL_SOCKET, unix.SO_PEERGROUPS,
			uintptr(unsafe.Pointer(&groups[0])), uintptr(unsafe.Pointer(&size)), 0)
		if errno == 0 {
			return groups[:size/4]
		}
		if errno != unix.ERANGE { // with ERANGE, the kernel has set size to what it needs
			return nil
		}
	}
}

// withDescriptor runs f on the descriptor of conn.
func withDescriptor(conn *net.UnixConn, f func(fd int) error) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	var result error
	if err := raw.Control(func(fd uintptr) { result = f(int(fd)) }); err != nil {
		return err
	}
	return result
}
