// Package porttest keeps ports for a test. The kernel gives the port of a server that is
// down to the next who asks for any, in any process: then the server can't start again, and
// a stranger answers where connections were to be refused.
package porttest

import (
	"errors"
	"fmt"
	"syscall"
)

// T is what Reserve needs of a *testing.T.
type T interface{ Cleanup(func()) }

// Reserve gives a loopback address that nobody else is given until the test ends. A socket
// that is bound and does not listen holds it: a listener may share the port with that, and
// without one connections are refused.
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
