package agentclient

import (
	"bufio"
	"context"
	"errors"
	"net"
	"testing"

	"strake/internal/errs"
)

func TestACanceledCallDoesNotBlameTheAgent(t *testing.T) {
	silent, err := net.ListenUnix("unix", &net.UnixAddr{Net: "unix"}) // The kernel chooses a name.
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	socket, err := net.DialUnix("unix", nil, silent.Addr().(*net.UnixAddr))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	conn := &Conn{socket: socket, in: bufio.NewReader(socket), dialed: Options{Socket: silent.Addr().String()}}
	var got *errs.Error
	if !errors.As(conn.Call(ctx, "cache.show", nil, nil), &got) || got.Kind != errs.Canceled || got.Hint != "" || !errors.Is(got, ErrDisconnected) {
		t.Errorf("got %#v", got)
	}
}
