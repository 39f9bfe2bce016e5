package inprocess

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"strake/client"
	"strake/client/filesys"
)

func TestChunkServersCountTheCallsOfTheirNameServers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 3})
		cell := c.Dial()
		sure(cell.CreateFileSystem(t.Context(), "fs", client.FileSystemOptions{Size: 1 << 20}))
		fs := sure(filesys.Open(t.Context(), cell, "fs", filesys.Options{}))
		defer fs.Close(t.Context())
		for _, name := range []string{"a", "b", "c"} {
			if err := fs.Mkdir(t.Context(), name, 0o755); err != nil {
				t.Fatal(err)
			}
		}
		calls := map[string]float64{}
		for _, s := range c.Chunkds {
			registry := prometheus.NewRegistry()
			registry.MustRegister(s.server.Figures())
			for _, family := range sure(registry.Gather()) {
				for _, m := range family.Metric {
					if family.GetName() == "strake_name_server_calls_total" {
						calls[m.Label[0].GetValue()] += m.GetCounter().GetValue()
					}
				}
			}
		}
		if calls["create"] != 3 || calls["open_session"] != 1 {
			t.Errorf("the calls are %v", calls)
		}
	})
}
