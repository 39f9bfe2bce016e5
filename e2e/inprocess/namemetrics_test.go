package inprocess

import (
	"log/slog"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"strake/client"
	"strake/client/filesys"
	"strake/files"
	"strake/files/node"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/filespb"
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

func TestEachKindOfQuotaOfAFileSystemIsAMetric(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx := start(t, Options{Chunkds: 3}), t.Context()
		cell := c.Dial()
		sure(cell.CreateFileSystem(ctx, "fs", client.FileSystemOptions{Size: 1 << 20}))
		backend := cell.Internal().Files()
		sure(backend.Meta().SetQuotas(ctx, &filespb.SetQuotasRequest{Command: 1, Volume: "fs", Quotas: []*filespb.Quota{
			{Account: &filespb.Account{}, Names: new(uint64(10))},
			{Account: &filespb.Account{Kind: filespb.Account_GROUP, Id: 8}, Bytes: new(uint64(4096))},
		}}))
		fs := sure(node.Open(ctx, node.Config{RT: task.Real, Log: slog.New(slog.DiscardHandler), Cell: backend, Name: layout.VolumeName{Volume: "fs"}}))
		defer fs.Close(ctx)
		dir := sure(fs.Mkdir(ctx, files.RootInode, "team\xff", 0o777, node.Creator{UID: 7}))
		if err := fs.SetDirectoryQuota(ctx, &filespb.SetDirectoryQuota{Inode: uint64(dir.Inode), Names: new(uint64(5))}); err != nil {
			t.Fatal(err)
		}
		sure(fs.Symlink(ctx, dir.Inode, "link", "abc", node.Creator{UID: 7, GID: 8}))
		time.Sleep(time.Second) // The name server reports meanwhile.
		got := map[string]float64{}
		for _, s := range c.Chunkds {
			registry := prometheus.NewRegistry()
			registry.MustRegister(s.server.Figures())
			for _, family := range sure(registry.Gather()) {
				for _, m := range family.Metric {
					if series, ok := strings.CutPrefix(family.GetName(), "strake_fs_"); ok {
						for _, label := range m.Label {
							series += " " + label.GetValue()
						}
						got[series] = m.GetGauge().GetValue()
					}
				}
			}
		}
		want := map[string]float64{
			"usage default/fs 7 user  names": 2, "quota default/fs 7 user  names": 10,
			"usage default/fs 8 group  bytes": 3, "quota default/fs 8 group  bytes": 4096,
			`usage default/fs  directory "/team\xff" names`: 1, `quota default/fs  directory "/team\xff" names`: 5,
		}
		if !maps.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}
