package devcell

import (
	"fmt"
	"log/slog"
	"path"
	"testing"
	"testing/synctest"

	"strake/client"
	"strake/internal/network/memnet"
)

func TestServersAndDevicesHaveTheIdsInTheirNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New()
		dev, err := Start(t.Context(), Options{Dir: t.TempDir(), Chunkds: 6, Listen: "127.0.0.1:0", Network: n}, slog.New(slog.DiscardHandler), t.Logf)
		if err != nil {
			t.Fatal(err)
		}
		defer dev.Stop()
		cell, err := client.Dial(t.Context(), client.Config{Addresses: dev.Address, Network: n})
		if err != nil {
			t.Fatal(err)
		}
		defer cell.Close()
		servers, err := cell.Servers(t.Context())
		if err != nil || len(servers) != 6 {
			t.Fatalf("%d servers, %v", len(servers), err)
		}
		for _, s := range servers {
			d := s.Devices[0]
			if path.Base(s.Domain) != fmt.Sprint("server-", s.ID) || path.Base(d.Path) != fmt.Sprint("chunkd-", d.ID) {
				t.Errorf("server %d is %s, its device %d is %s", s.ID, s.Domain, d.ID, d.Path)
			}
		}
	})
}
