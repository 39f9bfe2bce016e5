package ctl

import (
	"context"
	"os"
	"testing"

	"strake/internal/version"
	"strake/proto/pb"
)

func TestServersAndClientsAreListedWithTheirReleases(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newUpkeepCell(t, 3)
		c.dial()
		host, _ := os.Hostname()
		must(t, c.caller.Do(t.Context(), func(ctx context.Context, m pb.MetaClient) error {
			old, err := m.OpenSession(ctx, &pb.OpenSessionRequest{Command: 1, Owner: "an old mount\x1b[2J", FollowsCompaction: true})
			if err == nil {
				_, err = m.KeepSession(ctx, &pb.KeepSessionRequest{Session: old.Session, Release: "0.6.0"})
			}
			return err
		}))
		c.says("cell releases", 0, "metadata server", "chunk server", "3 at 127.0.0.1", host, version.Release, "strake cell releases on "+host,
			"0.6.0: 1 program", `"an old mount\x1b[2J"`)
		c.says("cell releases --different -o json", 0, `"release": "0.6.0"`)
	})
}
