package exportcmd

import (
	"testing"

	"strake/internal/identity"
)

func TestAShortExportNameBelongsToTheServersTenant(t *testing.T) {
	for _, c := range []struct {
		server, client, export string
		want                   bool
	}{
		{"speech", "speech", "mine", true},
		{"speech", "default", "mine", false},
		{"", "default", "mine", true},
		{"", "speech", "mine", false},
		{"", "speech", "speech/mine", true},
	} {
		client := identity.Identity{Role: identity.Client, Name: "c", Tenants: []string{c.client}}
		if got := (nbdGuard{tenant: c.server}).mayOpen(client, c.export); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
