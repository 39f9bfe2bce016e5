// Package porttest reserves ports for a test. While a server is down, the kernel may assign its port to any process
// that asks for a free one. The server then cannot restart, and an unrelated listener accepts connections that the test
// expects to be refused.
package porttest

import (
	"errors"
	"fmt"
	"syscall"
)

// T is what Reserve needs of a *testing.T.
type T interface{ Cleanup(func()) }

// Reserve returns a loopback address that the kernel will not assign to anything else until the test ends. It holds the
// port with a socket that is bound but does not listen. A listener may share the port with that socket, and without a
// listener, connections are refused.
func Reserve(t T) (string, error) {
	socket, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return "", fmt.Errorf("reserve a port: %w", err)
	}
	t.Cleanup(func() { _ = syscall.Close(socket) })
	shared := syscall.SetsockoptInt(socket, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
	bound := syscall.Bind(socket, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}})
	name, err := syscall.Getsockname(socket)
	if err := errors.Join(shared, bound, err); err != nil {
		return "", fmt.Errorf("reserve a port: %w", err)
	}
	return fmt.Sprintf("127.0.0.1:%d", name.(*syscall.SockaddrInet4).Port), nil
}
