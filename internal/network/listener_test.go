package network_test

import (
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/identity"
	"strake/internal/identity/identitytest"
	"strake/internal/network"
	"strake/internal/network/memnet"
)

func TestPendingConnectionsAreLimitedInTimeAndBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New()
		plain, secure := network.Policy{Network: n}, identitytest.New(t, n).Policy(identity.Chunk, "c")
		const limit, never = 10 * time.Second, time.Hour
		for _, c := range []struct {
			name   string
			server network.Policy
			sent   string
			want   time.Duration
		}{
			{"silent", plain, "", limit},
			{"one byte", plain, "x", limit},
			{"junk", plain, strings.Repeat("x", 17<<10), 0},
			{"admitted", plain, "!" + strings.Repeat("x", 1<<20), never},
			{"anonymous", secure, "!", limit},
			{"anonymous junk", secure, "!" + strings.Repeat("x", 17<<10), 0},
			{"half a handshake", secure, "\x16\x03\x01\x01\x00", limit},
			{"a huge handshake", secure, "\x16\x03\x01\x40\x00\x01\x00\xff\xff" + strings.Repeat("x", 16<<10-4), 0},
		} {
			conn, err := n.Dial(t.Context(), serve(t, c.server, "127.0.0.1:0", network.Public))
			must(t, err)
			begun := time.Now()
			must(t, conn.SetDeadline(begun.Add(never)))
			_, _ = io.WriteString(conn, c.sent)
			_, _ = io.Copy(io.Discard, conn)
			if conn.Close(); time.Since(begun) != c.want {
				t.Errorf("%s: closed after %v, want %v", c.name, time.Since(begun), c.want)
			}
		}
	})
}

func TestOneSourceCannotLockOthersOut(t *testing.T) {
	cell := identitytest.New(t, nil)
	addr := serve(t, cell.Policy(identity.Chunk, "c"), "127.0.0.1:0", network.Public)
	dial := func(source, text string) net.Conn {
		c, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(source)}}).Dial("tcp", addr)
		must(t, err)
		t.Cleanup(func() { c.Close() })
		_, _ = io.WriteString(c, text)
		return c
	}
	slow := dial("127.0.0.2", "")
	var idle []net.Conn
	for i := range 1500 {
		idle = append(idle, dial("127.0.0.1", []string{"", "x", "\x16"}[i%3]))
	}
	if got := seenAs(t, cell.Policy(identity.Admin, "a"), addr); got != "admin/a" {
		t.Errorf("a client beside 1,500 idle connections: %s", got)
	}
	for _, c := range idle[:1500-256] {
		_, _ = io.Copy(io.Discard, c) // had it waited for the timeout, slow would be closed too
	}
	if got, err := greet(slow); got != "anonymous" {
		t.Errorf("the oldest connection, from another source: %q, %v", got, err)
	}
}
