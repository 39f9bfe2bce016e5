package network

import (
	"errors"
	"io"
	"net"
	"testing"
)

func TestSilentConnectionsMakeRoomForClients(t *testing.T) {
	const limit = 8
	below, err := Policy{}.Listen(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := newRequestListener(below, limit)
	defer l.Close()
	dial := func(text string) net.Conn {
		c, err := net.Dial("tcp", l.Addr().String())
		if err == nil {
			t.Cleanup(func() { c.Close() })
			_, err = io.WriteString(c, text)
		}
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	var silent []net.Conn
	dial("early")
	for range 4 * limit {
		silent = append(silent, dial(""))
	}
	dial("later")
	got := map[string]bool{}
	for range 2 {
		c, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		text := make([]byte, 5)
		if _, err := io.ReadFull(c.(*net.TCPConn), text); err != nil {
			t.Fatal(err)
		}
		got[string(text)] = true
	}
	if !got["early"] || !got["later"] {
		t.Errorf("accepted %v, want both clients", got)
	}
	ended := func(list []net.Conn) {
		for _, c := range list {
			if _, err := c.Read(make([]byte, 1)); err != io.EOF {
				t.Errorf("a silent connection: %v, want EOF", err)
			}
		}
	}
	ended(silent[:3*limit])
	l.Close()
	ended(silent[3*limit:])
	if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("Accept after Close: %v", err)
	}
}
