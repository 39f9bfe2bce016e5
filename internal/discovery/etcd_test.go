package discovery

import (
	"context"
	"net"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/network"
	"strake/internal/network/memnet"
)

// countingNetwork counts the attempts to connect.
type countingNetwork struct {
	*memnet.Network
	dials atomic.Int32
}

func (n *countingNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	n.dials.Add(1)
	return n.Network.Dial(ctx, address)
}

func TestAHandshakeWithEtcdOutlivesItsCalls(t *testing.T) {
	password := filepath.Join(t.TempDir(), "password")
	writeFile(t, password, "secret\n")
	for _, login := range []Address{{}, {User: "strake", PasswordFile: password}} {
		synctest.Test(t, func(t *testing.T) {
			n := &countingNetwork{Network: memnet.New()}
			l, err := n.Listen(t.Context(), n.Reserve())
			if err != nil {
				t.Fatal(err)
			}
			a := login
			a.Hosts, a.Cell, a.Policy = []string{l.Addr().String()}, "prod", network.Policy{Network: n}
			follow(t, a)
			time.Sleep(3 * callTimeout) // etcd is too busy to answer.
			if dials := n.dials.Load(); dials != 1 {
				t.Errorf("user %q: %d attempts to connect, want one", a.User, dials)
			}
			l.Close()
		})
	}
}
