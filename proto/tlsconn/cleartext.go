package tlsconn

import (
	"context"
	"io"
	"net"

	"strake/internal/network"
)

// ConfirmCleartext is the server's last use of TLS on a connection whose ends have agreed to
// continue without it; on any other it does nothing. It sends one byte. The client sends
// nothing until it has that byte, so neither TLS layer has read ahead into what follows.
func ConfirmCleartext(c net.Conn) error {
	if !network.Cleartext(c) {
		return nil
	}
	_, err := c.Write([]byte{0})
	return err
}

// AwaitCleartext is the client's side of ConfirmCleartext. It closes c if ctx ends first.
func AwaitCleartext(ctx context.Context, c net.Conn) error {
	if !network.Cleartext(c) {
		return nil
	}
	defer context.AfterFunc(ctx, func() { c.Close() })()
	_, err := io.ReadFull(c, make([]byte, 1))
	return err
}
