package porttest

import (
	"errors"
	"net"
	"syscall"
	"testing"
)

func TestAReservedPortRefusesUnlessItsServerListens(t *testing.T) {
	address, err := Reserve(t)
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if _, err := net.Dial("tcp", address); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Fatalf("without a listener: got %v, want a refusal", err)
		}
		l, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(conn.Close(), l.Close()); err != nil {
			t.Fatal(err)
		}
	}
}
